/**
 * Leases with automatic renewal.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import {
  type CallOptions,
  checkInteger,
  formatCause,
  LeaseLostError,
  RejectedError,
  roundUp,
  toRejectedError,
} from "../../calls/mod.ts";
import { MAX_TIMEOUT_MS } from "../options.ts";
import type { BackgroundCall } from "../operation_names.ts";
import { REVOKE_WAIT_MS, type RpcCalls } from "./rpc_calls.ts";
import { SAFE_TTL_FRACTION } from "../transport/platform.ts";
import { pause, waitAtMost } from "./pause.ts";

/** Options for `client.lease()`. */
export interface LeaseOptions extends CallOptions {
  /**
   * The lifetime after the last renewal, and so how long keys and locks outlive a crashed holder. From 100 ms
   * to 24 days. Default: 10,000.
   */
  readonly ttlMs?: number | undefined;
}

const DEFAULT_TTL_MS = 10_000;
const MIN_TTL_MS = 100;
const RENEWALS_PER_TTL = 3;
/**
 * How long `abandon()` waits for the lease to be revoked. It is shorter than `REVOKE_WAIT_MS`, because the
 * caller has already been cancelled or has timed out.
 */
const ABANDON_WAIT_MS = 1_000;

/**
 * A lease that renews itself in the background. Attached keys are deleted when it expires or is revoked.
 *
 * An outage of about one TTL loses a lease for good. To keep a key for as long as a process lives, use the
 * "Service discovery" recipe in `docs/guides/recipes.md`.
 *
 * @example
 * ```ts ignore
 * const lease = await client.lease();
 * await client.put("uploads/7", "in progress", { lease });
 * await lease.revoke();
 * console.log(await client.get("uploads/7")); // undefined
 * ```
 */
export interface Lease extends AsyncDisposable {
  /** The id of the lease in the cluster. */
  readonly id: number;
  /** The lifetime after the last renewal. */
  readonly ttlMs: number;
  /**
   * Aborted when the lease ends. The reason is an `AbortError` after `revoke()`. Otherwise it is a
   * `LeaseLostError`, which comes ahead of the expiry in the cluster. A lost lease is never renewed again.
   */
  readonly signal: AbortSignal;
  /** Whether the lease is still valid. After a process pause, this turns false before `signal` is aborted. */
  readonly isAlive: boolean;
  /**
   * Aborts `signal`, and then revokes the lease and deletes its keys, as the end of an `await using` block
   * does. Never rejects: if the cluster is unreachable, it resolves after 3 s, and the client keeps trying
   * until it is closed.
   */
  revoke(): Promise<void>;
}

/**
 * Whether a lease backs a lock, and the call that requested the lease. Log lines about the lease name that
 * call.
 */
interface LeasePurpose {
  readonly isOfLock: boolean;
  readonly call: BackgroundCall;
}

/** Implements {@linkcode Lease}, and lets locks control when its local deadline applies. */
export class RenewingLease implements Lease {
  readonly id: number;
  readonly ttlMs: number;
  readonly #calls: RpcCalls;
  readonly #isOfLock: boolean;
  readonly #call: BackgroundCall;
  /** Aborted when the lease is lost or revoked. */
  readonly #stopped = new AbortController();
  /** The lease cannot expire before this time. */
  #validUntilMs: number;
  /**
   * Whether the application relies on the lease, which then counts as lost as soon as it may have expired. A
   * lock's waiter does not: its late renewals are tolerated as long as the cluster still has the lease.
   */
  #isStrict: boolean;
  #cancelExpiryTimer: () => void = () => {};
  /** Why the latest renewal failed, if it did. */
  #renewalFailure: string | undefined;
  #revocation: Promise<void> | undefined;

  /** Grants a lease for the application's keys. */
  static grant(calls: RpcCalls, options?: LeaseOptions): Promise<RenewingLease> {
    return RenewingLease.#grant(calls, { isOfLock: false, call: { operation: "lease" } }, options);
  }

