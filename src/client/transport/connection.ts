/**
 * One connection to the client port of a node. Many requests can be under way at once; transaction ids match the
 * answers to them.
 *
 * A request allocates no promise, no timer and no buffer here: at a hundred thousand requests a second, the client
 * would do little else. The requests of one turn share a buffer and a write, and the next ones gather while that write
 * is under way. One timer checks all time limits. Answers are handed over before the next read, which can then reuse
 * their memory.
 *
 * @module
 */
import {
  appendPacket,
  ByteArena,
  ByteWriter,
  type ClientRequest,
  type ClientResponse,
  type Packet,
  PacketReader,
} from "../../../packraft/mod.ts";
import { ClientError, reasonOf } from "../errors.ts";
import type { Attempt } from "../routing/retry_policy.ts";
import type { EventPlatform, EventStream, StreamEvents } from "./event_platform.ts";
import { Greeting, HELLO_ID, type MeantCluster } from "./handshake.ts";
import { hasMore, isPage, type Page } from "./page_queue.ts";
import type { ServerAddress } from "./platform.ts";

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";
const RADIX = DIGITS.length;
const [ZERO, NINE, A] = ["0".charCodeAt(0), "9".charCodeAt(0), "a".charCodeAt(0)];

const FIRST_PLACES = 16;
const MAX_PLACES = 1_024;

/**
 * The size of the first read buffer; a read that fills it doubles it, up to the maximum. Many connections carry only
 * one answer.
 */
const FIRST_READ_BYTES = 4 * 1024;
const MAX_READ_BYTES = 256 * 1024;
const FIRST_WRITE_BYTES = 1024;
const NO_BYTES = new Uint8Array();
/** Values are copied into arenas of this size. They stay small because a caller may keep one value for ever. */
const VALUE_ARENA_BYTES = 8 * 1024;
/** Up to this many answers are copied as values are. Else each would keep a buffer as long as the longest read. */
const FEW_ANSWERS = 8;
/** A connection with this many requests counts as busy. */
const MANY_REQUESTS = 1_000;
/** The client checks time limits when the next one ends, but not more often than this. One can be exceeded by as much. */
const MIN_SWEEP_MS = 20;
/** It checks at least this often, to see whether a node that only sends news has fallen silent. */
const MAX_SWEEP_MS = 1_000;
/** A check that comes this late shows that the program itself stood still. */
const STANDSTILL_MS = 50;
/** After this much silence the client asks a node that only sends news whether it is still there. */
const NEWS_PROBE_MS = 2_000;
/** A node that has nothing new to tell says so every five seconds. */
const NEWS_SILENCE_MS = 12_000;
/** The port for peers closes like this. People easily confuse the two ports. */
const CLOSED_WITHOUT_A_WORD = "closed without a word: is that the port for clients?";

/** How a request on a connection ended: with all pages of a paged answer, else with one response. */
export type Outcome =
  | { readonly kind: "answered"; readonly responses: readonly ClientResponse[] }
  | Exclude<Attempt, { kind: "answered" }>;

/** What later attempts should know of a failure: that the time ran out, or why no connection can succeed. */
type Cause = "silence" | "slowness" | "tooManyConnections" | ClientError;

interface Waiting {
  /** The position in the order of requests on this connection, from 1. */
  readonly number: number;
  /** The number as text. */
  readonly transactionId: string;
  readonly sinceMs: number;
  expiresMs: number;
  /** Neither waiting in line nor a standstill moves `expiresMs` beyond this. */
  readonly deadlineMs: number;
  /** How long the next answer may take, in ms. */
  limitMs: number;
  /** The pages that came before the last one. */
  pages: ClientResponse[] | undefined;
  readonly settle: (outcome: Outcome) => void;
  /** Called with each page but the last, if the caller wants pages as they come. */
  readonly onPage: ((page: Page) => void) | undefined;
}

