/**
 * drafty as a library: the client, the configuration, a node to run inside another program, and packraft, the wire
 * format. The program is `drafty.ts`.
 *
 * ```ts ignore
 * import { defaultClusterConfig, RpcClient } from "@drafty/drafty";
 *
 * const servers = defaultClusterConfig().nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
 * using client = new RpcClient({ servers });
 * await client.put("colour", "green");
 * console.log(new TextDecoder().decode(await client.get("colour")));
 * ```
 *
 * @module
 */
import type { RunningNode, ServingOptions } from "./node.ts";

export * from "./src/client/mod.ts";
export * from "./src/config/mod.ts";
export * as packraft from "./packraft/mod.ts";
export { VERSION } from "./src/version.ts";
export type * from "./node.ts";

/**
 * Runs a node inside this program: recovers its log, then listens. The node's code is loaded when it is called, so that
 * programs that are only clients start without it.
 *
 * @throws {DraftyError} with a code and a one-line message: configuration, data directory, identity, corruption, a port
 * that is in use, a cluster that refuses the client of `join`
 */
export async function startNode(options: ServingOptions): Promise<RunningNode> {
  const { startNode } = await import("./node.ts");
  return await startNode(options);
}
