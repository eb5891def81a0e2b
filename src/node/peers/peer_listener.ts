/**
 * The port for peers. It takes messages from nodes of its own cluster and sends no answers: a reply is a message of its
 * own, on another connection.
 *
 * A connection is closed if it brings something else: no packraft, a message of another cluster, for another node, or
 * with this node as its sender. Such a message changes nothing; a node of another cluster is told about its mistake
 * (`foreign_nodes.ts`). Only the log knows whether the sender is a member, so the server checks that.
 *
 * With TLS, the certificate must be that of the sender. A sender with none, or a wrong one, is told the reason: it is
 * most likely a node of this cluster whose files are mixed up.
 *
 * @module
 */
import {
  encodePacket,
  MAX_NODE_ID,
  type Packet,
  PacketReader,
  type PackraftError,
  type PeerEnvelope,
  type PeerMessage,
} from "../../../packraft/mod.ts";
import type { Limits } from "../../config/mod.ts";
import type { ShareReport } from "../../observability/metrics/mod.ts";
import { type Cluster, isSameCluster, machineOf, nameOfCluster } from "../../replica/mod.ts";
import { isFromHere, isLoopback } from "../net/addresses.ts";
import { type ConnectionCounts, ConnectionTable, numbersFrom } from "../net/connection_table.ts";
import type { TroubleLog } from "../throttled_log.ts";
import type { LuidSource } from "../luids.ts";
import type { MemoryShares } from "../net/memory_pools.ts";
import { LargeBuffers } from "../net/large_buffers.ts";
import { PacketIntake, type PacketUser, SharedReading } from "../net/packet_receiver.ts";
import type { ByteStream, Port, StreamUser, Timers } from "../platform.ts";
import { peerProblemOf, type Trust } from "../net/certificate_policy.ts";
import { TrackedConnection } from "../net/tracked_connection.ts";
import { TurnBudget } from "../loop/loop_budget.ts";

/** Longer than a node keeps a connection that it does not use. */
const IDLE_LIMIT_MS = 5_000;
/** How much is read at once of what is ignored. */
const IGNORED_BYTES = 4 * 1024;
/**
 * Peers are few and their messages long, so their buffers are fewer and larger than those of clients. A message that comes
 * in two reads has to be put together, which costs two copies.
 */
const BATCH_READ_BYTES = 512 * 1024;
const READ_BYTES_PER_TURN = 4 * 1024 * 1024;
const MAX_BATCH_READERS = 16;
const LARGE_READ_BYTES = 2 * 1024 * 1024;
const MAX_LARGE_READERS = 4;

export interface PeerListenerOptions {
  /** The cluster of this node, as far as it is known. */
  readonly cluster: () => Cluster;
  readonly node: number;
  /** The name of its state machine. */
  readonly machine: string;
  /** Whose certificates count here. */
  readonly trust: Trust;
  readonly luids: LuidSource;
  readonly trouble: TroubleLog;
  /** Called when the system has no descriptor for another connection. */
  readonly onShortage: () => void;
  readonly timers: Timers;
  /** For the budgets, which have to see time pass within a turn; by default `timers`. */
  readonly budgetTimers?: Timers;
  readonly shares: MemoryShares;
  readonly limits: Limits;
  readonly receive: (envelope: PeerEnvelope, message: PeerMessage) => void;
  /** Called when a node of another cluster, or with another state machine, takes this node for one of its own. */
  readonly receiveStranger: (envelope: PeerEnvelope, message: PeerMessage) => void;
}

export class PeerListener {
  readonly #options: PeerListenerOptions;
  readonly #table: ConnectionTable<TrackedConnection>;
  readonly #reading: SharedReading;
  #port: Port | undefined;

