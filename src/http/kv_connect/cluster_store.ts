/**
 * The store of a cluster, seen from one of its nodes. That node serves the reads, after it has asked the leader how
 * current they must be. Writes go to the leader; they take effect once, however many attempts they need.
 *
 * While there is no leader, requests wait up to a limit. The error after that says whether a write may have been done.
 *
 * @module
 */
import { type Atomic, MAX_RANGES, type Range, type Read, type StoredPair } from "../../../packraft/mod.ts";
import {
  ClientError,
  type ClientPlatform,
  FailedPreconditionError,
  ForbiddenError,
  RequestError,
  RpcClient,
  type ServerAddress,
  StoreCalls,
  UnauthenticatedError,
} from "../../client/mod.ts";
import { DEFAULT_LIMITS, type Limits } from "../../config/mod.ts";
import { Semaphore } from "../../node/mod.ts";
import { Refusal } from "../http_error.ts";
import { badRequest } from "./rejections.ts";
import { type ConnectStore, NotDoneError, PATIENCE_MS, UnknownOutcomeError } from "./store.ts";

/** After a batch of this many requests, the next one begins at least a millisecond later. */
const MANY = 4;
const SHORTEST_MS = 1;
/** Nobody waits longer than this for the answers of others: their nodes may have no majority. */
const LONGEST_MS = 20;

/**
 * How many entries the node is asked for at once, by short reads and by lists. An entry can have 67 KB. With more, the
 * answers would queue up until this client takes the node for stalled and asks again, and writes would wait behind them.
 * A list may ask for a thousand.
 */
const SHORT_READ_ENTRIES = 500;
const LIST_ENTRIES = 1_000;
/** A read that began later would run out of time. In a long line all would, and the node would work for nobody. */
const MAX_IN_LINE_MS = 15_000;

/** A connection for watches, and the number of watches on it. */
interface WatchConnection {
  readonly calls: StoreCalls;
  count: number;
}

export class ClusterStore implements ConnectStore {
  readonly #node: ServerAddress;
  readonly #platform: ClientPlatform;
  readonly #token: string | undefined;
  readonly #calls: StoreCalls;
  readonly #forWatches: WatchConnection[] = [];
  readonly #watchesPerConnection: number;
  readonly #further: { count: number };
  readonly #maxFurther: number;
  readonly #shortReads = new Semaphore(SHORT_READ_ENTRIES);
  readonly #lists = new Semaphore(LIST_ENTRIES);
  readonly #reads: Gathering;
  readonly #writes: Gathering;
  readonly #joinedReads: JoinedReads;

  /**
   * @param node the node that serves the reads and knows the leader
   * @param token whose store it is, if the cluster wants to know
   * @param limits those of the node
   * @param further counts the connections that carry watches, beyond the first of a store; all stores of a node share it
   */
  constructor(
    node: ServerAddress,
    platform: ClientPlatform,
    token?: string,
    limits: Limits = DEFAULT_LIMITS,
    further = { count: 0 },
  ) {
    // A watch is a request in flight for as long as it lasts. The request that ends one needs room too.
    this.#watchesPerConnection = Math.min(limits.subscriptions, limits.requestsInFlight - 1) || 1;
    this.#further = further;
    // The node never closes a connection with a watch. If watches took all, it would turn away every read and write.
    this.#maxFurther = Math.floor(Math.min(limits.clientConnections, limits.connectionsPerAddress) / 2);
    this.#token = token;
    this.#node = node;
    this.#platform = platform;
    this.#calls = this.#newCalls();
    const after = (delayMs: number, run: () => void) => platform.after(delayMs, run);
    this.#reads = new Gathering(after);
    this.#writes = new Gathering(after);
    this.#joinedReads = new JoinedReads((read) => this.#readQueued(this.#shortReads, read));
  }