export class Connection implements StreamEvents {
  readonly #platform: EventPlatform;
  readonly #stallMs: number;
  readonly #greeting: Greeting;
  readonly #waiting = new RequestTable<Waiting>();
  readonly #ids = new TransactionIds();
  readonly #cancelConnecting: () => void;
  readonly #startMs: number;
  readonly #unsent = new ByteWriter(FIRST_WRITE_BYTES);
  readonly #values = new ByteArena(VALUE_ARENA_BYTES);
  readonly #reader = new PacketReader({ families: ["response"] });
  #stream: EventStream | undefined;
  #buffer = NO_BYTES;
  /** The bytes of the present write. */
  #leaving = NO_BYTES;
  #hasHeard = false;
  /** Whether an answer that was handed out uses the memory of the read buffer. */
  #isBufferShared = false;
  /** The number of the last request, and of the last whose bytes the socket may have. */
  #lastNumber = 0;
  #sentUpTo = 0;
  #isWriting = false;
  #isProbing = false;
  #isClosed = false;
  #heardMs: number;
  /** When the last answer or page came, and the first request that got one since the limits were checked. */
  #answeredMs = 0;
  #firstAnswered = Infinity;
  #cancelSweep: (() => void) | undefined;
  /** When the time limits are checked next. */
  #sweepMs = Infinity;
  /** Silence does not count before this time, because the program stood still. Forgotten when the node is heard. */
  #excusedUntilMs = -Infinity;

