/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export type { JoiningClient } from "./joining.ts";
export { type ServingOptions, startNode, startNodeWith } from "./serving.ts";
export { type OpenDoor, openDoor } from "./door.ts";
export { RELAY_HOST } from "./http/socket_pairs.ts";
export type { Channel } from "./thread/calls.ts";
export { serveDoor } from "./thread/door_side.ts";
export { openDoorIn } from "./thread/node_side.ts";
