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
export { ReadBuffers } from "./buffers.ts";
export { Connection, MEMORY_PER_BYTE, type Session } from "./connection.ts";
export { Listener, type ListenerContext } from "./listener.ts";
export { PacketSession } from "./packet_session.ts";
export { type NodeAddresses, PeerFrameEncoder } from "./peers/peer_frame_encoder.ts";
export { PeerLinks } from "./peers/peer_links.ts";
export { createPeerListener } from "./peers/peer_listener.ts";
export { TokenComparison } from "./peers/token_comparison.ts";
export { ReceiveBuffer } from "./receive_buffer.ts";
