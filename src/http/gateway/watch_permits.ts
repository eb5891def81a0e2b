/**
 * Counts one token's watches and streams, of any protocol, and ends them when the token is revoked.
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import type { Semaphore, TokenLimit } from "../../node/mod.ts";
import { HttpError } from "../http_error.ts";
import type { HttpRequest } from "../message.ts";
import type { Clock } from "./clock.ts";

/** The charge for a watch, which covers one unsent frame of this size. Larger frames go to the response pool. */
export const WATCH_BYTES = 64 * 1024;

/** Limits shared by the watches of all tokens. */
export interface WatchLimits {
  /** One permit per watch. */
  readonly permits: Semaphore;
  readonly permitsPerToken: TokenLimit;
  readonly idleTimeoutMs: number;
}

export class WatchPermits {
  readonly #identity: Identity;
  readonly #limits: WatchLimits;
  readonly #clock: Clock;
  /** Includes watches that have ended but whose last frame is unsent. */
  readonly #requests = new Map<HttpRequest, () => void>();
  #isClosed = false;

  constructor(identity: Identity, limits: WatchLimits, clock: Clock) {
    this.#identity = identity;
    this.#limits = limits;
    this.#clock = clock;
  }

  /**
   * Counts a watch of any protocol against the limits, until its request closes.
   *
   * @param end called if the node shuts down or the token is revoked
   */
  reserve(request: HttpRequest, end: () => void): void {
    if (this.#isClosed) throw new HttpError("overloaded", "this node is not accepting new watches");
    request.onClose(this.acquirePermit());
    this.track(request, end);
  }

  /** Like {@linkcode reserve}, for a stream that acquires its own permits. */
  track(request: HttpRequest, end: () => void): void {
    if (this.#isClosed) return end();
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
    for (const end of this.#requests.values()) end();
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
}
