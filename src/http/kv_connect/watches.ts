/**
 * `watch`: a streaming response that sends the state of a set of keys whenever it changes.
 *
 * Each frame is a consistent view of all the keys and is built only after the previous one was consumed. A
 * slow client therefore skips only values that were already overwritten.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import type { Identity } from "../../auth/mod.ts";
import type { Semaphore, TokenLimit } from "../../node/mod.ts";
import { type FrameBudget, SMALL_FRAME_BYTES, type WatchBudget } from "../limits/frame_budget.ts";
import { PendingResponse, type PendingResponses } from "../limits/pending_responses.ts";
import type { Writers } from "../limits/writers.ts";
import type { ConnectionHandle, Exchange } from "../exchange.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "./clock.ts";
import { checkWatch } from "./limits.ts";
import { decodeWatch } from "./messages.ts";
import { badRequest } from "./rejections.ts";
import { PING, SharedWatch } from "./shared_watch.ts";
import { type ConnectStore, NotDoneError } from "./store.ts";

/** Writing this many maximum-size frames takes a few milliseconds. */
const FRAMES_PER_BURST = 16;

/** Keepalive interval. */
const PING_MS = 5_000;
/**
 * Deno's client uses one connection, which Deno's server limits to 200 concurrent streams. If all were
 * watches, every other call would hang silently. Proxies are exempt because they open more connections.
 */
const MAX_WATCHES_PER_CONNECTION = 190;
/** Deno may deliver a new request before it reports the client's earlier cancellations. */
const CANCEL_GRACE_MS = 250;
const NO_FRAME = new Uint8Array();
/** How often a node with watches verifies that it can still reach a quorum. */
const QUORUM_CHECK_MS = 5_000;

/** Limits shared by the watches of all tokens. */
export interface WatchLimits {
  readonly responses: PendingResponses;
  readonly frames: FrameBudget;
  /** One permit per watch. */
  readonly permits: Semaphore;
  readonly permitsPerToken: TokenLimit;
  readonly writers: Writers;
}

/** A watch response that has not been fully sent. */
interface UnsentWatch {
  readonly connection: ConnectionHandle;
  readonly onClose: (() => void) | undefined;
  cancelClosing?: () => void;
}

/** All watches of one token on this node. */
export class Watches {
  readonly #identity: Identity;
  readonly #store: ConnectStore;
  readonly #limits: WatchLimits;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedWatch>();
  readonly #bodies = new Set<WatchBody>();
  readonly #unsent = new Set<UnsentWatch>();
  readonly #countsByConnection = new WeakMap<ConnectionHandle, number>();
  readonly #throttle: FrameThrottle;
  #cancelCheck: (() => void) | undefined;
  #isClosed = false;

  constructor(identity: Identity, store: ConnectStore, limits: WatchLimits, clock: Clock) {
    this.#identity = identity;
    this.#store = store;
    this.#limits = limits;
    this.#clock = clock;
    this.#throttle = new FrameThrottle(clock);
  }

