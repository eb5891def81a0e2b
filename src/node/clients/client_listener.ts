/**
 * The port for clients. A client can send one request and close, or have many requests under way on one connection: the
 * answers come as they are ready, and transaction ids match them.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  pairBytesOf,
} from "../../../packraft/mod.ts";
import { type AccessPolicy, OWN_PROCESS } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import { estimateOf, MAX_SHORT_ANSWER_BYTES, type Principal } from "../../state_machine/mod.ts";
import { type ShareReport, Tally, type Timed } from "../../observability/metrics/mod.ts";
import type { Cluster, NewsStream } from "../../replica/mod.ts";
import { AnswerBuffers } from "./response_buffers.ts";
import { Semaphore } from "../net/semaphore.ts";
import { ClientConnection, MEMORY_PER_BYTE, type SharedWriting } from "./client_connection.ts";
import {
  clusterRefusalOf,
  encryptionRefusalOf,
  noRoomFor,
  notAllowed,
  refusalWithoutUid,
  tooManyConnections,
  tooManySubscriptions,
} from "./client_rejections.ts";
import { type ConnectionCounts, ConnectionTable, numbersFrom } from "../net/connection_table.ts";
import { Conversation } from "./request_reader.ts";
import type { TroubleLog } from "../throttled_log.ts";
import { LongReaders, type LongReadersOptions } from "./slow_readers.ts";
import { luidOf, type LuidSource } from "../luids.ts";
import type { MemoryShares } from "../net/memory_pools.ts";
import { READ_BYTES_PER_TURN, SharedReading } from "../net/packet_receiver.ts";
import type { ByteStream, Port, Timers } from "../platform.ts";
import { clientNameIn, type Trust } from "../net/certificate_policy.ts";
import { TurnBudget } from "../loop/loop_budget.ts";

/**
 * This is a millisecond or two of work, and a pause of at least the same length follows: a leader has other things to
 * do.
 */
const LONG_ANSWER_BYTES_PER_TURN = 256 * 1024;
export const LONG_ANSWER_PAUSE_MS = 4;
/** Thousands of reads may wait for the same round. To copy their values and write them to sockets takes tens of ms. */
const SHORT_ANSWER_BYTES_PER_TURN = 512 * 1024;

/** About how much memory a request takes besides its key and its value. */
const REQUEST_OVERHEAD_BYTES = 256;
/**
 * A read counts with this many bytes of answer, because it may bring as much at once. Longer answers are made when
 * there is room. Without this, two hundred clients that each sent some thousand reads made a node build hundreds of
 * megabytes of answers before it could send the first.
 */
const ANSWER_BYTES = MEMORY_PER_BYTE * MAX_SHORT_ANSWER_BYTES;

/** About how much memory a subscription takes besides its request, and besides what its machine counts. */
const SUBSCRIPTION_BYTES = 1024;
/** The same for a long answer that waits for room. */
const LONG_ANSWER_BYTES = 1536;
/** The parts of the memory for requests that those two can take. The rest is always there for requests. */
const SUBSCRIBED_PART = 1 / 2;
const LONG_ANSWERS_PART = 1 / 4;
/** What each connection may keep outside those parts: the longest question or seventy gets, and some ten watches. */
const OWN_LONG_ANSWER_BYTES = 128 * 1024;
const OWN_SUBSCRIBED_BYTES = 16 * 1024;
/**
 * When the memory for requests is full, every connection still finishes the request that it is reading, and every new
 * one its first. Beyond this much of the share, long ones are refused. Short ones are bounded by the connections.
 */
const OVERDRAWN_PART = 3 / 2;
const SHORT_REQUEST_BYTES = 4 * 1024;

/**
 * A rejected connection stays open until the client closes it, or for this long. Closing a socket with unread input
 * resets it, and the client could lose the error. The count is small because they use reserved file descriptors.
 */
const REJECTED_GRACE_MS = 250;
const MAX_REJECTED_CONNECTIONS = 16;

