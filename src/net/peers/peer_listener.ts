/**
 * The peer port listener. Peer connections are one-way: a reply is a separate message on another connection.
 *
 * A connection is closed, without affecting Raft state, if a message is malformed, comes from another
 * cluster, is addressed to another node or claims to be from this node. Nodes of other clusters are notified
 * (`foreign_nodes.ts`). Membership is checked by the Raft layer, which has the log.
 *
 * With TLS, the certificate must match the sender. A missing or wrong certificate gets an error response,
 * since the likely cause is a misconfigured node of this cluster.
 *
 * @module
 */
import {
  createErrorResponse,
  encodePacket,
  formatCertificateIdentity,
  isProposalMessage,
  MAX_NODE_ID,
  type Packet,
  PacketReader,
  type PeerEnvelope,
  type PeerMessage,
  PROPOSAL_MESSAGES,
  type ProposalMessage,
} from "../../../packraft/mod.ts";
import { type Cluster, formatClusterName, isSameCluster, senderMachineName } from "../../replica/mod.ts";
import type { AuditLog } from "../audit_log.ts";
import { type ByteStream, isLoopback, isSameHost, type ShareHolder } from "../../runtime/mod.ts";
import { ReadBuffers } from "../buffers.ts";
import { checkPeerIdentity, type TrustConfig } from "../certificate_policy.ts";
import type { Connection } from "../connection.ts";
import { Listener, type ListenerContext } from "../listener.ts";
import { PacketSession } from "../packet_session.ts";

/**
 * How long an inbound peer connection may be idle before it is closed. It must exceed the longest time for
 * which a sender keeps an idle connection open (its linger).
 */
const IDLE_TIMEOUT_MS = 5_000;
/**
 * The connection limit of the peer port. A seven-node cluster needs six connections, or one per in-flight
 * message in one-shot mode.
 */
const MAX_CONNECTIONS = 256;
/**
 * The holder to which incomplete frames of forwarded writes are charged. The real caller of a forwarded write
 * is not known until its frame is complete.
 */
const FORWARDERS: ShareHolder = { name: "(forwarded writes)", role: "write" };

export interface PeerListenerOptions extends ListenerContext {
  /** This node's cluster. The UID is empty until known. */
  readonly cluster: () => Cluster;
  readonly node: number;
  /** The name of this node's state machine. */
  readonly machine: string;
  readonly trust: TrustConfig;
  readonly audit?: AuditLog;
  readonly receive: (envelope: PeerEnvelope, message: PeerMessage | ProposalMessage) => void;
  /** Called for a message from a node of another cluster or with a different state machine. */
  readonly receiveForeign: (envelope: PeerEnvelope, message: PeerMessage) => void;
}

export function createPeerListener(options: PeerListenerOptions): Listener {
  return new Listener(options, {
    name: "peer",
    maxConnections: MAX_CONNECTIONS,
    maxNew: MAX_CONNECTIONS,
    idleTimeoutMs: IDLE_TIMEOUT_MS,
    // Large read buffers: peers are few and send large messages, and reassembling a message from two reads
    // costs two copies.
    readBuffers: new ReadBuffers({ kib: 16 }, { kib: 512, count: 16 }, { kib: 2_048, count: 4 }),
    maxBufferedBytes: Infinity,
    serve(connection) {
      const problem = checkPeerIdentity(connection.stream, options.trust);
      if (problem === undefined) connection.session = new PeerSession(connection, options);
      else rejectCertificate(connection, problem, options);
    },
  });
}

class PeerSession extends PacketSession {
  readonly isAccepted = true;
  isRaft = true;
  isFinished = false;
  readonly #options: PeerListenerOptions;

  constructor(connection: Connection, options: PeerListenerOptions) {
    // Copy packets: log entries are long-lived and would otherwise pin the whole read buffer.
    super(connection, new PacketReader({ families: ["peer"], copiesPackets: true }));
    this.#options = options;
  }

  override receive(bytes: Uint8Array, start: number, end: number): number {
    const offset = super.receive(bytes, start, end);
    if (this.reader.pendingType === PROPOSAL_MESSAGES.ProposeRequest.number) this.#markAsForwarding();
    return offset;
  }

  override receiveEnd(): void {
    this.isFinished = true;
    super.receiveEnd();
  }