  read(read: Read, isAgain = false) {
    if (entriesOf(read) > MAX_RANGES) return this.#readQueued(this.#lists, read, isAgain);
    return this.#reads.run(() => this.#joinedReads.read(read));
  }

  write(atomic: Atomic) {
    return this.#writes.run(() => told(this.#calls.write(atomic)));
  }

  async *watch(
    space: string,
    keys: readonly Uint8Array[],
    signal: AbortSignal,
  ): AsyncGenerator<void, void> {
    const connection = this.#connectionForWatch();
    const isFurther = connection !== this.#forWatches[0];
    if (isFurther && connection.count === 0) this.#countFurther();
    connection.count++;
    try {
      const watch = { space, keys, ranges: [], afterVersion: 0 };
      let isBegun = false;
      for await (const { news } of connection.calls.news(watch, { signal, serverNumber: 0 })) {
        // The first message says that the watch has begun. Later ones without news only say that it is still alive.
        if (isBegun && news.length === 0) continue;
        isBegun = true;
        yield;
      }
    } catch (error) {
      // That is the node's word for too many subscriptions.
      throw error instanceof FailedPreconditionError
        ? new Refusal("overloaded", error.message)
        : failureOf(error);
    } finally {
      connection.count--;
      if (isFurther && connection.count === 0) this.#further.count--;
    }
  }

