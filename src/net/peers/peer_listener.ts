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
  encodePacket,
  isProposalMessage,
  MAX_NODE_ID,
  type Packet,
  PacketReader,
  type PackraftError,
  type PeerEnvelope,
  type PeerMessage,
  type ProposalMessage,
} from "../../../packraft/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import { type Cluster, formatClusterName, isSameCluster, senderMachineName } from "../../replica/mod.ts";
import type { AuditLog } from "../audit_log.ts";
import {
  type ByteStream,
  isLoopback,
  isSameHost,
  LoopBudget,
  type LuidSource,
  type MemoryPools,
  type NodeLimits,
  type Port,
  type StreamHandler,
  type Timers,
} from "../../runtime/mod.ts";
import { type ConnectionCounts, ConnectionTable } from "../connection_table.ts";
import type { ThrottledLog } from "../../observability/mod.ts";
import { LargeBuffers } from "../large_buffers.ts";
import { type PacketHandler, PacketReceiver, ReadResources } from "../packet_receiver.ts";
import { checkPeerIdentity, type TrustConfig } from "../certificate_policy.ts";
import { TrackedConnection } from "../tracked_connection.ts";
import { formatProtocolError, WrongPortResponder } from "../wrong_port.ts";

/** Must exceed the maximum linger. */
const IDLE_TIMEOUT_MS = 5_000;
/** A seven-node cluster needs six, or one per in-flight message in one-shot mode. */
const MAX_CONNECTIONS = 256;
const DISCARD_BUFFER_BYTES = 4 * 1024;
/**
 * Peers are few and send large messages, so they get fewer and larger buffers than clients. Reassembling a
 * message from two reads costs two copies.
 */
const BATCH_READ_BYTES = 512 * 1024;
const READ_BYTES_PER_ITERATION = 4 * 1024 * 1024;
const MAX_BATCH_READERS = 16;
const LARGE_READ_BYTES = 2 * 1024 * 1024;
const MAX_LARGE_READERS = 4;

export interface PeerListenerOptions {
  /** This node's cluster. The UID is empty until known. */
  readonly cluster: () => Cluster;
  readonly node: number;
  /** The name of this node's state machine. */
  readonly machine: string;
  readonly trust: TrustConfig;
  readonly luids: LuidSource;
  readonly warnings: ThrottledLog;
  readonly audit?: AuditLog;
  /** Called when accept fails for lack of file descriptors or memory. */
  readonly onShortage: () => void;
  readonly timers: Timers;
  /** An uncached clock, so that budgets can measure time within an iteration. Defaults to `timers`. */
  readonly budgetTimers?: Timers;
  readonly pools: MemoryPools;
  readonly limits: NodeLimits;
  readonly receive: (envelope: PeerEnvelope, message: PeerMessage | ProposalMessage) => void;
  /** Called for a message from a node of another cluster or with a different state machine. */
  readonly receiveForeign: (envelope: PeerEnvelope, message: PeerMessage) => void;
}

export class PeerListener {
  readonly #options: PeerListenerOptions;
  readonly #table: ConnectionTable<TrackedConnection>;
  readonly #readResources: ReadResources;
  #port: Port | undefined;

