import { once } from "node:events";
import process from "node:process";
import { createClient } from "@drafty/drafty/client";

/** Runs until SIGTERM. It then finishes its jobs and gives up its leadership, and only then closes the client. */
export async function serve(servers: string[], send: (to: string) => unknown) {
  const stop = new AbortController();
  const { signal } = stop;
  process.once("SIGTERM", () => stop.abort());
  const client = createClient(servers);
  const followConfig = async () => {
    for await (const { keyText } of client.watch({ prefix: "config/" }, { signal })) console.log(keyText);
  };
  const followLeader = async () => {
    for await (const leader of client.observe("mailer", { signal })) console.log("leader:", leader?.text);
  };
  await Promise.all([
    followConfig(),
    followLeader(),
    client.queue<string>("welcome").listen(send, { signal }),
    client.elect("mailer", (lock) => once(lock.signal, "abort"), { signal, value: `pid ${process.pid}` }),
  ]).finally(() => client.close());
}

if (import.meta.main) await serve(process.argv.slice(2), (to) => console.log("welcome,", to));
