/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export type { JoiningClient } from "./joining.ts";
export { type ServingOptions, startNode } from "./serving.ts";
