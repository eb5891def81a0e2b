/**
 * drafty as a library: the client, the configuration and an embeddable node. The program is `drafty.ts`.
 *
 * ```ts ignore
 * import { connect } from "@drafty/drafty";
 *
 * await using client = await connect("127.0.0.1:9001");
 * await client.put("colour", "green");
 * console.log((await client.get("colour"))?.text);
 * ```
 *
 * @module
 */
import type { RunningNode, ServingOptions } from "./node.ts";

export * from "./src/client/public.ts";
export * from "./src/config/public.ts";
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
