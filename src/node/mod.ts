/**
 * A node, on whatever platform: `src/platform/deno` runs one on this machine.
 *
 * @module
 */
export { isAnyAddress } from "../addresses/mod.ts";
export { type MemoryShares, memorySharesOf } from "./memory_shares.ts";
export { hasPast, requireOwnMembers, uidOfDirectory } from "./node_beginning.ts";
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
export { type Log, LOG_LEVELS, type LogDetails, type LogLevel } from "../console/mod.ts";
export { TroubleLog } from "./trouble_log.ts";
export type { LocalConnection } from "./local_port.ts";
export { harmlessLog } from "./harmless_log.ts";
export { requireOptions } from "./option_checks.ts";
export { directoryErrorOf } from "../storage/data_directory.ts";