  close(): void {
    for (const { calls } of [{ calls: this.#calls }, ...this.#forWatches]) calls.close();
  }

  /** The time in line counts. Those in front have less left, so none waits there beyond its own time. */
  async #readQueued(queue: Semaphore, read: Read, isAgain = false) {
    const deadlineMs = this.#platform.now() + PATIENCE_MS;
    const { ranges } = await queue.run(entriesOf(read), () => {
      const timeoutMs = Math.ceil(deadlineMs - this.#platform.now());
      if (timeoutMs >= PATIENCE_MS - MAX_IN_LINE_MS) return told(this.#calls.read(read, { timeoutMs }));
      throw new NotDoneError(`waited ${MAX_IN_LINE_MS / 1_000} s behind other reads; nothing was done`);
    }, isAgain);
    return ranges;
  }

  #connectionForWatch(): WatchConnection {
    const known = this.#forWatches.find(({ count }) => count < this.#watchesPerConnection);
    if (known !== undefined) return known;
    const connection = { calls: this.#newCalls(), count: 0 };
    this.#forWatches.push(connection);
    return connection;
  }

  #countFurther(): void {
    if (this.#further.count >= this.#maxFurther) {
      throw new Refusal(
        "overloaded",
        `watches fill ${this.#maxFurther} more connections of this node, ${this.#watchesPerConnection} on each; ` +
          "watch less, or raise limits.subscriptions and limits.requests_in_flight",
      );
    }
    this.#further.count++;
  }

  #newCalls(): StoreCalls {
    const options = { servers: [this.#node], readFrom: "any", timeoutMs: PATIENCE_MS } as const;
    const more = {
      platform: this.#platform,
      token: this.#token,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
    };
    return new StoreCalls(new RpcClient({ ...options, ...more }), this.#platform);
  }
}

function entriesOf({ ranges }: Read): number {
  return ranges.reduce((sum, { limit }) => sum + limit, 0);
}

async function told<Answer>(call: Promise<Answer>): Promise<Answer> {
  try {
    return await call;
  } catch (error) {
    throw failureOf(error);
  }
}

/** An error of the client, as the gateway knows failures. */
function failureOf(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error;
  if (error instanceof UnauthenticatedError) return new Refusal("unauthenticated", error.message);
  if (error instanceof ForbiddenError) return new Refusal("forbidden", error.message);
  if (error.mayHaveTakenEffect) return new UnknownOutcomeError(error.message);
  return error instanceof RequestError ? badRequest(error.message) : new NotDoneError(error.message);
}

/** Requests that began together. */
interface Batch {
  /** Whether the next batch may begin: this one has an answer, and its shortest time is over. */
  isAnswered: boolean;
  isLongEnough: boolean;
}

/**
 * Lets requests gather while others are under way. The nodes exchange messages, and for a write sync their disks, once
 * for all requests that come together. But the requests of an HTTP connection come one by one.
 */
export class Gathering {
  readonly #after: (delayMs: number, run: () => void) => unknown;
  #waiting: ((batch: Batch) => void)[] = [];
  #last: Batch = { isAnswered: true, isLongEnough: true };
  /** Whether a timer will end the batch that is the last one then. */
  #isTimed = false;

  /** @param after calls a function once after some milliseconds */
  constructor(after: (delayMs: number, run: () => void) => unknown) {
    this.#after = after;
  }

  /** Runs a request: at once if no other is under way, else together with those that come meanwhile. */
  async run<Result>(request: () => Promise<Result>): Promise<Result> {
    const batch = await new Promise<Batch>((begin) => {
      if (this.#waiting.push(begin) === 1) queueMicrotask(() => this.#beginSoon());
    });
    try {
      return await request();
    } finally {
      // One answer is enough: usually the others come with it, and if not, nobody has to wait for a slow one.
      this.#end(batch);
    }
  }

  #beginSoon(): void {
    this.#maybeBegin();
    if (this.#waiting.length === 0 || this.#isTimed) return;
    this.#isTimed = true;
    this.#after(LONGEST_MS, () => {
      this.#isTimed = false;
      this.#end(this.#last);
    });
  }

  #end(batch: Batch): void {
    batch.isAnswered = true;
    if (batch === this.#last) this.#maybeBegin();
  }

  #maybeBegin(): void {
    const { isAnswered, isLongEnough } = this.#last;
    if (!isAnswered || !isLongEnough || this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    const batch = { isAnswered: false, isLongEnough: waiting.length < MANY };
    this.#waiting = [];
    this.#last = batch;
    for (const begin of waiting) begin(batch);
    if (batch.isLongEnough) return;
    this.#after(SHORTEST_MS, () => {
      batch.isLongEnough = true;
      this.#maybeBegin();
    });
  }
}

type Found = readonly { readonly pairs: readonly StoredPair[] }[];

interface Waiting {
  readonly read: Read;
  readonly resolve: (found: Found) => void;
  readonly reject: (error: unknown) => void;
}

/** Joins short reads that begin at the same time: the store gets one question for up to ten of them. */
export class JoinedReads {
  readonly #ask: (read: Read) => Promise<Found>;
  #waiting: Waiting[] = [];

  /** @param ask reads up to {@linkcode MAX_RANGES} ranges of one space */
  constructor(ask: (read: Read) => Promise<Found>) {
    this.#ask = ask;
  }

  read(read: Read): Promise<Found> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ read, resolve, reject }) === 1) queueMicrotask(() => this.#askAll());
    });
  }

  #askAll(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    let group: Waiting[] = [];
    let ranges: Range[] = [];
    let space = "";
    for (const one of waiting) {
      const isFull = ranges.length + one.read.ranges.length > MAX_RANGES;
      if (group.length > 0 && (isFull || space !== one.read.space)) {
        this.#askFor(group, { space, ranges });
        [group, ranges] = [[], []];
      }
      space = one.read.space;
      group.push(one);
      ranges.push(...one.read.ranges);
    }
    this.#askFor(group, { space, ranges });
  }

  #askFor(group: readonly Waiting[], read: Read): void {
    this.#ask(read).then((found) => {
      let at = 0;
      for (const { read, resolve } of group) resolve(found.slice(at, at += read.ranges.length));
    }, (error) => {
      // One of them may not be allowed, and the others must not suffer from that.
      const isForOne = error instanceof Refusal && group.length > 1;
      for (const one of group) {
        if (isForOne) this.#askFor([one], one.read);
        else one.reject(error);
      }
    });
  }
}
