/**
 * The client port: parses packraft requests, hands them to the replica and sends the responses.
 *
 * @module
 */
export { ClientAudit } from "./client_audit.ts";
export { ClientConnection } from "./client_connection.ts";
export { ClientListener, ClientRequester } from "./client_listener.ts";
export { type LocalNode, LocalRequests, type Requester } from "../../service/requests/local_requests.ts";