  constructor(options: PeerListenerOptions) {
    const { timers, budgetTimers = timers, warnings } = options;
    this.#options = options;
    this.#readResources = new ReadResources(
      new LoopBudget(READ_BYTES_PER_ITERATION, budgetTimers),
      new LargeBuffers(LARGE_READ_BYTES, MAX_LARGE_READERS),
      new LargeBuffers(BATCH_READ_BYTES, MAX_BATCH_READERS),
    );
    this.#table = new ConnectionTable({
      name: "peer_connections",
      maxConnections: MAX_CONNECTIONS,
      maxNew: MAX_CONNECTIONS,
      maxIncompleteBytes: options.pools.peerFrameBytes,
      frameTimeoutMs: options.limits.frameTimeoutMs,
      idleTimeoutMs: IDLE_TIMEOUT_MS,
      timers,
      onClosed: (kind, luid, detail) => warnings.warn(`peer ${kind}`, `${luid}: closed, ${detail}`),
    });
  }

  listen(port: Port): void {
    const { warnings, onShortage } = this.#options;
    this.#port = port;
    port.start((stream) => this.#serve(stream), ({ message, isShortage }) => {
      warnings.warn("peer accept", `peer port: accept failed: ${message}`);
      if (isShortage) onShortage();
    });
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** Usage of the peer memory pool. */
  get memory(): readonly PoolReport[] {
    const { peerFrameBytes } = this.#options.pools;
    return [{ pool: "peer_frames", bytes: this.#table.counts.incompleteBytes, limitBytes: peerFrameBytes }];
  }

  /** Stops listening and closes all connections. Calls back when the port has been released. */
  close(onClosed: () => void): void {
    this.#table.closeAll();
    if (this.#port === undefined) onClosed();
    else this.#port.close(onClosed);
  }

  #serve(stream: ByteStream): void {
    const { luids } = this.#options;
    const connection = new PeerConnection(luids.next("peer-connection"), stream, this.#options);
    connection.onClose = () => this.#table.delete(connection);
    connection.listen(this.#readResources);
    this.#table.add(connection);
  }
}

/** An inbound connection from a peer. */
class PeerConnection extends TrackedConnection<ByteStream> implements StreamHandler, PacketHandler {
  readonly #options: PeerListenerOptions;
  #receiver: PacketReceiver | undefined;
  /** The node id in the peer's certificate. Undefined without TLS. */
  #certifiedNode: number | undefined;
  /** Set after a rejection, to drain further input. */
  #discardBuffer: Uint8Array | undefined;
  #wrongPort: WrongPortResponder | undefined;

  constructor(luid: string, stream: ByteStream, options: PeerListenerOptions) {
    super(luid, stream, () => options.timers.now());
    this.#options = options;
  }

  listen(resources: ReadResources): void {
    this.stream.start(this);
    const problem = checkPeerIdentity(this.stream, this.#options.trust);
    if (problem !== undefined) return this.#reject(problem);
    this.#certifiedNode = this.stream.verification?.name?.node;
    // Copy packets: log entries are long-lived and would otherwise pin the whole read buffer.
    const reader = new PacketReader({ families: ["peer"], copiesPackets: true });
    this.#receiver = new PacketReceiver(this.stream, reader, this, resources);
    this.#receiver.readNext();
  }

  override close(): void {
    super.close();
    this.#wrongPort?.cancel();
    this.#receiver?.close();
  }

  onRead(byteCount: number | null): void {
    if (this.#discardBuffer === undefined) this.#receiver?.onRead(byteCount);
    else if (byteCount === null) this.close();
    else this.stream.read(this.#discardBuffer);
  }

  onWritten(bytesLeft: number): void {
    this.#wrongPort?.onWritten(bytesLeft);
  }

  onError(): void {
    this.close();
  }

  onEnd(error: PackraftError | undefined): void {
    if (error === undefined) return this.close();
    this.#logClose(error.code, formatProtocolError(error));
    this.#wrongPort = new WrongPortResponder(error, this, this.#options.timers);
    this.#wrongPort.writeNext();
  }

  handle(packet: Packet): boolean {
    if (packet.family !== "peer") return true; // unreachable: the reader filters by family
    const { node, machine, receive, receiveForeign } = this.#options;
    const { message } = packet;
    const { from } = packet.envelope;
    if (this.#certifiedNode !== undefined && from !== this.#certifiedNode) {
      this.#reject(
        `message is from node ${from}, but the certificate was issued to node ${this.#certifiedNode}`,
      );
      return false;
    }
    const cluster = this.#options.cluster();
    const envelope = restrictReplyAddress(packet.envelope, cluster, this.stream);
    const mismatch = checkSenderCluster(envelope, cluster, machine);
    const problem = mismatch ?? checkNodeIds(envelope, node);
    if (problem === undefined) {
      receive(envelope, message);
      return true;
    }
    if (mismatch !== undefined && !isProposalMessage(message)) receiveForeign(envelope, message);
    this.#logClose("identity", `identity: ${problem}`);
    this.close();
    return false;
  }

  /**
   * Sends a rejection and waits for the peer to close. Closing with input still in flight would reset the
   * connection, and the rejection could be lost.
   */
  #reject(problem: string): void {
    const address = this.stream.remoteHost;
    this.#options.audit?.writeThrottled({
      event: "authentication_failed",
      port: "peer",
      address,
      reason: problem,
    });
    this.#options.warnings.warn(
      // Keep names, numbers and dates out of the throttling key, since the sender controls them.
      `peer certificate: ${problem.split(/["\d]/)[0]}`,
      `${this.luid}: rejected ${this.stream.remoteHost}: ${problem}`,
      { level: "warn", fields: { warning: "peer certificate" } },
    );
    this.#receiver?.close();
    const message = {
      type: "ErrorResponse",
      code: "badRequest",
      outcome: "notDone",
      retryAfterMs: 0,
      reason: "certificate",
      message: `node ${this.#options.node} rejected the connection to its peer port: ${problem}`,
    } as const;
    this.stream.write(encodePacket({ family: "response", envelope: { transactionId: "" }, message }));
    this.#discardBuffer = new Uint8Array(DISCARD_BUFFER_BYTES);
    this.stream.read(this.#discardBuffer);
  }

  #logClose(kind: string, reason: string): void {
    this.#options.warnings.warn(`peer ${kind}`, `${this.luid}: closed, ${reason}`);
  }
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
  // Keep a local sender's loopback address: there are many, and it may listen on only one.
  const isLocalAlias = isSameHost(connection) && (isLoopback(host) || host === "localhost");
  return { ...envelope, host: isLocalAlias ? host : connection.remoteHost };
}