export interface ClientListenerOptions {
  readonly luids: LuidSource;
  readonly trouble: TroubleLog;
  readonly watch: SharedWriting["watch"];
  /** Called when the system has no descriptor for another connection. */
  readonly onShortage: () => void;
  readonly timers: Timers;
  /** For the budgets, which have to see time pass within a turn; by default `timers`. */
  readonly budgetTimers?: Timers;
  readonly shares: MemoryShares;
  readonly limits: Limits;
  readonly machine: LongReadersOptions<unknown>["machine"];
  /** The cluster of this node, as far as it is known. */
  readonly cluster: () => Cluster;
  /** Says who may do what. */
  readonly access: AccessPolicy;
  /** Scopes apply only to the key-value store, not to custom state machines. */
  readonly isKeyValueStore?: boolean;
  /** Whether connections without TLS are served. */
  readonly trust: Trust;
  readonly request: (asker: ClientAsker, request: ClientRequest) => void;
}

/** A request that waits for an answer. */
export class ClientAsker {
  readonly client: ClientConnection;
  /** The identity that the request was authorized for. A later HelloRequest may change that of the connection. */
  readonly principal: Principal | undefined;
  readonly transactionId: string;
  readonly bytes: number;
  /** How much of the share for answers is set aside for it. */
  answerBytes = 0;
  isAnswered = false;
  /** For one request of each turn: when it came. */
  timed: Timed | undefined;
  readonly #number: number;

  constructor(client: ClientConnection, transactionId: string, bytes: number, number: number) {
    this.client = client;
    this.principal = client.principal;
    this.transactionId = transactionId;
    this.bytes = bytes;
    this.#number = number;
  }

  /** Made on demand: most requests are never named. */
  get luid(): string {
    return luidOf("client-request", this.#number);
  }
}

export class ClientListener {
  /** Of the requests that never got to the replica. */
  readonly refusals = new Tally();
  readonly #options: ClientListenerOptions;
  readonly #table: ConnectionTable<ClientConnection>;
  /** Rejected connections that are still open, oldest first, each with the function that cancels its timer. */
  readonly #rejected = new Map<ClientConnection, () => void>();
  /** The memory of all requests that have no answer yet. */
  readonly #pending: Semaphore;
  /** The parts of it that requests keep for as long as their clients like. */
  readonly #subscribed: Semaphore;
  readonly #answering: Semaphore;
  readonly #writing: SharedWriting;
  readonly #reading: SharedReading;
  readonly #shortAnswers: TurnBudget;
  /** The size of the last answer to a read. The next ones are likely to be as long. */
  #lastReadBytes = 0;
  /** The connections with answers of this turn that have not been written. */
  #toWrite: ClientConnection[] = [];
  readonly #forgetAccess: () => void;
  #port: Port | undefined;

