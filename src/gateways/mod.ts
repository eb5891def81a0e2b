/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export { type ServingOptions, startNode } from "./serving.ts";
