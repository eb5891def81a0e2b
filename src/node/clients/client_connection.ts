/**
 * The connection of one client: the answers that it waits for, and those on their way. A client that reads slowly slows
 * down itself and not the node: the node reads no more of its requests while too many answers wait.
 *
 * Answers gather in one buffer and leave with one write. While that write is under way, the next answers gather in a
 * second buffer. A connection needs no more than these two, and none while it is idle.
 *
 * @module
 */
import { appendPacket, type ByteWriter, type ClientResponse } from "../../../packraft/mod.ts";
import { ANYBODY, type Credentials, type Identity, OWN_PROCESS } from "../../auth/mod.ts";
import { type AnswerBuffers, free } from "./response_buffers.ts";
import type { Semaphore } from "../net/semaphore.ts";
import type { Limits } from "../../config/mod.ts";
import type { Principal } from "../../state_machine/mod.ts";
import type { Cluster, NewsStream } from "../../replica/mod.ts";
import type { LongReaders } from "./slow_readers.ts";
import type { ByteStream, Timers } from "../platform.ts";
import { Subscriptions } from "./subscriptions.ts";
import { TrackedConnection } from "../net/tracked_connection.ts";
import type { TurnBudget } from "../loop/loop_budget.ts";
import type { TurnWatch } from "../loop/stall_detector.ts";

/** While more bytes of answers than this wait, no more requests are read. */
const MAX_OWED_BYTES = 1024 * 1024;
/** About how much of a long answer is made at once. */
const WRITE_BYTES = 256 * 1024;
/** What a part of an answer counts for that took time and has nothing in it. */
const PAUSE_BYTES = 64 * 1024;
/** A buffer grows by doubling, and those that it has outgrown stay until garbage is collected. */
export const MEMORY_PER_BYTE = 2;

/** What the connections of a node share for writing. */
export interface SharedWriting {
  /** Limits how much of long answers is made in one turn. */
  readonly budget: TurnBudget;
  /** Counts the memory of answers that exist and that clients have not taken. */
  readonly unread: Semaphore;
  readonly buffers: AnswerBuffers;
  readonly limits: Pick<Limits, "requestsInFlight" | "longAnswers">;
  /** Is told who is in the middle of a long answer. */
  readonly readers?: Pick<LongReaders<ClientConnection>, "add" | "delete">;
  /** Measures how long it takes to make a piece. */
  readonly watch: Pick<TurnWatch, "during">;
}

/** An answer of several responses. They are made one at a time, when there is room. */
interface LongAnswer {
  readonly transactionId: string;
  readonly responses: Iterator<ClientResponse>;
  readonly ended: (() => void) | undefined;
}

export class ClientConnection extends TrackedConnection<ByteStream> {
  /** The answers that wait for the next write. */
  #filling: ByteWriter | undefined;
  /** The present write. */
  #leaving: ByteWriter | undefined;
  readonly #longAnswers: LongAnswer[] = [];
  readonly #timers: Pick<Timers, "soon">;
  readonly #subscriptions: Subscriptions;
  readonly #shared: SharedWriting;
  /** The part of `unread` that belongs to this connection. */
  #unreadBytes = 0;
  /** The answer to every request after the client has asked for another cluster. */
  refusal: ClientResponse | undefined;
  /** The cluster that the client means, for as long as this node does not know its own uid to compare. */
  unprovenCluster: Cluster | undefined;
  /** What the client has shown last. It may count later, when the node has other tokens. */
  credentials: Credentials = {};
  /** Who the client is; undefined while that is not known. */
  #identity: Identity | undefined;
  #principal: Principal | undefined;
  /** All that it has been: what it began then may still go on. */
  readonly identities = new Set<Identity>();
  #inFlight = 0;
  /** How many answers end in `#filling`. */
  #filled = 0;
  /** Whether bytes wait for a write, or are being written. */
  #isWriting = false;
  /** Whether this connection waits for room to make more of a long answer. */
  #isWaitingForRoom = false;
  #isGone = false;
  #onRoom: (() => void)[] = [];
  #onAnswered: (() => void)[] = [];
  #onDrained: (() => void)[] = [];

  constructor(
    luid: string,
    stream: ByteStream,
    timers: Pick<Timers, "now" | "after" | "soon">,
    shared: SharedWriting,
  ) {
    super(luid, stream, () => timers.now());
    this.#timers = timers;
    this.#subscriptions = new Subscriptions(timers);
    this.#shared = shared;
  }

  get identity(): Identity | undefined {
    return this.#identity;
  }

  set identity(identity: Identity | undefined) {
    this.#identity = identity;
    this.#principal = identity && toPrincipal(identity);
    if (identity !== undefined) this.identities.add(identity);
  }

  /** The identity in the form that is logged with each write. */
  get principal(): Principal | undefined {
    return this.#principal;
  }

  /** A refusal is not owed. Else strangers who never read theirs would keep their places, and every newcomer out. */
  override isOwedAnAnswer(): boolean {
    return this.#inFlight > 0 && this.isWelcome();
  }