  /**
   * Grants the lease for a lock. Until `enforceDeadline()` is called, late renewals do not make the client
   * consider this lease lost, so that a waiter keeps its place in the lock's queue.
   */
  static grantForLock(calls: RpcCalls, call: BackgroundCall, options: LeaseOptions): Promise<RenewingLease> {
    return RenewingLease.#grant(calls, { isOfLock: true, call }, options);
  }

  static async #grant(
    calls: RpcCalls,
    purpose: LeasePurpose,
    options: LeaseOptions = {},
  ): Promise<RenewingLease> {
    const { ttlMs: requestedTtlMs = DEFAULT_TTL_MS, ...callOptions } = options;
    const ttlMs = roundUp(requestedTtlMs);
    checkInteger("ttlMs", ttlMs, MIN_TTL_MS, MAX_TIMEOUT_MS);
    // Count the TTL from before the request is sent. The cluster starts counting before its response arrives,
    // so counting from the response would make this client rely on a lease that has already expired.
    const sinceMs = calls.platform.now();
    const { version, result } = await calls.command("grantLease", { ttlMs }, asUrgent(callOptions));
    if (result.status !== "done") throw toRejectedError(result);
    return new RenewingLease(calls, purpose, version, ttlMs, sinceMs);
  }

  private constructor(calls: RpcCalls, purpose: LeasePurpose, id: number, ttlMs: number, sinceMs: number) {
    this.#calls = calls;
    this.#isOfLock = purpose.isOfLock;
    this.#call = purpose.call;
    this.id = id;
    this.ttlMs = ttlMs;
    this.#validUntilMs = sinceMs + ttlMs * SAFE_TTL_FRACTION;
    this.#isStrict = !this.#isOfLock;
    this.#resetExpiryTimer();
    const removeListener = onAbort(calls.closed, () => this.markLost("the client was closed"));
    this.#stopped.signal.addEventListener("abort", removeListener);
    void this.#renew(sinceMs);
  }

  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /** Whether the lease has been lost, that is, has ended other than by `revoke()` or `abandon()`. */
  get isLost(): boolean {
    return this.signal.reason instanceof LeaseLostError;
  }

  /** Names the revocation in the log. */
  get #revokeCall(): BackgroundCall {
    return { operation: this.#isOfLock ? "release" : "revoke", name: this.#call.name };
  }

  get isAlive(): boolean {
    return !this.#stopped.signal.aborted && this.#calls.platform.now() < this.#validUntilMs;
  }

  /** Aborts `signal` if the lease is overdue. After a process pause, the timer may not have fired yet. */
  checkDeadline(): void {
    if (this.#isStrict && !this.isAlive) this.#expire();
  }

  /**
   * Makes the client consider the lease lost, from now on, as soon as it may have expired. Renews the lease
   * first if `mustRenew` is set, or if less than half the TTL is left. Rejects with a `RejectedError` if that
   * renewal finds the lease gone.
   */
  async enforceDeadline(options: CallOptions, mustRenew = false): Promise<void> {
    if (mustRenew || this.#validUntilMs - this.#calls.platform.now() < this.ttlMs / 2) {
      do await this.#renewOnce(options); while (!this.isAlive);
    }
    this.signal.throwIfAborted();
    this.#isStrict = true;
    this.#resetExpiryTimer();
  }

  revoke(): Promise<void> {
    // If the application has blocked the event loop past the deadline, report the lease as lost, not revoked.
    this.checkDeadline();
    return this.#revoke(REVOKE_WAIT_MS, false);
  }

  /**
   * Registers the lease to be revoked when the client is closed. Otherwise the lease would keep its place in
   * a lock's queue until it expired.
   */
  revokeOnClose(): void {
    this.#calls.leasesToRevokeOnClose.set(this.id, this.#revokeCall);
  }

  /**
   * Revokes the lease of a lock that the application never got. No write relies on this lease, so the
   * revocation may overtake the client's queued writes.
   */
  abandon(): Promise<void> {
    return this.#revoke(ABANDON_WAIT_MS, true);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  #revoke(waitMs: number, urgent: boolean): Promise<void> {
    // Abort the signal before sending the revocation: the holder must be told before another client can take
    // over.
    this.#stop(
      new DOMException(this.#isOfLock ? "the lock was released" : "the lease was revoked", "AbortError"),
    );
    const calls = this.#calls;
    const call = this.#revokeCall;
    return this.#revocation ??= waitAtMost(calls.platform, waitMs, calls.revokeLease(this.id, call, urgent));
  }

  /**
   * Renews the lease every third of its TTL, until it is revoked or lost. Like the lease's validity, each
   * interval is measured from when the previous request was sent. Otherwise a slow response would leave no
   * time to renew.
   */
  async #renew(requestedAtMs: number): Promise<void> {
    const { platform } = this.#calls;
    const { signal } = this.#stopped;
    for (;;) {
      await pause(
        platform,
        Math.max(0, requestedAtMs + this.ttlMs / RENEWALS_PER_TTL - platform.now()),
        signal,
      );
      // Check the deadline first: after a process pause, this loop wakes up before the expiry timer fires.
      this.checkDeadline();
      if (signal.aborted) return;
      requestedAtMs = platform.now();
      const timeoutMs = this.#isStrict ? this.ttlMs * SAFE_TTL_FRACTION : undefined;
      const renewal = this.#renewOnce({ signal, timeoutMs }).catch((error) => {
        // A rejection means that the lease is gone. Other errors may be transient, so keep renewing; if they
        // persist, the expiry timer marks the lease as lost.
        if (error instanceof RejectedError) this.markLost("it expired or was revoked");
        else this.#renewalFailure = formatCause(error);
      });
      // While the application relies on the lease (`#isStrict`), start the next renewal on schedule without
      // waiting for this one. A renewal extends the lease from the time it was sent, so if renewals ran one
      // after another, two that each took over half the TTL would lose the lease.
      if (!this.#isStrict) await renewal;
    }
  }

  async #renewOnce(options: CallOptions): Promise<void> {
    const sinceMs = this.#calls.platform.now();
    const { result } = await this.#calls.command("renewLease", { lease: this.id }, asUrgent(options));
    if (result.status !== "done") throw toRejectedError(result);
    this.#renewalFailure = undefined;
    this.#validUntilMs = Math.max(this.#validUntilMs, sinceMs + this.ttlMs * SAFE_TTL_FRACTION);
    this.#resetExpiryTimer();
  }

  #resetExpiryTimer(): void {
    this.#cancelExpiryTimer();
    if (!this.#isStrict || this.#stopped.signal.aborted) return;
    const remainingMs = this.#validUntilMs - this.#calls.platform.now();
    this.#cancelExpiryTimer = this.#calls.platform.after(Math.max(0, remainingMs), () => this.#expire());
  }

  #expire(): void {
    const cause = this.#renewalFailure === undefined ? "" : ` (${this.#renewalFailure})`;
    this.markLost(`it could not be renewed within its TTL of ${this.ttlMs} ms${cause}`);
  }

  /**
   * Stops renewing the lease, and aborts `signal` with a `LeaseLostError`. Does not revoke the lease, because
   * its holder needs the rest of the TTL to stop its work.
   */
  markLost(reason: string): void {
    if (this.signal.aborted) return;
    this.#calls.leasesToRevokeOnClose.delete(this.id);
    const consequence = this.#isOfLock
      ? "another client may now hold the lock"
      : "it is no longer renewed, so its keys will not last";
    const error = new LeaseLostError(`lease lost: ${reason}; ${consequence}`);
    if (this.#isStrict && !this.#calls.closed.aborted) this.#calls.reportLoss(this.#call, error.message);
    this.#stop(error);
  }

  #stop(reason: Error): void {
    this.#cancelExpiryTimer();
    this.#stopped.abort(reason);
  }
}

/**
 * Adds the `urgent` option, which lets a lease's command overtake the client's queued writes. Queued behind
 * thousands of other writes, a renewal would not be sent before the lease expires.
 */
function asUrgent(options: CallOptions): CallOptions & { readonly urgent: true } {
  return { ...options, urgent: true };
}
