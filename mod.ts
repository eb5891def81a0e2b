/**
 * The drafty library: the client, cluster configuration and an embeddable node. The CLI is `drafty.ts`.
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
import type { EmbeddedNode, EmbeddedNodeOptions } from "./node.ts";

export * from "./src/client/public.ts";
export * from "./src/config/public.ts";
export { VERSION } from "./src/version.ts";
export type * from "./node.ts";

/**
 * Starts a node in this process: recovers its data directory, then starts listening. The server code is
 * imported on the first call, so client-only programs never load it.
 *
 * @example Run a single-node cluster
 * ```ts
 * import { startNode } from "@drafty/drafty";
 *
 * await using node = await startNode({
 *   config: { nodes: [{ id: 1, host: "127.0.0.1", peerPort: 8101, clientPort: 9101 }] },
 *   node: 1,
 *   dataDirectory: await Deno.makeTempDir(),
 * });
 * node.onLeadershipChange(({ isLeader }) => console.log(isLeader ? "leading" : "not leading"));
 * const client = await node.client();
 * await client.put("colour", "green");
 * ```
 *
 * @throws {DraftyError} if the options are invalid, the data directory is unusable or belongs to another
 * node, a port is in use, Deno is too old, or the cluster rejects the `join` request. `code` identifies the
 * cause.
 */
export async function startNode(options: EmbeddedNodeOptions): Promise<EmbeddedNode> {
  const { startNode } = await import("./node.ts");
  return await startNode(options);
}
