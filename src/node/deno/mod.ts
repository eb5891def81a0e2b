/**
 * The composition root: assembles a node, the Deno platform and the HTTP gateway into a server.
 *
 * @module
 */
export type { JoinOptions } from "./join.ts";
export type { ConsentOptions, EmbeddedNode, Leadership, RunningNode } from "./embedded_node.ts";
export { type EmbeddedNodeOptions, startConfiguredNode, startNode, type StartNodeOptions } from "./start.ts";
