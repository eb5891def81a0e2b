/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export { startNode } from "./serving.ts";
