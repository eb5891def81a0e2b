/**
 * Connects to a cluster by the addresses of its nodes.
 *
 * @module
 */
import { RpcClient } from "../client.ts";
import { RequestError } from "../errors.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "../options.ts";
import type { ServerAddress } from "../transport/platform.ts";
import { runtimePlatform } from "../transport/runtimes.ts";
import { type OptionSchema, validateOptions } from "../validation.ts";
import { StoreCalls } from "./calls.ts";
import { Client } from "./store.ts";

/** The port of an address that names none. */
const DEFAULT_PORT = 9_001;

/**
 * Connects to a cluster. Resolves when a node has answered. Give the addresses of all nodes, so that any of them may be
 * down: `"db1:9001,db2:9001,db3:9001"`, a list, or a `ClientOptions` object.
 */
export async function connect(
  to: string | readonly string[] | ClientOptions,
  more: Omit<ClientOptions, "servers"> = {},
): Promise<Client> {
  return new Client(await callsTo(mergeOptions("connect()", to, more, CLIENT_OPTIONS)));
}

/** Validates and merges the two arguments of `connect()` or `openKv()`. */
export function mergeOptions<More extends Omit<ClientOptions, "servers">>(
  call: string,
  to: string | readonly string[] | ClientOptions,
  more: More,
  schema: OptionSchema,
): More & ClientOptions {
  validateOptions(call, more, schema);
  if (typeof to === "string" || isList(to)) return { ...more, servers: addressesIn(to) };
  validateOptions(call, to, schema);
  return { ...more, ...to };
}

/** Like `connect()`, for code that builds on the store's calls. */
export async function callsTo(options: ClientOptions): Promise<StoreCalls> {
  const platform = options.platform ?? runtimePlatform();
  const client = new RpcClient({ ...options, platform });
  try {
    await client.ping();
  } catch (error) {
    client.close();
    throw error;
  }
  return new StoreCalls(client, platform);
}

function isList(to: readonly string[] | ClientOptions): to is readonly string[] {
  return Array.isArray(to);
}

/** The addresses in `HOST:PORT,HOST:PORT`, or in a list of such texts. */
export function addressesIn(text: string | readonly string[]): ServerAddress[] {
  const list = [text].flat();
  const invalid = list.findIndex((address) => typeof address !== "string");
  if (invalid >= 0) throw new RequestError(`addresses[${invalid}] must be a string of the form HOST:PORT`);
  return list.flatMap((addresses) => addresses.split(",")).map((address) => {
    // An IPv6 address contains colons, so it needs brackets.
    const [, bracketed, plain, port] = /^\s*(?:\[([^\]]+)\]|([^:\s]+))(?::(\d+))?\s*$/.exec(address) ?? [];
    const host = bracketed ?? plain;
    if (host !== undefined) return { host, port: port === undefined ? DEFAULT_PORT : Number(port) };
    throw new RequestError(
      `${JSON.stringify(address)} is no address; give HOST:PORT, or several with commas`,
    );
  });
}
