/**
 * A node's listeners, connections, TLS policy and peer links, with HTTP framing in `http/`.
 *
 * @module
 */
export { AuditLog, type AuditRecord } from "./audit_log.ts";
export {
  checkEncryption,
  checkHttpCertificate,
  checkPeerIdentity,
  describePeerCertificate,
  getClientCertificateName,
  type HttpCertificate,
  isAuthenticatedPeer,
  NO_CERTIFICATE,
  type TrustConfig,
} from "./certificate_policy.ts";
export { type CloseKind, type ConnectionCounts, ConnectionTable } from "./connection_table.ts";
export {
  EXEMPT_BYTES_PER_ITERATION,
  type PacketHandler,
  PacketReceiver,
  READ_BYTES_PER_ITERATION,
  ReadResources,
} from "./packet_receiver.ts";
export { formatMessageLoss, PeerLinks } from "./peers/peer_links.ts";
export { PeerListener } from "./peers/peer_listener.ts";
export { TokenComparison } from "./peers/token_comparison.ts";
export { ReceiveBuffer } from "./receive_buffer.ts";
export { free, ResponseBuffers } from "./response_buffers.ts";
export { TrackedConnection } from "./tracked_connection.ts";
export { formatProtocolError, WrongPortResponder } from "./wrong_port.ts";
