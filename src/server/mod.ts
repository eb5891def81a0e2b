/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export type { JoinOptions } from "./join.ts";
export { type ServingOptions, startNode, startNodeWith } from "./serve.ts";
export { type Channel, type OpenDoor, openDoor, openDoorIn, RELAY_HOST, serveDoor } from "../http/mod.ts";
