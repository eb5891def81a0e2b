/**
 * Logging. Metrics and the console have their own entry points.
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