  /**
   * @param stallMs how long connecting may take, and how long the node may be silent while an answer is due
   * @param cluster the cluster that the client wants. The greeting names it, and the node's answer completes it
   * @param token says who the client is
   */
  constructor(
    address: ServerAddress,
    platform: EventPlatform,
    stallMs: number,
    cluster: MeantCluster,
    token?: string,
  ) {
    this.#platform = platform;
    this.#stallMs = stallMs;
    this.#startMs = platform.now();
    this.#heardMs = this.#startMs;
    this.#greeting = new Greeting(cluster, token);
    // The first request does not wait for the answer to the greeting: a node of another cluster refuses both.
    this.#greeting.appendTo(this.#unsent);
    this.#cancelConnecting = platform.connect(address.host, address.port, {
      opened: (stream) => this.#opened(stream),
      failed: (error) => this.#fail(reasonOf(error), error instanceof ClientError ? error : undefined),
    });
  }

  /** Whether the connection has ended. It takes no more requests then. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Sends a request and waits for its answer, for at most `limitMs` from `nowMs` on; this includes the time to connect.
   * While it waits in line behind earlier ones, it may take up to `leftMs`. Calls `settle` once, with the outcome.
   * Throws a `PackraftError` if the request cannot be encoded. Returns the transaction id.
   */
  ask(
    request: ClientRequest,
    limitMs: number,
    nowMs: number,
    settle: (outcome: Outcome) => void,
    onPage?: (page: Page) => void,
    leftMs = limitMs,
  ): string {
    if (this.#isClosed) {
      settle({ kind: "unreachable", reason: "the connection is closed" });
      return "";
    }
    if (this.#greeting.isOutdated) this.#greeting.appendTo(this.#unsent);
    const number = this.#lastNumber + 1;
    const transactionId = this.#ids.idOf(number);
    appendPacket(this.#unsent, { family: "request", envelope: { transactionId }, message: request });
    this.#lastNumber = number;
    if (number === MANY_REQUESTS) this.#platform.expectMany?.();
    this.#waiting.add({
      number,
      transactionId,
      sinceMs: nowMs,
      expiresMs: nowMs + limitMs,
      deadlineMs: nowMs + leftMs,
      limitMs,
      pages: undefined,
      settle,
      onPage,
    });
    this.#scheduleWrite();
    if (nowMs + limitMs + MIN_SWEEP_MS < this.#sweepMs) this.#scheduleSweep(nowMs + limitMs);
    return transactionId;
  }

  /** Ends the news that the SubscribeRequest with this id asked for. */
  unsubscribe(subscription: string): void {
    const waiting = this.#waiting.get(numberOfId(subscription));
    if (waiting === undefined) return;
    this.#waiting.delete(waiting);
    waiting.settle({ kind: "answered", responses: [NO_MORE_NEWS] });
    this.#endNews(subscription);
  }

  #endNews(subscription: string): void {
    this.ask({ type: "UnsubscribeRequest", subscription }, this.#stallMs, this.#platform.now(), () => {});
  }

  /** Closes the connection. Requests that are under way count as unanswered. */
  close(): void {
    this.#fail("the connection was closed");
  }

  #opened(stream: EventStream): void {
    this.#stream = stream;
    this.#heardMs = this.#platform.now();
    stream.begin(this);
    if (this.#lastNumber > 0) this.#scheduleWrite();
    stream.read(this.#buffer = new Uint8Array(FIRST_READ_BYTES));
  }

  /** Writes at the end of the turn, so that all requests of the turn share the write. */
  #scheduleWrite(): void {
    if (this.#isWriting || this.#stream === undefined) return;
    this.#isWriting = true;
    this.#platform.soon(this.#write);
  }

  readonly #write = (): void => {
    this.#isWriting = this.#unsent.length > 0 && !this.#isClosed;
    if (!this.#isWriting) return;
    this.#sentUpTo = this.#lastNumber;
    this.#stream?.write(this.#leaving = this.#unsent.take());
  };

  taken(bytesLeft: number): void {
    if (bytesLeft > 0) return;
    this.#unsent.giveBack(this.#leaving);
    this.#leaving = NO_BYTES;
    this.#write();
  }

  came(byteCount: number | null): void {
    if (byteCount === null) {
      return this.#fail(this.#hasHeard ? "the node closed the connection" : CLOSED_WITHOUT_A_WORD);
    }
    this.#hasHeard = true;
    this.#excusedUntilMs = -Infinity;
    this.#heardMs = this.#platform.now();
    const { length } = this.#buffer;
    this.#reader.push(this.#buffer.subarray(0, byteCount));
    for (let packet = this.#nextPacket(); packet !== undefined; packet = this.#nextPacket()) {
      this.#handle(packet);
    }
    if (this.#isClosed) return;
    // All whole answers have been handed out, and the reader has copied the rest: the buffer is free.
    const isFilled = byteCount === length && length < MAX_READ_BYTES;
    if (isFilled || this.#isBufferShared) this.#buffer = new Uint8Array(length * (isFilled ? 2 : 1));
    this.#isBufferShared = false;
    this.#stream?.read(this.#buffer);
  }

  ended(reason: unknown): void {
    this.#fail(reasonOf(reason));
  }

  /** Bytes that are no packraft end the connection. */
  #nextPacket(): Packet | undefined {
    if (this.#isClosed || !this.#reader.hasUnread) return undefined;
    try {
      return this.#reader.next();
    } catch (error) {
      return void this.#fail(reasonOf(error));
    }
  }

  #handle({ envelope, message }: Packet): void {
    if (!("transactionId" in envelope)) return; // the reader accepts no such family
    let response = message as ClientResponse;
    const { transactionId } = envelope;
    if (transactionId === "") {
      // The error concerns the whole connection, which the node will close. It does not say which request caused it.
      if (response.type !== "ErrorResponse") return this.#fail("an answer to no request");
      return this.#fail(
        response.message,
        response.reason === "tooManyConnections" ? response.reason : undefined,
      );
    }
    if (transactionId === HELLO_ID) return this.#greeting.handleAnswer(response);
    const number = numberOfId(transactionId);
    if (response.type !== "SubscribeResponse") {
      this.#answeredMs = this.#heardMs;
      if (number < this.#firstAnswered) this.#firstAnswered = number;
    }
    const waiting = this.#waiting.get(number);
    if (waiting?.transactionId !== transactionId) return; // it came too late
    if (this.#greeting.isDueAfter(response)) {
      this.#greeting.appendTo(this.#unsent);
      this.#scheduleWrite();
    }
    if (response.type === "GetResponse") {
      const { type, found, appliedIndex, isAgeKnown, ageMs } = response;
      response = { type, found, value: this.#values.copy(response.value), appliedIndex, isAgeKnown, ageMs };
    } else if (response.type === "SubmitResponse") {
      response = { ...response, result: this.#values.copy(response.result) };
    } else if (response.type === "QueryResponse" && response.answers.length <= FEW_ANSWERS) {
      response = { ...response, answers: response.answers.map((answer) => this.#values.copy(answer)) };
    } else if (response.type === "SubscribeResponse" && response.news.length <= FEW_ANSWERS) {
      response = { ...response, news: response.news.map((piece) => this.#values.copy(piece)) };
    } else if (!WITHOUT_BYTES.has(response.type)) this.#isBufferShared = true;
    if (isPage(response) && hasMore(response)) {
      if (response.type === "SubscribeResponse") waiting.limitMs = NEWS_SILENCE_MS;
      if (waiting.onPage === undefined) (waiting.pages ??= []).push(response);
      else waiting.onPage(response);
      waiting.expiresMs = this.#heardMs + waiting.limitMs;
      return;
    }
    this.#waiting.delete(waiting);
    // Pages before an answer of another kind do not belong to that answer.
    const responses = waiting.pages !== undefined && isPage(response)
      ? [...waiting.pages, response]
      : [response];
    waiting.settle({ kind: "answered", responses });
  }

  get #connectedByMs(): number {
    return this.#stream === undefined
      ? Math.max(this.#startMs + this.#stallMs, this.#excusedUntilMs)
      : Infinity;
  }

  #scheduleSweep(dueMs: number): void {
    const nowMs = this.#platform.now(); // not the time of the turn: the program may have computed for long since
    const leftMs = Math.ceil(Math.min(dueMs, this.#connectedByMs) - nowMs);
    const delayMs = Math.max(MIN_SWEEP_MS, Math.min(leftMs, MAX_SWEEP_MS));
    this.#cancelSweep?.();
    this.#sweepMs = nowMs + delayMs;
    this.#cancelSweep = this.#platform.after(delayMs, this.#onSweepDue);
  }

  readonly #onSweepDue = (): void => {
    const nowMs = this.#platform.now();
    this.#sweep(nowMs);
    this.#sweepMs = Infinity;
    if (this.#waiting.size === 0) return;
    const all = this.#waiting.all();
    const isForNews = all.every(({ limitMs }) => limitMs === NEWS_SILENCE_MS);
    const probeMs = isForNews ? this.#heardMs + NEWS_PROBE_MS : Infinity;
    const isProbeDue = probeMs <= nowMs;
    this.#scheduleSweep(
      all.reduce((dueMs, { expiresMs }) => Math.min(dueMs, expiresMs), isProbeDue ? Infinity : probeMs),
    );
    if (isProbeDue) this.#probe(nowMs);
  };

  /** If the node does not answer this, the connection fails. A new one may work: a router can forget an old one. */
  #probe(nowMs: number): void {
    if (this.#isProbing || this.#stream === undefined) return;
    this.#isProbing = true;
    this.ask({ type: "PingRequest" }, this.#stallMs, nowMs, () => this.#isProbing = false);
  }

  #sweep(nowMs: number): void {
    this.#maybeExcuseSilence(nowMs);
    if (nowMs >= this.#connectedByMs) {
      return this.#fail(`no connection in ${this.#stallMs} ms`, "silence");
    }
    this.#spareThoseInLine();
    // No request can have waited too long for a word before its own time is up.
    if (this.#waiting.every(({ expiresMs }) => expiresMs > nowMs)) return;
    const expired: Waiting[] = [];
    for (const waiting of this.#waiting.all()) {
      // A node that is silent while an answer is due counts as stalled, so the other requests do not wait as long
      // again. But a request with a longer limit may use it.
      const patienceMs = Math.max(this.#stallMs, waiting.limitMs);
      const silentSinceMs = Math.max(this.#heardMs, waiting.sinceMs);
      const stalledMs = Math.max(silentSinceMs + patienceMs, this.#excusedUntilMs);
      if (nowMs >= stalledMs) return this.#fail(`no answer in ${Math.round(patienceMs)} ms`, "silence");
      // A connection opens a moment after its first request. That request waits for this moment too: if it ended alone,
      // the connection would stay, and the next request would wait for the frozen node as long again.
      if (waiting.expiresMs <= nowMs && stalledMs > waiting.expiresMs + MIN_SWEEP_MS) expired.push(waiting);
    }
    withdraw(expired.filter(({ number }) => number > this.#sentUpTo), this.#unsent);
    for (const waiting of expired) this.#waiting.delete(waiting);
    for (const waiting of expired) {
      // A node that has said something else meanwhile is only slow.
      const hasSpoken = this.#hasHeard && this.#heardMs + waiting.limitMs > waiting.expiresMs;
      const reason = `no answer in ${Math.round(waiting.limitMs)} ms`;
      waiting.settle(this.#unansweredOf(waiting, reason, hasSpoken ? "slowness" : "silence"));
      if (waiting.onPage !== undefined) this.#endNews(waiting.transactionId); // the node may yet begin it
      // Requests with little time never wait long enough to show that the connection is dead.
      if (!hasSpoken) this.#probe(nowMs);
    }
  }

  /**
   * A program that stood still has neither sent nor listened, so the node gets that time back. Only once until the node
   * is heard: else a busy program would never leave a frozen node.
   */
  #maybeExcuseSilence(nowMs: number): void {
    const lateMs = nowMs - this.#sweepMs;
    if (lateMs < STANDSTILL_MS || this.#excusedUntilMs !== -Infinity) return;
    const alive = this.#waiting.all().filter(({ deadlineMs }) => deadlineMs > nowMs);
    // The node may be frozen after all. Each request keeps most of its time for another one.
    const leftMs = alive.reduce((least, { deadlineMs }) => Math.min(least, deadlineMs - nowMs), Infinity);
    this.#excusedUntilMs = nowMs + Math.min(lateMs, this.#stallMs, leftMs / 4);
    for (const waiting of alive) extend(waiting, this.#excusedUntilMs);
  }

  /**
   * A request is not late while the answers to earlier ones are still coming. If it were sent again, the node would
   * answer it twice, the line would grow, and soon no request would get its answer in time.
   */
  #spareThoseInLine(): void {
    if (this.#firstAnswered === Infinity) return;
    for (const waiting of this.#waiting.all()) {
      if (waiting.number > this.#firstAnswered) extend(waiting, this.#answeredMs + waiting.limitMs);
    }
    this.#firstAnswered = Infinity;
  }

  #fail(reason: string, cause?: Cause): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#stream === undefined) this.#cancelConnecting();
    this.#cancelSweep?.();
    this.#unsent.reset();
    this.#stream?.close();
    this.#reader.close();
    const waiting = this.#waiting.all();
    this.#waiting.clear();
    for (const one of waiting) one.settle(this.#unansweredOf(one, reason, cause));
  }

  #unansweredOf(waiting: Waiting, reason: string, cause?: Cause): Outcome {
    if (cause === "tooManyConnections") return { kind: "unreachable", reason, atConnectionLimit: true };
    const isSilence = cause === "silence";
    const isLate = isSilence || cause === "slowness";
    if (waiting.number <= this.#sentUpTo) return { kind: "unanswered", reason, isSilence, isLate };
    if (cause instanceof ClientError) return { kind: "hopeless", reason, error: cause };
    return { kind: "unreachable", reason, isSilence };
  }
}

function extend(waiting: Waiting, untilMs: number): void {
  waiting.expiresMs = Math.max(waiting.expiresMs, Math.min(untilMs, waiting.deadlineMs));
}

const NO_MORE_NEWS = { type: "SubscribeResponse", isOver: true, toldUpTo: 0, news: [] } as const;

/** Responses without bytes, which cannot share memory with the read buffer. */
const WITHOUT_BYTES: ReadonlySet<ClientResponse["type"]> = new Set([
  "PutResponse",
  "PutManyResponse",
  "DeleteResponse",
  "RedirectResponse",
  "ErrorResponse",
]);

/**
 * Takes requests out of the bytes that wait for a socket. Their callers are told that nothing was done, so they must not
 * leave when the connection opens after all, or when the present write ends.
 */
function withdraw(requests: readonly { readonly transactionId: string }[], unsent: ByteWriter): void {
  if (requests.length === 0) return;
  const ids = new Set(requests.map(({ transactionId }) => transactionId));
  const reader = new PacketReader({ families: ["request"] });
  reader.push(unsent.take());
  for (let packet = reader.next(); packet?.family === "request"; packet = reader.next()) {
    // Nobody repeats an UnsubscribeRequest, and it is right however late it comes.
    const isKept = !ids.has(packet.envelope.transactionId) || packet.message.type === "UnsubscribeRequest";
    if (isKept) appendPacket(unsent, packet);
  }
}

interface Numbered {
  readonly number: number;
}

/**
 * The requests of a connection that wait for answers, by their numbers. The numbers count up, and answers come in about
 * the same order. So a request has a place in a ring: to find it there takes a tenth of the time of a look-up in a map.
 */
export class RequestTable<Request extends Numbered> {
  #ring: (Request | undefined)[] = new Array(FIRST_PLACES).fill(undefined);
  /** Those that still waited when another request needed their place, such as watches. */
  readonly #late = new Map<number, Request>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a request with a number that is greater than all before. */
  add(request: Request): void {
    let place = request.number % this.#ring.length;
    if (this.#ring[place] !== undefined && this.#ring.length < MAX_PLACES) {
      this.#grow();
      place = request.number % this.#ring.length;
    }
    const earlier = this.#ring[place];
    if (earlier !== undefined) this.#late.set(earlier.number, earlier);
    this.#ring[place] = request;
    this.#size++;
  }

  get(number: number): Request | undefined {
    const request = this.#ring[number % this.#ring.length];
    return request?.number === number ? request : this.#late.get(number);
  }

  delete({ number }: Request): void {
    const place = number % this.#ring.length;
    if (this.#ring[place]?.number === number) this.#ring[place] = undefined;
    else if (!this.#late.delete(number)) return;
    this.#size--;
  }

  clear(): void {
    this.#ring.fill(undefined);
    this.#late.clear();
    this.#size = 0;
  }

  /** Whether this holds for all that wait. */
  every(holds: (request: Request) => boolean): boolean {
    return this.#ring.every((request) => request === undefined || holds(request)) &&
      [...this.#late.values()].every(holds);
  }

  /** All that wait now, the oldest first. */
  all(): Request[] {
    const inRing = this.#ring.filter((request) => request !== undefined);
    return [...this.#late.values(), ...inRing].sort((a, b) => a.number - b.number);
  }

  #grow(): void {
    const requests = this.#ring;
    this.#ring = new Array(4 * requests.length).fill(undefined);
    for (const request of requests) {
      if (request !== undefined) this.#ring[request.number % this.#ring.length] = request;
    }
  }
}

/**
 * The numbers of requests as the text that stands in their envelopes: in base 36. `toString` and `parseInt` give the same,
 * but for this base each leaves the compiled code for a call into the engine.
 *
 * Gives ids to numbers that count up: all digits but the last are mostly those of the one before.
 */
export class TransactionIds {
  #upper = 0;
  #upperDigits = "";

  idOf(number: number): string {
    const upper = Math.floor(number / RADIX);
    if (upper !== this.#upper) {
      this.#upper = upper;
      this.#upperDigits = upper.toString(RADIX);
    }
    return this.#upperDigits + DIGITS.charAt(number % RADIX);
  }
}

/** The number of an id. Of other text it may be any: compare the id of what it leads to. */
export function numberOfId(id: string): number {
  let number = 0;
  for (let i = 0; i < id.length; i++) {
    const unit = id.charCodeAt(i);
    number = number * RADIX + (unit <= NINE ? unit - ZERO : unit - A + 10);
  }
  return number;
}
