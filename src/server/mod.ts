/**
 * The gateways of a node: its doors for protocols other than packraft.
 *
 * @module
 */
export type { JoinOptions } from "./join.ts";
export { type ServingOptions, startNode, startNodeWith } from "./serve.ts";
export { type OpenDoor, openDoor } from "../http/server.ts";
export { RELAY_HOST } from "../http/transport/socket_pairs.ts";
export type { Channel } from "../http/worker/rpc.ts";
export { serveDoor } from "../http/worker/http_side.ts";
export { openDoorIn } from "../http/worker/node_side.ts";
