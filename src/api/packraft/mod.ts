/**
 * The client port: parses packraft requests, hands them to the replica and sends the responses.
 *
 * @module
 */
export { ClientAudit } from "./client_audit.ts";
export { ClientSession } from "./client_session.ts";
export {
  ClientListener,
  type ClientListenerOptions,
  ClientRequester,
  estimateRequestBytes,
} from "./client_listener.ts";
export { createRejection } from "./client_rejections.ts";
