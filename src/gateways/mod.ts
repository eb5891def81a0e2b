/**
 * The gateways of a node: its doors for other protocols than packraft.
 *
 * @module
 */
export { type ServingOptions, startNode } from "./serving.ts";
