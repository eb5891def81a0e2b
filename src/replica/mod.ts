/**
 * One node without its platform.
 *
 * @module
 */
export { Replica } from "./replica.ts";
export type { ReplicaOptions, ReplicaOutput } from "./options.ts";
export { DivergedError, MembersError, type ReplicaErrorCode } from "./errors.ts";
export type { ReplicaEvent } from "./events.ts";
export { isSameCluster, Strangers } from "./foreign_nodes.ts";
export type { NewsStream } from "./requests/watch_stream.ts";
export type { WaitingRequest } from "./requests/pending_writes.ts";
export { type HostFacts, notFromHere, notUnderstood } from "./requests/responses.ts";
export { nodeList } from "./requests/responses.ts";
