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
import type { RunningNode, StartNodeOptions } from "./node.ts";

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
 * import { connect, parseClusterConfig, startNode } from "@drafty/drafty";
 *
 * const toml = `
 *   cluster.id = "example"
 *   nodes = [{ id = 1, host = "127.0.0.1", peer_port = 8101, client_port = 9101 }]`;
 * const config = parseClusterConfig(toml, "example.toml");
 * const node = await startNode({ config, node: 1, dataDirectory: await Deno.makeTempDir() });
 * try {
 *   await using client = await connect("127.0.0.1:9101");
 *   await client.put("colour", "green");
 * } finally {
 *   await node.stop();
 * }
 * ```
 *
 * @throws {DraftyError} if the options are invalid, the data directory is unusable or belongs to another
 * node, a port is in use, Deno is too old, or the cluster rejects the `join` request. `code` identifies the
 * cause.
 */
export async function startNode(options: StartNodeOptions): Promise<RunningNode> {
  const { startNode } = await import("./node.ts");
  return await startNode(options);
}