  constructor(options: ClientListenerOptions) {
    const { timers, budgetTimers = timers, watch, limits, shares: memory } = options;
    this.#options = options;
    // When requests arrive faster than the disks can store them, they wait at the clients.
    this.#pending = new Semaphore(memory.requestBytes);
    this.#subscribed = new Semaphore(memory.requestBytes * SUBSCRIBED_PART, {
      parent: this.#pending,
      reservePerHolder: OWN_SUBSCRIBED_BYTES,
    });
    this.#answering = new Semaphore(memory.requestBytes * LONG_ANSWERS_PART, {
      parent: this.#pending,
      reservePerHolder: OWN_LONG_ANSWER_BYTES,
    });
    const unread = new Semaphore(memory.answerBytes);
    const budget = new TurnBudget(LONG_ANSWER_BYTES_PER_TURN, budgetTimers, LONG_ANSWER_PAUSE_MS);
    const readers = new LongReaders<ClientConnection>({
      machine: options.machine,
      shareBytes: memory.oldDataBytes,
      timers,
      close(client, why) {
        options.trouble.say("client slow", `${client.luid}: closed, ${why}`);
        client.close();
      },
    });
    this.#writing = { budget, unread, buffers: new AnswerBuffers(), limits, watch, readers };
    this.#reading = new SharedReading(new TurnBudget(READ_BYTES_PER_TURN, budgetTimers));
    this.#shortAnswers = new TurnBudget(SHORT_ANSWER_BYTES_PER_TURN, budgetTimers);
    this.#table = new ConnectionTable({
      ...numbersFrom(limits, "client_connections"),
      maxIncompleteBytes: memory.clientFrameBytes,
      frameLimitMs: limits.frameTimeoutMs,
      idleLimitMs: limits.idleTimeoutMs,
      isCrowded: () => unread.hasWaiters || this.#answering.available < OWN_LONG_ANSWER_BYTES,
      timers,
      reject: (client, detail) => this.#rejectConnection(client, detail),
      onClosed: (kind, luid, detail) => options.trouble.say(`client ${kind}`, `${luid}: closed, ${detail}`),
    });
    this.#forgetAccess = options.access.onChange(() => this.#closeUnknown());
  }

  /** Begins to take connections. */
  listenAt(port: Port): void {
    const { trouble, onShortage } = this.#options;
    this.#port = port;
    port.begin((stream) => this.#serve(stream), ({ message, isShortage }) => {
      trouble.say("client accept", `client port: cannot accept: ${message}`);
      if (isShortage) onShortage();
    });
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  /** The memory that clients make this node hold. */
  get memory(): readonly ShareReport[] {
    const { shares: { clientFrameBytes, requestBytes, answerBytes, oldDataBytes }, machine } = this.#options;
    return [
      { share: "client_frames", bytes: this.#table.counts.incompleteBytes, limitBytes: clientFrameBytes },
      { share: "requests", bytes: this.#pending.used, limitBytes: requestBytes },
      { share: "responses", bytes: this.#writing.unread.used, limitBytes: answerBytes },
      { share: "read_views", bytes: estimateOf(machine, "surplusBytes"), limitBytes: oldDataBytes },
    ];
  }

  /** Closes idle connections, because the system has no descriptor left. */
  makeRoom(): void {
    this.#table.makeRoom();
  }

  /** Whether this turn may answer more reads. */
  get hasRoomForAnswers(): boolean {
    return this.#shortAnswers.hasRoom;
  }

  /** Sends the response, unless the client has disconnected, and releases the request's memory budget. */
  completeRequest(asker: ClientAsker, responses: Iterable<ClientResponse>): void {
    const { client, transactionId, bytes, isAnswered } = asker;
    if (isAnswered) return;
    asker.isAnswered = true;
    const answerBytes = Array.isArray(responses)
      ? this.#send(client, transactionId, responses)
      : this.#sendPages(asker, responses);
    if (asker.answerBytes > 0) this.#lastReadBytes = answerBytes;
    this.#writing.unread.adjust(-asker.answerBytes);
    this.#pending.adjust(-bytes);
  }

  /** A long answer keeps its request until the client has taken the answers before it. */
  #sendPages({ client, transactionId, bytes }: ClientAsker, responses: Iterable<ClientResponse>): number {
    const release = this.#answering.tryAcquire(bytes + LONG_ANSWER_BYTES, client);
    if (release !== undefined) return this.#send(client, transactionId, responses, release);
    this.refusals.add("busy");
    return this.#send(client, transactionId, [noRoomFor("the reads that wait for slow readers")]);
  }

  /** Sends news to the client of a request from now on. */
  tell(asker: ClientAsker, news: NewsStream): void {
    const { client, transactionId, bytes } = asker;
    const isAtLimit = client.subscriptionCount >= this.#options.limits.subscriptions;
    const release = isAtLimit
      ? undefined
      : this.#subscribed.tryAcquire(bytes + SUBSCRIPTION_BYTES + news.sizeBytes, client);
    if (release === undefined) {
      news.end();
      return this.completeRequest(asker, [
        tooManySubscriptions(isAtLimit ? client.subscriptionCount : undefined),
      ]);
    }
    asker.isAnswered = true;
    client.tell(transactionId, news, () => this.#writeSoon(client), release);
    this.#pending.adjust(-bytes);
  }

  /** Writes the answers of this turn. */
  flush(): void {
    const clients = this.#toWrite;
    if (clients.length === 0) return;
    this.#toWrite = [];
    for (const client of clients) client.write();
  }

  /** Queues responses for the next flush. Returns the number of bytes encoded; pages are encoded later. */
  #send(
    client: ClientConnection,
    transactionId: string,
    responses: Iterable<ClientResponse>,
    ended?: () => void,
  ): number {
    const bytesBefore = client.owedBytes;
    if (client.enqueue(transactionId, responses, ended)) this.#writeSoon(client);
    const bytes = client.owedBytes - bytesBefore;
    this.#shortAnswers.spend(bytes);
    return bytes;
  }

  #writeSoon(client: ClientConnection): void {
    if (this.#toWrite.push(client) === 1) this.#options.timers.soon(() => this.flush());
  }

  /**
   * Stops listening, and closes the connections when their answers have left or `graceMs` has passed. Calls `closed`
   * when the port is free.
   */
  close(graceMs: number, closed: () => void): void {
    let left = 2;
    const oneLess = () => {
      if (--left === 0) closed();
    };
    this.#forgetAccess();
    if (this.#port === undefined) oneLess();
    else this.#port.close(oneLess);
    this.#whenDrained(graceMs, () => {
      this.#table.closeAll();
      for (const client of this.#rejected.keys()) client.close();
      oneLess();
    });
  }

  /** Calls `run` once: when all answers have been written, or after `graceMs`. */
  #whenDrained(graceMs: number, run: () => void): void {
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      cancelGrace();
      run();
    };
    const cancelGrace = this.#options.timers.after(graceMs, end);
    const clients = graceMs > 0 ? [...this.#table] : [];
    let left = clients.length;
    if (left === 0) return end();
    for (const client of clients) {
      client.whenDrained(() => {
        if (--left === 0) end();
      });
    }
  }

  #serve(stream: ByteStream): void {
    const { luids, timers, limits, access, trouble } = this.#options;
    const client = new ClientConnection(
      luids.next("client-connection"),
      stream,
      timers,
      this.#writing,
    );
    client.refusal = encryptionRefusalOf(stream, this.#options.trust);
    client.credentials = { certificateName: clientNameIn(stream, this.#options.trust) };
    client.identity = stream.isOwnProcess === true ? OWN_PROCESS : access.identify(client.credentials);
    new Conversation(client, this.#reading, limits.frameBytes, {
      handle: (message, transactionId) => this.#handle(client, message, transactionId),
      // In a later step: the caller that makes room is in the middle of a turn.
      whenRoom: (run) => this.#whenRoomForMore(client, () => timers.soon(run)),
      refuse: (transactionId, refusal) => this.#refuse(client, transactionId, refusal),
      broken: ({ code, message }) => trouble.say(`client ${code}`, `${client.luid}: closed, ${message}`),
      ended: () => {
        this.#table.delete(client);
        this.#rejected.get(client)?.();
        this.#rejected.delete(client);
      },
    }).begin();
    this.#table.add(client);
  }

  #rejectConnection(client: ClientConnection, detail: string): void {
    // The error would claim that these requests were not executed.
    if (client.hasRequestsInFlight) return client.close();
    if (this.#rejected.size >= MAX_REJECTED_CONNECTIONS) this.#rejected.keys().next().value?.close();
    this.#rejected.set(client, this.#options.timers.after(REJECTED_GRACE_MS, () => client.close()));
    this.#refuse(client, "", tooManyConnections(detail));
  }

  /** Handles a request. Returns whether the next one may follow at once. */
  #handle(client: ClientConnection, message: ClientRequest, transactionId: string): boolean {
    if (this.#rejected.has(client)) return true;
    const bytes = bytesOf(message);
    const number = this.#options.luids.nextNumber("client-request");
    client.expectAnswer();
    const { access, isKeyValueStore } = this.#options;
    if (message.type === "HelloRequest") this.#greet(client, message);
    const refusal = client.refusal ?? this.#doubtOf(client, message) ??
      access.refusalOf(client.identity, message, isKeyValueStore) ?? this.#overdraftOf(bytes);
    if (refusal !== undefined) {
      const answer = "type" in refusal ? refusal : notAllowed(refusal, client.stream);
      if (answer.type === "ErrorResponse") this.refusals.add(answer.code);
      this.#send(client, transactionId, [answer]);
      return client.hasRoomForMore;
    }
    if (message.type === "UnsubscribeRequest") client.tellNoMore(message.subscription);
    const asker = new ClientAsker(client, transactionId, bytes, number);
    if (message.type === "GetRequest" || message.type === "QueryRequest") this.#expectRead(asker);
    this.#pending.adjust(bytes);
    this.#writing.unread.adjust(asker.answerBytes);
    this.#options.request(asker, message);
    return this.#pending.hasCapacity && client.hasRoomForMore;
  }

  #overdraftOf(bytes: number): ClientResponse | undefined {
    const isOverdrawn = this.#pending.used > this.#options.shares.requestBytes * OVERDRAWN_PART;
    return isOverdrawn && bytes > SHORT_REQUEST_BYTES ? noRoomFor("the requests that wait") : undefined;
  }

  /**
   * Sets room aside for the answer to a read, and lets a turn read no more of them than one can answer. Thousands that
   * wait for their turn outlive the young garbage, and each collection then stops the node for ten milliseconds.
   */
  #expectRead(asker: ClientAsker): void {
    asker.answerBytes = ANSWER_BYTES;
    this.#reading.budget.spend(this.#lastReadBytes * READ_BYTES_PER_TURN / SHORT_ANSWER_BYTES_PER_TURN);
  }

  /** Notes which cluster the client means, and who it is. */
  #greet(client: ClientConnection, hello: ClientRequestOf<"HelloRequest">): void {
    const own = this.#options.cluster();
    client.refusal = encryptionRefusalOf(client.stream, this.#options.trust) ?? clusterRefusalOf(hello, own);
    const { token, clusterId, clusterUid } = hello;
    client.unprovenCluster = clusterUid !== "" && own.clusterUid === ""
      ? { clusterId, clusterUid }
      : undefined;
    if (token === undefined) return;
    client.credentials = { token };
    client.identity = this.#options.access.identify(client.credentials);
  }

  /** A node with an empty disk may become a part of any cluster, and the connection of a client outlasts that. */
  #doubtOf(client: ClientConnection, message: ClientRequest): ClientResponse | undefined {
    if (client.unprovenCluster === undefined) return undefined;
    const own = this.#options.cluster();
    if (own.clusterUid === "") return refusalWithoutUid(message);
    client.refusal = clusterRefusalOf(client.unprovenCluster, own);
    client.unprovenCluster = undefined;
    return client.refusal;
  }

  /** Closes the connections of clients whose rights were taken back or changed, and with them what they watch. */
  #closeUnknown(): void {
    const { access, trouble } = this.#options;
    for (const client of [...this.#table]) {
      // A client greets once for each connection. If its token came later, it would be refused for ever.
      const gained = client.identity === undefined ? access.identify(client.credentials) : undefined;
      const changed = gained ?? [...client.identities].find((identity) => !access.isCurrent(identity));
      if (changed === undefined) continue;
      trouble.say(
        "client access",
        `${client.luid}: closed, the rights of ${changed.name} have changed`,
      );
      client.close();
    }
  }

  /** Calls `run` when there is room. Until then, nothing more is read from this client. */
  #whenRoomForMore(client: ClientConnection, run: () => void): void {
    if (this.#pending.hasCapacity) return client.whenRoomForMore(run);
    this.#pending.whenAvailable(() => this.#options.timers.soon(() => this.#whenRoomForMore(client, run)));
  }

  #refuse(client: ClientConnection, transactionId: string, refusal: ClientResponse): void {
    client.expectAnswer();
    this.#send(client, transactionId, [refusal]);
  }
}

/** The memory that a request takes until it is answered. */
function bytesOf(request: ClientRequest): number {
  if (request.type === "PutManyRequest") {
    return REQUEST_OVERHEAD_BYTES * request.pairs.length + pairBytesOf(request);
  }
  if (request.type === "SubmitRequest") return REQUEST_OVERHEAD_BYTES + request.command.length;
  if ("question" in request) return REQUEST_OVERHEAD_BYTES + request.question.length;
  const keyBytes = "key" in request ? request.key.length : 0;
  const valueBytes = "value" in request ? request.value.length : 0;
  return REQUEST_OVERHEAD_BYTES + keyBytes + valueBytes;
}
