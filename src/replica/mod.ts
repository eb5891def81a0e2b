/**
 * One node without its platform.
 *
 * @module
 */
export { Replica } from "./replica.ts";
export type { ReplicaOptions, ReplicaOutput } from "./surroundings.ts";
export { DivergedError, MembersError, type ReplicaErrorCode } from "./errors.ts";
export type { ReplicaEvent } from "./events.ts";
export type { ReplicaRequest } from "./asked.ts";
export { isSameCluster, Strangers } from "./strangers.ts";
export type { NewsStream } from "./news_stream.ts";
export type { WaitingRequest } from "./waiting_writes.ts";
export { type HostFacts, notFromHere, notUnderstood } from "./responses.ts";
export {
  neededVersionOf,
  sentenceOfEvent,
  sentenceOfPeerMessage,
  sentenceOfRequest,
  sentenceOfResponse,
  shown,
} from "./sentences.ts";