  protected override handle(packet: Packet): void {
    if (packet.family !== "peer") return; // unreachable: the reader filters by family
    const { connection } = this;
    const { node, machine, receive, receiveForeign } = this.#options;
    const { message, envelope: { from } } = packet;
    const certified = connection.stream.verification?.name?.node;
    if (certified !== undefined && from !== certified) {
      const problem = `message is from node ${from}, but the certificate was issued to node ${certified}`;
      return rejectCertificate(connection, problem, this.#options);
    }
    if (message.type === "ProposeRequest") this.#markAsForwarding();
    const cluster = this.#options.cluster();
    const envelope = restrictReplyAddress(packet.envelope, cluster, connection.stream);
    const mismatch = checkSenderCluster(envelope, cluster, machine);
    const problem = mismatch ?? checkNodeIds(envelope, node);
    if (problem === undefined) return receive(envelope, message);
    if (mismatch !== undefined && !isProposalMessage(message)) receiveForeign(envelope, message);
    connection.warn("identity", `closed, identity: ${problem}`);
    connection.close();
  }

  /**
   * Marks this connection as carrying forwarded writes. Peers use a separate connection for those, which gets
   * neither Raft's scheduling priority nor Raft's memory pool.
   */
  #markAsForwarding(): void {
    this.isRaft = false;
    this.connection.account.moveTo(this.#options.capacity.transport.share(FORWARDERS));
  }
}

/**
 * The key for throttling warnings. It contains only what the CA has signed, since the sender controls the
 * rest.
 */
function classifySender({ verification }: ByteStream): string {
  if (verification === undefined) return "plaintext";
  return verification.name === undefined
    ? verification.code ?? "no certificate"
    : formatCertificateIdentity(verification.name);
}

function rejectCertificate(
  connection: Connection,
  problem: string,
  { node, audit, warnings }: PeerListenerOptions,
): void {
  const address = connection.stream.remoteHost;
  audit?.writeThrottled({ event: "authentication_failed", port: "peer", address, reason: problem });
  warnings.warn(
    `peer certificate: ${classifySender(connection.stream)}`,
    `${connection.luid}: rejected ${address}: ${problem}`,
    { level: "warn", fields: { warning: "peer certificate", luid: connection.luid } },
  );
  const text = `node ${node} rejected the connection to its peer port: ${problem}`;
  const message = createErrorResponse("badRequest", text, { reason: "certificate" });
  connection.finish(encodePacket({ family: "response", envelope: { transactionId: "" }, message }));
}

/** Returns an error message if the sender belongs to another cluster or runs a different state machine. */
function checkSenderCluster(envelope: PeerEnvelope, cluster: Cluster, machine: string): string | undefined {
  if (!isSameCluster(envelope, cluster)) {
    return `message from ${formatClusterName(envelope)}, but this is ${formatClusterName(cluster)}; ` +
      "check node addresses and data directories";
  }
  const theirs = senderMachineName(envelope);
  if (theirs === machine) return undefined;
  return `node ${envelope.from} runs state machine ${JSON.stringify(theirs)}, ` +
    `but this node runs "${machine}"; check that both run the same program`;
}

/** Returns an error message if the sender or recipient id is invalid. */
function checkNodeIds(envelope: PeerEnvelope, node: number): string | undefined {
  if (envelope.to !== node) {
    return `message for node ${envelope.to}, but this is node ${node}; check for swapped addresses`;
  }
  if (envelope.from === node || envelope.from === 0) {
    return `message from node ${envelope.from} received by node ${node}; check for a duplicate node id`;
  }
  // The node keeps state per sender, so unbounded ids could exhaust its memory.
  if (envelope.from > MAX_NODE_ID) {
    return `message from node ${envelope.from}, maximum node id is ${MAX_NODE_ID}`;
  }
  return undefined;
}

/**
 * Restricts the reply address to the connection's source host unless the sender presents this cluster's UID.
 * Otherwise an attacker could make this node resolve and connect to arbitrary hosts.
 *
 * The rest of the address is kept, because members also lack the UID briefly after each start and may have
 * moved. A node that does not know its own UID must trust every address, since an unknown leader may be
 * contacting it.
 */
export function restrictReplyAddress(
  envelope: PeerEnvelope,
  own: Cluster,
  connection: Pick<ByteStream, "localHost" | "remoteHost">,
): PeerEnvelope {
  if (own.clusterUid === "" || envelope.clusterUid === own.clusterUid) return envelope;
  const { host } = envelope;
  // If the sender is on this host, keep the loopback address that it advertised. There are many loopback
  // addresses, and it may not listen on the one that it connected from.
  const isLocalAlias = isSameHost(connection) && (isLoopback(host) || host === "localhost");
  return { ...envelope, host: isLocalAlias ? host : connection.remoteHost };
}
