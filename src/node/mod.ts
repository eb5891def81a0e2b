/**
 * The platform-independent node. `src/node/deno` runs it on Deno, and `sim` on the virtual platform.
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
} from "../runtime/memory/memory_pools.ts";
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
export { ThrottledLog } from "../observability/log/throttled_log.ts";
export { type LocalConnection, LocalPort } from "./local_port.ts";
export { createSafeLog } from "../observability/log/safe_log.ts";
export { validateNodeOptions } from "./lifecycle/option_validation.ts";
export { toDirectoryError } from "../storage/mod.ts";
export { isLoopback } from "../runtime/addresses.ts";
export { Semaphore } from "../runtime/memory/semaphore.ts";
export { type CloseKind, type ConnectionCounts, ConnectionTable } from "../net/connection_table.ts";
export { type Holder, Pool, Share } from "../runtime/memory/pool.ts";
export { TrackedConnection } from "../net/tracked_connection.ts";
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
} from "../runtime/platform.ts";
export { ReceiveBuffer } from "../net/receive_buffer.ts";
export {
  checkEncryption,
  checkHttpCertificate,
  type HttpCertificate,
  NO_CERTIFICATE,
  type TrustConfig,
} from "../net/certificate_policy.ts";
export { type NodeAddresses, resolveNodeAddresses } from "./lifecycle/node_addresses.ts";
export { resolveQuota } from "../runtime/memory/storage_quota.ts";
export { Node } from "./node.ts";
export { ClientRequester } from "../api/packraft/client_listener.ts";
export type { ReplicaFactory } from "./dependencies.ts";
export { ResponseBuffers } from "../net/response_buffers.ts";
export { ClientConnection } from "../api/packraft/client_connection.ts";
export { GatedBudget, LoopBudget } from "../runtime/loop/loop_budget.ts";
export { AuditLog } from "../net/audit_log.ts";
export type { LocalNode, Requester } from "../api/packraft/local_requests.ts";
