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
import type { PendingResponses } from "../limits/pending_responses.ts";
import type { ConnectionHandle, HttpRequest } from "../message.ts";
import { MAX_STREAMS } from "../transport/http2.ts";
import { isFromProxy } from "../authenticator.ts";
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
 * Deno's client uses one connection, which has a limited number of concurrent streams. If all were
 * watches, every other call would hang silently. Proxies are exempt because they open more connections.
 */
const MAX_WATCHES_PER_CONNECTION = MAX_STREAMS - 48;
/** The charge for a watch, which covers one unsent frame of this size. Larger frames go to the response pool. */
export const WATCH_BYTES = 64 * 1024;
const NO_FRAME = new Uint8Array();
/** How often a node with watches verifies that it can still reach a quorum. */
const QUORUM_CHECK_MS = 5_000;

/** Limits shared by the watches of all tokens. */
export interface WatchLimits {
  readonly responses: PendingResponses;
  /** One permit per watch. */
  readonly permits: Semaphore;
  readonly permitsPerToken: TokenLimit;
  readonly idleTimeoutMs: number;
}

/** All watches of one token on this node. */
export class Watches {
  readonly #identity: Identity;
  readonly #store: ConnectStore;
  readonly #limits: WatchLimits;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedWatch>();
  readonly #bodies = new Set<WatchBody>();
  /** Includes watches that have ended but whose last frame is unsent. */
  readonly #requests = new Map<HttpRequest, (() => void) | undefined>();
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
    message: Uint8Array,
    request: HttpRequest,
  ): Promise<AsyncIterable<Uint8Array>> {
    const { connection, headers } = request;
    // Copy the keys: a view would retain the request, which may be padded to 2 MB, for the watch's lifetime.
    const keys = checkWatch(decodeWatch(message)).keys.map(({ key }) => key.slice());
    if (
      !isFromProxy(headers) && (this.#countsByConnection.get(connection) ?? 0) >= MAX_WATCHES_PER_CONNECTION
    ) {
      throw badRequest(
        `Too many watches on one connection (max ${MAX_WATCHES_PER_CONNECTION}); open another Kv for more`,
      );
    }
    this.reserve(request);
    this.#count(connection, 1);
    const shared = this.#getSharedWatch(database, keys);
    const body = new WatchBody(shared, {
      throttle: this.#throttle,
      clock: this.#clock,
      onClose: () => {
        if (this.#bodies.delete(body)) this.#count(connection, -1);
      },
    });
    this.#bodies.add(body);
    request.onClose(() => body.end());
    this.#cancelCheck ??= this.#clock.after(QUORUM_CHECK_MS, () => void this.#check());
    try {
      await shared.ready;
    } catch (error) {
      // If this node closed the watch meanwhile, replace the abort error with one that clients retry.
      const wasClosed = shared.isClosed;
      body.end();
      throw wasClosed ? new NotDoneError("this node is temporarily unable to start a watch") : error;
    }
    return this.#limits.responses.stream(request, WATCH_BYTES, (isRetry) => body.nextFrame(isRetry));
  }

  /**
   * Counts a watch of any protocol against the limits, until its request closes.
   *
   * @param end called if the node shuts down or the token is revoked
   */
  reserve(request: HttpRequest, end?: () => void): void {
    if (this.#isClosed) throw new HttpError("overloaded", "this node is not accepting new watches");
    request.onClose(this.acquirePermit());
    this.track(request, end);
  }

  /** Like {@linkcode reserve}, for a stream that acquires its own permits. */
  track(request: HttpRequest, end?: () => void): void {
    if (this.#isClosed) return end?.();
    this.#requests.set(request, end);
    request.onClose(() => this.#requests.delete(request));
  }

  /** Charges `WATCH_BYTES` and returns a function that releases them. Throws an `HttpError` at a limit. */
  acquirePermit(): () => void {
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
    for (const end of this.#requests.values()) end?.();
    this.#endAll();
  }

  /**
   * Closes all watches because their token was revoked. A client that never drains them would hold its
   * permits forever.
   */
  revoke(): void {
    this.close();
    const { idleTimeoutMs } = this.#limits;
    const reason = `watch still unread ${
      idleTimeoutMs / 1_000
    } s after its token was revoked (limits.idle_timeout_ms)`;
    for (const request of this.#requests.keys()) {
      request.onClose(this.#clock.after(idleTimeoutMs, () => request.abort(reason)));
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
  readonly onClose: () => void;
}

/** The response body of one client. */
class WatchBody {
  readonly #shared: SharedWatch;
  readonly #options: WatchBodyOptions;
  readonly #unsubscribe: () => void;
  /** The versions in the last frame. */
  #versions: string | undefined;
  /** The shared watch's change count as of the last frame. */
  #changeCount = -1;
  #isEnded = false;
  #wake: (() => void) | undefined;

  constructor(shared: SharedWatch, options: WatchBodyOptions) {
    this.#shared = shared;
    this.#options = options;
    this.#unsubscribe = shared.subscribe(() => this.#wake?.());
  }

  /** Ends the body cleanly so that clients reopen the watch. Some treat an aborted body as an error. */
  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#unsubscribe();
    this.#options.onClose();
    this.#wake?.();
  }

  /**
   * Resolves to no bytes at the end. If it rejects, the client reopens the watch and receives the error then.
   *
   * @param isRetry whether the previous frame was discarded for lack of memory
   */
  async nextFrame(isRetry: boolean): Promise<Uint8Array<ArrayBuffer>> {
    if (isRetry) [this.#versions, this.#changeCount] = [undefined, -1];
    while (!this.#isEnded && !this.#shared.isClosed) {
      if (this.#changeCount !== this.#shared.changeCount) {
        const frame = await this.#buildFrame();
        if (frame !== undefined) return frame;
      } else if (!await this.#isWokenWithin(PING_MS)) return PING;
    }
    return NO_FRAME;
  }

  /** Resolves to undefined if the client already has this state. */
  async #buildFrame(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    await this.#options.throttle.acquire();
    const before = this.#versions;
    this.#changeCount = this.#shared.changeCount;
    const { versions, frame } = await this.#shared.state();
    this.#versions = versions;
    return versions === before ? undefined : frame;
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