  /** Starts a watch and returns its response body, whose first frame is the current state. */
  async open(
    database: string,
    request: Uint8Array,
    { connection, whenSent }: Pick<Exchange, "connection" | "whenSent">,
    isFromProxy: boolean,
  ): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
    // Copy the keys: a view would retain the request, which may be padded to 2 MB, for the watch's lifetime.
    const keys = checkWatch(decodeWatch(request)).keys.map(({ key }) => key.slice());
    const isFull = () =>
      !isFromProxy && (this.#countsByConnection.get(connection) ?? 0) >= MAX_WATCHES_PER_CONNECTION;
    if (isFull()) await new Promise<void>((resolve) => this.#clock.after(CANCEL_GRACE_MS, resolve));
    if (isFull()) {
      throw badRequest(
        `Too many watches on one connection (max ${MAX_WATCHES_PER_CONNECTION}); open another Kv for more`,
      );
    }
    const release = this.reserve(connection);
    this.#count(connection, 1);
    const shared = this.#getSharedWatch(database, keys);
    const body = new WatchBody(shared, {
      throttle: this.#throttle,
      clock: this.#clock,
      limits: this.#limits,
      connection,
      onClose: () => {
        if (this.#bodies.delete(body)) this.#count(connection, -1);
      },
    });
    this.#bodies.add(body);
    this.#cancelCheck ??= this.#clock.after(QUORUM_CHECK_MS, () => void this.#check());
    try {
      await shared.ready;
    } catch (error) {
      // If this node closed the watch meanwhile, replace the abort error with one that clients retry.
      const wasClosed = shared.isClosed;
      body.end();
      release();
      throw wasClosed ? new NotDoneError("this node is temporarily unable to start a watch") : error;
    }
    void whenSent().then(() => {
      // Deno neither reads nor cancels the body if the connection is already closed.
      body.cancel();
      // Release only now: Deno buffers a finished watch's response until the client has read it.
      release();
    });
    return body.stream;
  }

  /**
   * Counts a watch of any protocol against the limits, until the returned function is called.
   *
   * @param onClose called if the node shuts down or the token is revoked
   */
  reserve(connection: ConnectionHandle, onClose?: () => void): () => void {
    if (this.#isClosed) throw new HttpError("overloaded", "this node is not accepting new watches");
    const releasePermit = this.#acquirePermit();
    const unsent: UnsentWatch = { connection, onClose };
    this.#unsent.add(unsent);
    return () => {
      this.#unsent.delete(unsent);
      unsent.cancelClosing?.();
      releasePermit();
    };
  }

  #acquirePermit(): () => void {
    const { permits, permitsPerToken } = this.#limits;
    const { name, role } = this.#identity;
    const releaseForToken = permitsPerToken.tryAcquire(1, { name, isAdmin: role === "admin" });
    if (releaseForToken === undefined) {
      throw new HttpError(
        "overloaded",
        `too many watches for token ${name} on this node (max ${permitsPerToken.limit}); ` +
          "use another node, or raise limits.token_percent or limits.memory_bytes",
      );
    }
    const releasePermit = permits.tryAcquire(1, this);
    if (releasePermit === undefined) {
      releaseForToken();
      throw new HttpError(
        "overloaded",
        `too many watches on this node (max ${permits.capacity}); use another node, or raise limits.memory_bytes`,
      );
    }
    return () => {
      releasePermit();
      releaseForToken();
    };
  }

  /** Closes all watches and rejects new ones. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
    for (const { onClose } of this.#unsent) onClose?.();
    this.#endAll();
  }

  /**
   * Closes all watches because their token was revoked. A client that never drains them would hold its
   * permits forever, and Deno frees the responses only when the connection closes.
   */
  revoke(): void {
    this.close();
    for (const unsent of this.#unsent) {
      unsent.cancelClosing = this.#limits.writers.closeLater(
        unsent.connection,
        (timeoutSeconds) => `watch still unread ${timeoutSeconds} s after its token was revoked`,
      );
    }
  }

  /**
   * A partitioned node receives no events, and KV Connect clients have no idle timeout. Close their watches
   * so that they can reconnect to another node.
   */
  async #check(): Promise<void> {
    try {
      await this.#store.read({ database: DEFAULT_DATABASE, ranges: [] });
    } catch {
      this.#endAll();
    }
    const isDue = this.#bodies.size > 0 && !this.#isClosed;
    this.#cancelCheck = isDue ? this.#clock.after(QUORUM_CHECK_MS, () => void this.#check()) : undefined;
  }

  #count(connection: ConnectionHandle, delta: number): void {
    this.#countsByConnection.set(connection, (this.#countsByConnection.get(connection) ?? 0) + delta);
  }

  #endAll(): void {
    for (const body of [...this.#bodies]) body.end();
  }

  #getSharedWatch(database: string, keys: readonly Uint8Array[]): SharedWatch {
    const name = [database, ...keys.map((key) => key.toHex())].join(" ");
    const existing = this.#shared.get(name);
    if (existing !== undefined) return existing;
    const shared = new SharedWatch(this.#store, database, keys, () => this.#shared.delete(name));
    this.#shared.set(name, shared);
    return shared;
  }
}

interface WatchBodyOptions {
  readonly throttle: FrameThrottle;
  readonly clock: Clock;
  readonly limits: WatchLimits;
  readonly connection: ConnectionHandle;
  readonly onClose: () => void;
}

