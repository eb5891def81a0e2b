/**
 * A node, on whatever platform: `src/platform/deno` runs one on this machine.
 *
 * @module
 */
export { isAnyAddress } from "../config/addresses/mod.ts";
export { type MemoryShares, memorySharesOf } from "./net/memory_pools.ts";
export { hasPast, requireOwnMembers, uidOfDirectory } from "./lifecycle/bootstrap.ts";
export { InternalError, type NodeErrorCode, RemovedError, UnknownNodeError } from "./errors.ts";
export type { TlsConfig } from "../config/mod.ts";
export type {
  BareNode,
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
export type { LocalConnection } from "./clients/local_port.ts";
export { harmlessLog } from "./safe_log.ts";
export { requireOptions } from "./lifecycle/option_validation.ts";
export { directoryErrorOf } from "../storage/data_directory.ts";