  constructor(options: PeerListenerOptions) {
    const { timers, budgetTimers = timers, trouble } = options;
    this.#options = options;
    this.#reading = new SharedReading(
      new TurnBudget(READ_BYTES_PER_TURN, budgetTimers),
      new LargeBuffers(LARGE_READ_BYTES, MAX_LARGE_READERS),
      new LargeBuffers(BATCH_READ_BYTES, MAX_BATCH_READERS),
    );
    this.#table = new ConnectionTable({
      ...numbersFrom(options.limits, "peer_connections"),
      maxIncompleteBytes: options.shares.peerFrameBytes,
      frameLimitMs: options.limits.frameTimeoutMs,
      idleLimitMs: IDLE_LIMIT_MS,
      timers,
      onClosed: (kind, luid, detail) => trouble.say(`peer ${kind}`, `${luid}: closed, ${detail}`),
    });
  }

  /** Begins to take connections. */
  listenAt(port: Port): void {
    const { trouble, onShortage } = this.#options;
    this.#port = port;
    port.begin((stream) => this.#serve(stream), ({ message, isShortage }) => {
      trouble.say("peer accept", `peer port: cannot accept: ${message}`);
      if (isShortage) onShortage();
    });
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** The memory that peers make this node hold. */
  get memory(): readonly ShareReport[] {
    const { peerFrameBytes } = this.#options.shares;
    return [{ share: "peer_frames", bytes: this.#table.counts.incompleteBytes, limitBytes: peerFrameBytes }];
  }

  /** Stops listening and closes all connections. `closed` is called when the port is free. */
  close(closed: () => void): void {
    this.#table.closeAll();
    if (this.#port === undefined) closed();
    else this.#port.close(closed);
  }

  #serve(stream: ByteStream): void {
    const { luids } = this.#options;
    const connection = new PeerConnection(luids.next("peer-connection"), stream, this.#options);
    connection.onClose = () => this.#table.delete(connection);
    connection.listen(this.#reading);
    this.#table.add(connection);
  }
}

/** A connection from a peer. It brings messages, and this node sends none on it. */
class PeerConnection extends TrackedConnection<ByteStream> implements StreamUser, PacketUser {
  readonly #options: PeerListenerOptions;
  #intake: PacketIntake | undefined;
  /** The node in the certificate of the other side; undefined without TLS. */
  #certified: number | undefined;
  /** Takes what still comes after a refusal. Undefined if nothing was refused. */
  #ignored: Uint8Array | undefined;

  constructor(luid: string, stream: ByteStream, options: PeerListenerOptions) {
    super(luid, stream, () => options.timers.now());
    this.#options = options;
  }

  listen(reading: SharedReading): void {
    this.stream.begin(this);
    const problem = peerProblemOf(this.stream, this.#options.trust);
    if (problem !== undefined) return this.#refuse(problem);
    this.#certified = this.stream.proof?.name?.node;
    // Entries stay in the log for long. If they shared the read buffer, they would keep everything in it.
    const reader = new PacketReader({ families: ["peer"], copiesPackets: true });
    this.#intake = new PacketIntake(this.stream, reader, this, reading);
    this.#intake.readOn();
  }

  override close(): void {
    super.close();
    this.#intake?.close();
  }

  came(byteCount: number | null): void {
    if (this.#ignored === undefined) this.#intake?.came(byteCount);
    else if (byteCount === null) this.close();
    else this.stream.read(this.#ignored);
  }

  taken(): void {} // nothing but a refusal is written

  ended(): void {
    this.close();
  }

  finished(error: PackraftError | undefined): void {
    if (error !== undefined) this.#say(error.code, error.message);
    this.close();
  }

  handle(packet: Packet): boolean {
    if (packet.family !== "peer") return true; // the reader accepts no other
    const { node, machine, receive, receiveStranger } = this.#options;
    const { message } = packet;
    const { from } = packet.envelope;
    if (this.#certified !== undefined && from !== this.#certified) {
      this.#refuse(`it speaks for node ${from}, and its certificate is that of node ${this.#certified}`);
      return false;
    }
    const cluster = this.#options.cluster();
    const envelope = answerable(packet.envelope, cluster, this.stream);
    const strangeness = strangenessOf(envelope, cluster, machine);
    const problem = strangeness ?? addressProblemOf(envelope, node);
    if (problem === undefined) {
      receive(envelope, message);
      return true;
    }
    if (strangeness !== undefined) receiveStranger(envelope, message);
    this.#say("identity", `identity: ${problem}`);
    this.close();
    return false;
  }

  /**
   * Tells the other side why it may not speak here. The other side then closes: if this node did, bytes that are on
   * their way here would break the connection, and the reason would be lost.
   */
  #refuse(problem: string): void {
    this.#options.trouble.say(
      // Each reason is said once. Names, numbers and dates in it are a stranger's choice, and make no new one.
      `peer certificate: ${problem.split(/["\d]/)[0]}`,
      `${this.luid}: refused ${this.stream.remoteHost}: ${problem}`,
      { level: "warn", fields: { trouble: "peer certificate" } },
    );
    this.#intake?.close();
    const message = {
      type: "ErrorResponse",
      code: "badRequest",
      outcome: "notDone",
      retryAfterMs: 0,
      reason: "certificate",
      message: `node ${this.#options.node} refuses this connection: ${problem}`,
    } as const;
    this.stream.write(encodePacket({ family: "response", envelope: { transactionId: "" }, message }));
    this.#ignored = new Uint8Array(IGNORED_BYTES);
    this.stream.read(this.#ignored);
  }

  #say(kind: string, what: string): void {
    this.#options.trouble.say(`peer ${kind}`, `${this.luid}: closed, ${what}`);
  }
}

/** The reason why the sender is no node of this cluster. */
function strangenessOf(envelope: PeerEnvelope, cluster: Cluster, machine: string): string | undefined {
  if (!isSameCluster(envelope, cluster)) {
    return `message of ${nameOfCluster(envelope)}, this is ${nameOfCluster(cluster)}; ` +
      "is a node or a directory in the wrong place?";
  }
  const theirs = machineOf(envelope);
  if (theirs === machine) return undefined;
  return `node ${envelope.from} runs the state machine ${
    JSON.stringify(theirs)
  }, and this node "${machine}"; ` +
    "was one of them started with the wrong program?";
}

/** The reason why node `node` must not take a message of its own cluster. */
function addressProblemOf(envelope: PeerEnvelope, node: number): string | undefined {
  if (envelope.to !== node) {
    return `message for node ${envelope.to}, this is node ${node}; are addresses swapped?`;
  }
  if (envelope.from === node || envelope.from === 0) {
    return `message from node ${envelope.from}, and this is node ${node}; is a copy of it running?`;
  }
  // The node notes a few numbers for each sender. Without this bound, made-up ids would fill its memory.
  if (envelope.from > MAX_NODE_ID) return `message from node ${envelope.from}, and ids end at ${MAX_NODE_ID}`;
  return undefined;
}

/**
 * The envelope with an address to which answers may go. If the sender does not show the uid of this cluster, answers go
 * only to the host from which it speaks: otherwise anybody could choose where this node connects, and which names it
 * looks up. The rest of the address still counts, because members do not show the uid either for a moment after each
 * start, and may have moved. A node that does not know the uid itself has to believe every address: a leader that it
 * has never heard of may speak to it.
 */
export function answerable(
  envelope: PeerEnvelope,
  own: Cluster,
  connection: Pick<ByteStream, "localHost" | "remoteHost">,
): PeerEnvelope {
  if (own.clusterUid === "" || envelope.clusterUid === own.clusterUid) return envelope;
  const { host } = envelope;
  // One machine has many addresses for itself, and a node may listen at only one of them.
  const isNamedHere = isFromHere(connection) && (isLoopback(host) || host === "localhost");
  return { ...envelope, host: isNamedHere ? host : connection.remoteHost };
}