  get hasRequestsInFlight(): boolean {
    return this.#inFlight > 0;
  }

  override isWelcome(): boolean {
    return this.refusal === undefined && this.#identity !== undefined;
  }

  /** Notes that a request was taken. */
  expectAnswer(): void {
    this.#inFlight++;
  }

  /**
   * Takes the answer to a request; responses in an array are encoded before this returns. If it returns true, call
   * `write` before the end of this turn: all answers until then share one write.
   *
   * @param ended for responses that are no array: called once, when the last is made or the connection has gone
   */
  enqueue(transactionId: string, responses: Iterable<ClientResponse>, ended?: () => void): boolean {
    if (this.#isGone) {
      ended?.();
      return false;
    }
    if (Array.isArray(responses)) {
      for (const message of responses) {
        appendPacket(this.#buffer(), { family: "response", envelope: { transactionId }, message });
      }
      this.#filled++;
      this.#countUnread();
    } else {
      this.#longAnswers.push({ transactionId, responses: responses[Symbol.iterator](), ended });
    }
    return this.#isToWrite();
  }

  /** The size of the answers that wait for the next write. */
  get owedBytes(): number {
    return this.#filling?.length ?? 0;
  }

  /** The number of subscriptions. */
  get subscriptionCount(): number {
    return this.#subscriptions.size;
  }

  /**
   * Takes a source of news for a request. Call `write`, as after an answer, each time `wanted` is called. `ended` is
   * called once, when the subscription is over.
   */
  tell(transactionId: string, news: NewsStream, wanted: () => void, ended: () => void): void {
    if (this.#isGone) {
      news.end();
      return ended();
    }
    this.tellNoMore(transactionId); // of what had the same id
    const onNews = () => {
      if (this.#isToWrite()) wanted();
    };
    this.#subscriptions.add(transactionId, news, onNews, ended);
    onNews();
  }

  /** Ends the news for a request. What the client still gets needs a `write`. */
  tellNoMore(transactionId: string): void {
    if (this.#subscriptions.end(transactionId, () => this.#buffer())) this.#filled++;
  }

  /** Ends all subscriptions, because the client sends nothing more and could not end them itself. */
  endSubscriptions(): void {
    const all = this.#subscriptions.transactionIds();
    for (const transactionId of all) this.tellNoMore(transactionId);
    if (all.length > 0 && this.#isToWrite()) this.write();
  }

  /** The buffer for the next answer. */
  #buffer(): ByteWriter {
    return this.#filling ??= this.#shared.buffers.take();
  }

  #isToWrite(): boolean {
    // A short answer need not wait until there is room for more of a long one.
    const isToWrite = !this.#isWriting || this.#isWaitingForRoom;
    this.#isWriting = true;
    return isToWrite;
  }

  /** Whether more requests may be read. */
  get hasRoomForMore(): boolean {
    return this.#isGone || this.#hasRoom();
  }

  /** Calls `run` when more requests may be read. */
  whenRoomForMore(run: () => void): void {
    if (this.hasRoomForMore) run();
    else this.#onRoom.push(run);
  }

  /** Calls `run` when every request has its answer and all answers are written. */
  whenAnswered(run: () => void): void {
    if (this.#isGone || (this.#inFlight <= 0 && !this.#isWriting)) run();
    else this.#onAnswered.push(run);
  }

  /** Calls `run` when nothing waits to be written. */
  whenDrained(run: () => void): void {
    if (this.#isGone || !this.#isWriting) run();
    else this.#onDrained.push(run);
  }

  /** Closes the connection. Nothing more is written. */
  override close(): void {
    super.close();
    if (this.#isGone) return;
    this.#isGone = true;
    this.#countUnread();
    for (const { responses, ended } of this.#longAnswers.splice(0)) {
      responses.return?.();
      ended?.();
    }
    this.#shared.readers?.delete(this);
    this.#subscriptions.close();
    // Not for others to use: the system may still read from the present write.
    for (const writer of [this.#filling, this.#leaving]) if (writer !== undefined) free(writer);
    this.#filling = this.#leaving = undefined;
    for (const waiting of [this.#onRoom, this.#onAnswered, this.#onDrained]) wake(waiting);
  }

  /**
   * Where others leave no room for answers, a client still gets one at a time, beside its long ones and subscriptions:
   * those may have nothing to write for seconds, and only a write lets this connection look for room again.
   */
  #hasRoom(): boolean {
    const { requestsInFlight, longAnswers } = this.#shared.limits;
    return this.#inFlight < requestsInFlight && this.#longAnswers.length < longAnswers &&
      this.owedBytes < MAX_OWED_BYTES &&
      (this.#inFlight <= this.#longAnswers.length + this.#subscriptions.size ||
        this.#shared.unread.hasCapacity);
  }

  #countUnread(): void {
    const bytes = this.#isGone ? 0 : memoryOf(this.#filling) + memoryOf(this.#leaving);
    const more = bytes - this.#unreadBytes;
    this.#unreadBytes = bytes;
    this.#shared.unread.adjust(more);
  }

  /** Writes the answers, and continues with those that come meanwhile. */
  write(): void {
    if (this.#isGone || this.#leaving !== undefined) return;
    if (!this.#fillMore()) return this.#waitForRoom();
    if (this.#isGone) return;
    const leaving = this.#filling;
    this.#filling = undefined;
    if (leaving === undefined || leaving.length === 0) return this.#rest(leaving);
    this.#leaving = leaving;
    this.#countAnswers();
    this.offered();
    this.stream.write(leaving.view());
  }

  /** The client has taken a part of the present write. */
  taken(bytesLeft: number): void {
    if (bytesLeft > 0) return this.tookSome();
    this.tookAll(); // the next write may have to wait for room, and that is not this client's fault
    if (this.#leaving !== undefined) this.#shared.buffers.giveBack(this.#leaving);
    this.#leaving = undefined;
    this.#countUnread();
    this.write();
  }

  /** All answers have been written. */
  #rest(unused: ByteWriter | undefined): void {
    if (unused !== undefined) {
      this.#shared.buffers.giveBack(unused);
      this.#countUnread();
    }
    this.#countAnswers(); // the end of a long one, which has no bytes of its own
    this.#isWriting = false;
    this.tookAll();
    wake(this.#onDrained);
    if (this.#inFlight <= 0) wake(this.#onAnswered);
  }

  /**
   * Makes more news and more of the long answers, in turn, as far as there is room. Returns false if there is nothing
   * to write before there is more room.
   */
  #fillMore(): boolean {
    if (this.#longAnswers.length === 0 && !this.#subscriptions.hasNews) return true;
    const { budget, unread, watch } = this.#shared;
    // Checked only here: of all connections that waited for this room, the first may have taken it.
    if (!budget.hasRoom || !unread.hasCapacity) return this.owedBytes > 0;
    const before = this.owedBytes;
    budget.during(() => watch.during(this.luid, "a piece of a long answer", () => this.#makePieces()));
    budget.spend(this.owedBytes - before);
    this.#countUnread();
    return true;
  }

  #makePieces(): void {
    const buffer = this.#buffer();
    const { budget } = this.#shared;
    this.#filled += this.#subscriptions.fill(buffer, WRITE_BYTES, budget.hasRoomNow);
    for (const { transactionId, responses, ended } of [...this.#longAnswers]) {
      while (buffer.length < WRITE_BYTES) {
        const { done, value } = responses.next();
        if (done === true) {
          this.#longAnswers.shift();
          ended?.();
          this.#shared.readers?.delete(this);
          this.#filled++;
          break;
        }
        appendPacket(buffer, { family: "response", envelope: { transactionId }, message: value });
        if (!("more" in value && value.more)) continue;
        this.#shared.readers?.add(this);
        if (isPause(value)) return budget.spend(PAUSE_BYTES);
        if (!budget.hasRoomNow()) return; // a page of short answers takes time, and fills no buffer
      }
      // Not with nothing to write: only the end of a write brings this connection back here.
      if (buffer.length >= WRITE_BYTES || (buffer.length > 0 && !budget.hasRoomNow())) return;
    }
  }

  #waitForRoom(): void {
    if (this.#isWaitingForRoom) return;
    this.#isWaitingForRoom = true;
    const { budget, unread } = this.#shared;
    const resume = () => {
      this.#isWaitingForRoom = false;
      this.write();
    };
    if (unread.hasCapacity) budget.whenRoom(resume);
    else unread.whenAvailable(() => this.#timers.soon(resume));
  }

  /** Counts the answers of the last write as sent. */
  #countAnswers(): void {
    this.#inFlight -= this.#filled;
    this.#filled = 0;
    if (this.#hasRoom()) wake(this.#onRoom);
  }
}

/**
 * What the log records about an identity. The built-in identities have no principal: a token could have the same name,
 * and an embedded client must keep its session when it follows the leader from its own node to another.
 */
function toPrincipal(identity: Identity): Principal | undefined {
  if (identity === ANYBODY || identity === OWN_PROCESS) return undefined;
  return { name: identity.name, isAdmin: identity.role === "admin" };
}

/** Whether the state machine has looked for long and found nothing. */
function isPause(response: ClientResponse): boolean {
  if (response.type === "QueryResponse") return response.more && response.answers.length === 0;
  return response.type === "DataResponse" && response.more && response.pairs.length === 0;
}

/** The memory that a buffer of answers stands for. */
function memoryOf(writer: ByteWriter | undefined): number {
  return writer === undefined ? 0 : Math.max(writer.capacity, MEMORY_PER_BYTE * writer.length);
}

function wake(waiting: (() => void)[]): void {
  if (waiting.length === 0) return;
  for (const run of waiting.splice(0)) run();
}
