/**
 * An application that uses the client library on Deno or Node, and never gives up. Its arguments are the servers and a
 * JSON file with its credentials, which may change. It prints `ok ACTIVITY` or `failed ACTIVITY: ERROR` per attempt.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect } from "../../../src/client/public.ts";

const PAUSE_MS = 500;
/** Like a supervisor that restarts an application whose `connect()` has failed. */
const RECONNECT_MS = 3_000;
const [servers = "", credentialsPath = ""] = process.argv.slice(2);
const readCredentials = () => JSON.parse(readFileSync(credentialsPath, "utf8"));
const name = `application-${process.pid}`;
const succeed = (activity: string) => console.log(`ok ${activity}`);

let connecting: Promise<Client> | undefined;

function getClient(): Promise<Client> {
  const { token } = readCredentials();
  return connecting ??= connect(servers, { token, tls: () => readCredentials().tls }).catch(async (error) => {
    await sleep(RECONNECT_MS);
    connecting = undefined;
    throw error;
  });
}

async function repeat(activity: string, run: (client: Client) => Promise<unknown>): Promise<never> {
  for (;; await sleep(PAUSE_MS)) {
    try {
      await run(await getClient());
      succeed(activity);
    } catch (error) {
      console.log(`failed ${activity}: ${error}`);
    }
  }
}

// A new key needs space even in a full store, which would accept an overwrite.
void repeat("write", (client) => client.put(`${name}/${crypto.randomUUID()}`, "value", { ttlMs: 2_000 }));
void repeat("read", (client) => client.get(name));
void repeat("enqueue", (client) => client.atomic().enqueue(name, "job").commit());
// The rest never return, and the library must resume them by itself.
void repeat("watch", async (client) => {
  for await (const _ of client.watch({ prefix: `${name}/` })) succeed("watch");
});
void repeat("consume", (client) => client.queue(name).listen(() => succeed("consume")));
void repeat("lead", (client) =>
  client.elect(name, async ({ signal }) => {
    for (; !signal.aborted; await sleep(PAUSE_MS)) succeed("lead");
  }, { ttlMs: 5_000 }));

// Do not outlive the soak.
process.stdin.on("end", () => process.exit()).resume();
