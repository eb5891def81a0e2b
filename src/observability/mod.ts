/**
 * What operators see of a node: logs, metrics, the console and health diagnostics. This module is the logging; the
 * others have their own entry points.
 *
 * @module
 */
export { type LogDetails, type LogFields, namedEvent } from "./log/log.ts";
export {
  formatClientRequest,
  formatClientResponse,
  formatPeerMessage,
  formatReplicaEvent,
  previewBytes,
} from "./log/message_format.ts";
export { createSafeLog } from "./log/safe_log.ts";
export { ThrottledLog } from "./log/throttled_log.ts";
