/**
 * Fenced writes, as in `client.put(key, value, { fence: lock })`.
 *
 * A holder that was paused may still believe in its lock, and its request may already be on its way. So the
 * write carries the lock's name and fencing token, and the cluster checks them when it applies the write.
 *
 * @module
 */
import type { Fence } from "../../../packraft/mod.ts";
import {
  describeType,
  isFenced,
  type RejectedError,
  RequestError,
  toRejectedError,
  type WriteOptions,
} from "../../calls/mod.ts";

/** One acquisition of a lock. */
export interface Grant {
  /** Identifies this acquisition to the cluster. */
  readonly fence: Fence;
  /**
   * The lease that backs the lock. It is a `RenewingLease`, a class that cannot be imported here without a
   * cycle.
   */
  readonly lease: {
    readonly signal: AbortSignal;
    readonly isAlive: boolean;
    readonly isLost: boolean;
    checkDeadline(): void;
    markLost(reason: string): void;
  };
}

/** The locks that can fence the writes of one client. */
export class Fences {
  /**
   * The grant of each `Lock` that this client has acquired. Another client's lock is not accepted as a fence,
   * because two clusters can issue the same fencing token.
   */
  readonly #grants = new WeakMap<object, Grant>();

  add(lock: object, grant: Grant): void {
    this.#grants.set(lock, grant);
  }

  /**
   * Returns the grant of the lock in `options.fence`, or undefined if there is no such option.
   *
   * @throws {RequestError} if the option is not a lock of this client
   * @throws {RejectedError} if the client already knows that the lock is not held
   */
  check(options: WriteOptions | undefined): Grant | undefined {
    if (!isFenced(options)) return undefined;
    const grant = options.fence && this.#grants.get(options.fence);
    if (!grant) {
      throw new RequestError(
        `option "fence" must be a Lock that this client has acquired, or a handler's Job, got ${
          describeFence(options.fence)
        }`,
        "invalidOption",
      );
    }
    grant.lease.checkDeadline();
    if (!grant.lease.isAlive) throw lockNotHeld(grant);
    return grant;
  }
}

/**
 * Creates the error for a fenced write whose lock is not held. If the lock was lost, the error's `cause` is
 * the lock's abort reason, so that `elect()` recognizes the loss of its own lock.
 */
export function lockNotHeld({ lease }: Grant): RejectedError {
  const error = toRejectedError({ rejection: "lockNotHeld", mutation: 0 });
  if (lease.isLost) error.cause = lease.signal.reason;
  return error;
}

function describeFence(fence: WriteOptions["fence"]): string {
  if (fence === undefined) return "undefined; check the result of tryLock() first";
  if (typeof (fence as { release?: unknown })?.release !== "function") return describeType(fence);
  return "a lock of another client; acquire it through the client that writes";
}
