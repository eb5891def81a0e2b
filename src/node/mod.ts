/**
 * The platform-independent node. `src/server` runs it on Deno, and `src/sim` on the virtual platform.
 *
 * @module
 */
export { isWildcardAddress } from "../config/addresses/mod.ts";
export {
  type Capacity,
  computeMemoryPools,
  countQueuedHttpConnections,
  FALLBACK_LIMITS,
  type MemoryPools,
  type NodeLimits,
} from "./net/memory_pools.ts";
export {
  createReplicatedState,
  hasExistingData,
  readClusterUid,
  requireSameCluster,
} from "./lifecycle/bootstrap.ts";
export { type NodeErrorCode, RemovedError, UnknownNodeError } from "./errors.ts";
export type { TlsConfig } from "../config/mod.ts";
export type {
  AddressMismatchNotice,
  BareNode,
  BareNodeOptions,
  NodeCertificate,
  NodeExit,
  NodeNotice,
  NodeOptions,
  RunningNode,
  UnregisteredNotice,
} from "./node_options.ts";
export { type Log, LOG_LEVELS, type LogDetails, type LogLevel } from "../observability/console/mod.ts";
export { ThrottledLog } from "./throttled_log.ts";
export { type LocalConnection, LocalPort } from "./clients/local_port.ts";
export { createSafeLog } from "./safe_log.ts";
export { validateNodeOptions } from "./lifecycle/option_validation.ts";
export { toDirectoryError } from "../storage/mod.ts";
export { isLoopback } from "./net/addresses.ts";
export { Semaphore } from "./net/semaphore.ts";
export { type CloseKind, type ConnectionCounts, ConnectionTable } from "./net/connection_table.ts";
export { type Holder, Pool, Share } from "./net/pool.ts";
export { TrackedConnection } from "./net/tracked_connection.ts";
export type {
  AcceptFailure,
  ByteStream,
  CertificateVerification,
  ConnectCallbacks,
  Platform,
  Port,
  Ports,
  SocketError,
  StreamHandler,
  Timers,
} from "./platform.ts";
export { ReceiveBuffer } from "./net/receive_buffer.ts";
export {
  checkEncryption,
  checkHttpCertificate,
  type HttpCertificate,
  NO_CERTIFICATE,
  type TrustConfig,
} from "./net/certificate_policy.ts";
export { type NodeAddresses, resolveNodeAddresses } from "./lifecycle/node_addresses.ts";
export { resolveQuota } from "./lifecycle/storage_quota.ts";
export { Node } from "./node.ts";
export { ClientRequester } from "./clients/client_listener.ts";
export type { ReplicaFactory } from "./dependencies.ts";
export { ResponseBuffers } from "./clients/response_buffers.ts";
export { ClientConnection } from "./clients/client_connection.ts";
export { GatedBudget, LoopBudget } from "./loop/loop_budget.ts";
export { AuditLog } from "./audit_log.ts";
export type { LocalNode, Requester } from "./clients/local_requests.ts";
