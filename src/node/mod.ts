/**
 * A node, on whatever platform: `src/platform/deno` runs one on this machine.
 *
 * @module
 */
export { isAnyAddress } from "../config/addresses/mod.ts";
export { type MemoryShares, memorySharesOf } from "./net/memory_pools.ts";
export { hasPast, requireOwnMembers, storeOf, uidOfDirectory } from "./lifecycle/bootstrap.ts";
export {
  ConnectionClosedError,
  InternalError,
  type NodeErrorCode,
  RemovedError,
  UnknownNodeError,
} from "./errors.ts";
export type { TlsConfig } from "../config/mod.ts";
export type {
  BareNode,
  BareNodeOptions,
  ElsewhereNotice,
  NodeCertificate,
  NodeEnd,
  NodeNotice,
  NodeOptions,
  RunningNode,
  UnregisteredNotice,
} from "./node_options.ts";
export { type Log, LOG_LEVELS, type LogDetails, type LogLevel } from "../observability/console/mod.ts";
export { TroubleLog } from "./throttled_log.ts";
export { type LocalConnection, LocalPort } from "./clients/local_port.ts";
export { harmlessLog } from "./safe_log.ts";
export { requireOptions } from "./lifecycle/option_validation.ts";
export { directoryErrorOf } from "../storage/mod.ts";
export { isLoopback } from "./net/addresses.ts";
export { Semaphore } from "./net/semaphore.ts";
export {
  type CloseKind,
  type ConnectionCounts,
  ConnectionTable,
  numbersFrom,
} from "./net/connection_table.ts";
export { TrackedConnection } from "./net/tracked_connection.ts";
export type {
  AcceptFailure,
  ByteStream,
  Connecting,
  Platform,
  Port,
  Ports,
  Proof,
  StreamUser,
} from "./platform.ts";
export { UnreadBytes } from "./net/receive_buffer.ts";
export { NO_CERTIFICATE } from "./net/certificate_policy.ts";
export { knownAddresses, type NodeAddresses } from "./lifecycle/node_addresses.ts";
export { Node } from "./node.ts";
export { ClientAsker } from "./clients/client_listener.ts";
export type { MakeReplica } from "./dependencies.ts";
export { AnswerBuffers } from "./clients/response_buffers.ts";
export { ClientConnection } from "./clients/client_connection.ts";
export { TurnBudget } from "./loop/loop_budget.ts";