/** The response body of one client. */
class WatchBody {
  readonly stream: ReadableStream<Uint8Array<ArrayBuffer>>;
  readonly #shared: SharedWatch;
  readonly #options: WatchBodyOptions;
  readonly #unsubscribe: () => void;
  readonly #budget: WatchBudget;
  /** The versions in the last frame. */
  #versions: string | undefined;
  /** The shared watch's change count as of the last frame. */
  #changeCount = -1;
  /**
   * A large frame being sent in chunks. It is completed even after `end()`, since a partial frame is an
   * error.
   */
  #sending: PendingResponse | undefined;
  #isEnded = false;
  #isCancelled = false;
  #wake: (() => void) | undefined;

  constructor(shared: SharedWatch, options: WatchBodyOptions) {
    this.#shared = shared;
    this.#options = options;
    this.#unsubscribe = shared.subscribe(() => this.#wake?.());
    this.#budget = options.limits.frames.register(options.connection, () => this.#wake?.());
    this.stream = new ReadableStream({
      pull: async (controller) => {
        const chunk = await this.#nextChunk();
        if (this.#isCancelled) return this.#sending?.release();
        this.#budget.commit(chunk?.length ?? 0);
        if (chunk === undefined) controller.close();
        else controller.enqueue(chunk);
      },
      cancel: () => this.cancel(),
    }, { highWaterMark: 0 });
  }

  /** Called when the reader has disconnected. */
  cancel(): void {
    this.#isCancelled = true;
    this.#sending?.release();
    this.#budget.close();
    this.end();
  }

  /** Ends the body cleanly so that clients reopen the watch. Some treat an aborted body as an error. */
  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#unsubscribe();
    this.#options.onClose();
    this.#wake?.();
  }

  /** Waits for a small frame or the next chunk of a large one. Resolves to undefined at end of stream. */
  async #nextChunk(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const chunk = this.#sending?.nextChunk();
    if (chunk !== undefined) return chunk;
    this.#sending?.release();
    this.#sending = undefined;
    const frame = await this.#nextFrame();
    if (!(frame instanceof PendingResponse)) return frame;
    this.#sending = frame;
    return frame.nextChunk();
  }

  async #nextFrame(): Promise<Uint8Array<ArrayBuffer> | PendingResponse | undefined> {
    try {
      while (!this.#isEnded && !this.#shared.isClosed) {
        if (this.#changeCount !== this.#shared.changeCount && this.#budget.tryReserve()) {
          const frame = await this.#buildFrame();
          if (frame !== undefined) return frame;
          this.#budget.commit(0);
        } else if (!await this.#isWokenWithin(PING_MS)) return PING;
      }
    } catch {
      // The store is unavailable or the pool is full. The client reopens the watch and receives the error
      // then.
    }
    this.end();
    return undefined;
  }

  /** Resolves to undefined if the client already has this state. */
  async #buildFrame(): Promise<Uint8Array<ArrayBuffer> | PendingResponse | undefined> {
    const { limits: { responses }, connection, throttle } = this.#options;
    const before = this.#versions;
    const frame = await responses.build(connection, SMALL_FRAME_BYTES, async () => {
      await throttle.acquire();
      this.#changeCount = this.#shared.changeCount;
      const { versions, frame } = await this.#shared.state();
      this.#versions = versions;
      return versions === before ? NO_FRAME : frame;
    });
    return frame === NO_FRAME ? undefined : frame;
  }

  async #isWokenWithin(limitMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#wake = () => resolve(true);
    const cancel = this.#options.clock.after(limitMs, () => resolve(false));
    try {
      return await promise;
    } finally {
      this.#wake = undefined;
      cancel();
    }
  }
}

/**
 * Yields to the event loop between bursts of frames. A change with ten thousand watchers needs as many
 * frames, which would otherwise block the node long enough for its peers to consider it dead.
 */
class FrameThrottle {
  readonly #clock: Clock;
  #remaining = FRAMES_PER_BURST;
  #nextBurst: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the next frame may be written. */
  async acquire(): Promise<void> {
    while (this.#remaining === 0) await (this.#nextBurst ??= this.#refill());
    this.#remaining--;
  }

  async #refill(): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.after(0, resolve));
    this.#remaining = FRAMES_PER_BURST;
    this.#nextBurst = undefined;
  }
}
