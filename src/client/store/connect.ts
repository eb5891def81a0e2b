/**
 * `createClient()`, `connect()` and address parsing.
 *
 * @module
 */
import { DEFAULT_CLIENT_PORT, splitAddress } from "../../../packraft/mod.ts";
import { RpcClient } from "../rpc_client.ts";
import { type OptionSchema, RequestError, validateOptions } from "../../calls/mod.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "../options.ts";
import type { ServerAddress } from "../transport/platform.ts";
import { runtimePlatform } from "../transport/runtimes.ts";
import { RpcCalls } from "./rpc_calls.ts";
import { Client } from "./client.ts";
import { runAs, runSyncAs } from "../operation_names.ts";

/**
 * Connects to a cluster, and resolves once a node responds. Use it in a program that should fail early
 * without a cluster, and {@linkcode createClient} in one that should start anyway.
 *
 * @param to `HOST:PORT` addresses (comma-separated or an array; the default port is 9001), or a
 * `ClientOptions` object. List every node, so that the client can fail over.
 * @throws {UnreachableError} if no node is reachable within `timeoutMs`
 * @throws {TimeoutError} if a node accepts the connection but none responds in time, as when it is frozen
 * @throws {RequestError} if an address or option is invalid
 *
 * @example
 * ```ts ignore
 * import { connect } from "@drafty/drafty/client";
 *
 * await using client = await connect("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003", { timeoutMs: 10_000 });
 * await client.put("greeting", "hello");
 * ```
 */
export function connect(
  to: string | readonly string[] | ClientOptions,
  more: Omit<ClientOptions, "servers"> = {},
): Promise<Client> {
  return runAs("connect", async () => {
    const options = mergeOptions(to, more, CLIENT_OPTIONS);
    return new Client(await connectStore(options));
  });
}

/** Validates and merges the two arguments of `connect()` or `openKv()`. */
export function mergeOptions<More extends Omit<ClientOptions, "servers">>(
  to: string | readonly string[] | ClientOptions,
  more: More,
  schema: OptionSchema,
): More & ClientOptions {
  validateOptions(more, schema);
  if (typeof to === "string" || isList(to)) return { ...more, servers: parseAddresses(to) };
  if (to === undefined) {
    throw new RequestError(
      'addresses must be "HOST:PORT,...", got undefined; if they come from an environment variable, set it',
    );
  }
  validateOptions(to, schema);
  return { ...more, ...to };
}

/** Like `connect()`, but returns the internal layer below `Client`. */
export async function connectStore(options: ClientOptions): Promise<RpcCalls> {
  const calls = createStoreCalls(options);
  try {
    await calls.client.ping();
  } catch (error) {
    calls.client.close();
    throw error;
  }
  return calls;
}

/**
 * Creates a client without contacting the cluster, so it is safe at the top level of a module. It connects on
 * its first call, and keeps no process alive until then. The arguments are those of {@linkcode connect}.
 *
 * @throws {RequestError} if an address or option is invalid
 *
 * @example
 * ```ts ignore
 * import { createClient } from "@drafty/drafty/client";
 *
 * await using client = createClient("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003");
 * await client.put("greeting", "hello");
 * ```
 */
export function createClient(
  to: string | readonly string[] | ClientOptions,
  more: Omit<ClientOptions, "servers"> = {},
): Client {
  return runSyncAs("createClient", () => {
    const options = mergeOptions(to, more, CLIENT_OPTIONS);
    return new Client(createStoreCalls(options));
  });
}

function createStoreCalls(options: ClientOptions): RpcCalls {
  const platform = options.platform ?? runtimePlatform();
  return new RpcCalls(new RpcClient({ ...options, platform }), platform);
}

function isList(to: readonly string[] | ClientOptions): to is readonly string[] {
  return Array.isArray(to);
}

/** Parses `HOST:PORT,HOST:PORT`, or an array of such strings. */
export function parseAddresses(text: string | readonly string[]): ServerAddress[] {
  const list = [text].flat();
  const invalid = list.findIndex((address) => typeof address !== "string");
  if (invalid >= 0) throw new RequestError(`addresses[${invalid}] must be a string of the form HOST:PORT`);
  return list.flatMap((addresses) => addresses.split(",")).map((address) => {
    const { host, ports: [port = DEFAULT_CLIENT_PORT, extra] = [] } = splitAddress(address) ?? {};
    if (host !== undefined && extra === undefined) return { host, port };
    throw new RequestError(
      `invalid address ${JSON.stringify(address)}; expected HOST:PORT or a comma-separated list`,
    );
  });
}
