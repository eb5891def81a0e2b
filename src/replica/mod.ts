/**
 * One node without its platform.
 *
 * @module
 */
export { Replica } from "./replica.ts";
export type { ReplicaOptions, ReplicaOutput } from "./options.ts";
export { DivergedError, MembersError, type ReplicaErrorCode } from "./errors.ts";
export type { ReplicaEvent } from "./events.ts";
export {
  type Cluster,
  isSameCluster,
  machineOf,
  nameOfCluster,
  STRANGER_NOTICE,
  strangerMemoryMs,
  Strangers,
} from "./foreign_nodes.ts";
export type { NewsStream } from "./requests/watch_stream.ts";
export type { WaitingRequest } from "./requests/pending_writes.ts";
export { type HostFacts, NO_HOST, nodeList, notFromHere, notUnderstood } from "./requests/responses.ts";
export {
  finishReplacing,
  isReplacing,
  prepareNewPath,
  readSurvivor,
  replaceDirectory,
  requireEntries,
  type Survivor,
  writeNewBeginning,
} from "./force_new_cluster.ts";
export { startOf } from "./requests/truncate.ts";
export { formatClockJump } from "./clock_jumps.ts";
export { formatDuration } from "./durations.ts";
