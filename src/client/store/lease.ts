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
  pickCallOptions,
  RejectedError,
  toRejectedError,
} from "../../calls/mod.ts";
import { MAX_TIMEOUT_MS } from "../options.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { pause } from "./pause.ts";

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
 * The client considers a lease lost after this fraction of its TTL, to allow for clock drift and late timers.
 */
const SAFE_TTL_FRACTION = 0.85;

/**
 * A lease that renews itself in the background. Attached keys are deleted when it expires or is revoked.
 *
 * @example
 * ```ts ignore
 * const lease = await client.lease();
 * await client.put("workers/1", "idle", { lease });
 * await lease.revoke();
 * console.log(await client.get("workers/1")); // undefined
 * ```
 */
export interface Lease extends AsyncDisposable {
  /** The id of the lease in the cluster. */
  readonly id: number;
  /** The lifetime after the last renewal. */
  readonly ttlMs: number;
  /** Aborted with a `LeaseLostError` when the lease may be lost, ahead of its expiry in the cluster. */
  readonly signal: AbortSignal;
  /** Whether the lease is still valid. After a process pause, this turns false before `signal` is aborted. */
  readonly isAlive: boolean;
  /**
   * Revokes the lease and deletes its keys, as the end of an `await using` block does. Never rejects: if the cluster
   * is unreachable, the lease expires later.
   */
  revoke(): Promise<void>;
}

/** Implements {@linkcode Lease}, and lets locks control when its local deadline applies. */
export class RenewingLease implements Lease {
  readonly id: number;
  readonly ttlMs: number;
  readonly #calls: RpcCalls;
  readonly #lost = new AbortController();
  /** Aborted when the lease is lost or revoked. */
  readonly #stopped = new AbortController();
  /** The lease cannot expire before this time. */
  #validUntilMs: number;
  /** If false, late renewals are tolerated as long as the cluster still has the lease. */
  #isStrict: boolean;
  #cancelExpiryTimer: () => void = () => {};
  /** Why the latest renewal failed, if it did. */
  #renewalFailure: string | undefined;
  #revocation: Promise<void> | undefined;

  /**
   * @param isStrict abort `signal` as soon as the lease may have expired, rather than once the cluster
   * confirms it
   */
  static async grant(calls: RpcCalls, options: LeaseOptions = {}, isStrict = true): Promise<RenewingLease> {
    const { ttlMs = DEFAULT_TTL_MS } = options;
    checkInteger("ttlMs", ttlMs, MIN_TTL_MS, MAX_TIMEOUT_MS);
    // Measure from before the request, because the cluster starts the TTL before the response arrives.
    const sinceMs = calls.platform.now();
    const { version, result } = await calls.command("grantLease", { ttlMs }, asUrgent(options));
    if (result.status !== "done") throw toRejectedError(result);
    return new RenewingLease(calls, version, ttlMs, sinceMs, isStrict);
  }

  private constructor(calls: RpcCalls, id: number, ttlMs: number, sinceMs: number, isStrict: boolean) {
    this.#calls = calls;
    this.id = id;
    this.ttlMs = ttlMs;
    this.#validUntilMs = sinceMs + ttlMs * SAFE_TTL_FRACTION;
    this.#isStrict = isStrict;
    this.#resetExpiryTimer();
    const removeListener = onAbort(calls.closed, () => this.#markLost("the client was closed"));
    this.#stopped.signal.addEventListener("abort", removeListener);
    void this.#renew(sinceMs);
  }

  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get isAlive(): boolean {
    return !this.#stopped.signal.aborted && this.#calls.platform.now() < this.#validUntilMs;
  }

  /** Aborts `signal` if the lease is overdue. After a process pause, the timer may not have fired yet. */
  checkDeadline(): void {
    if (!this.#stopped.signal.aborted && !this.isAlive) this.#expire();
  }

  /**
   * Starts enforcing the local deadline. Renews first if asked to, or if less time is left than a renewal may take.
   * Rejects with a `RejectedError` if that finds the lease gone.
   */
  async enforceDeadline(signal: AbortSignal, mustRenew = true): Promise<void> {
    if (mustRenew || this.#validUntilMs - this.#calls.platform.now() < this.ttlMs / 2) {
      do await this.#renewOnce({ signal }); while (!this.isAlive);
    }
    this.#isStrict = true;
    this.#resetExpiryTimer();
  }

  revoke(): Promise<void> {
    return this.#revocation ??= this.#revoke();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  async #revoke(): Promise<void> {
    this.#cancelExpiryTimer();
    this.#stopped.abort();
    await this.#calls.revokeLease(this.id);
  }

  /**
   * Like validity, intervals are measured from the request. Otherwise a slow response would leave no time to
   * renew.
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
      if (signal.aborted) return;
      requestedAtMs = platform.now();
      const timeoutMs = this.#isStrict ? this.ttlMs * SAFE_TTL_FRACTION : undefined;
      const renewal = this.#renewOnce({ signal, timeoutMs }).catch((error) => {
        // Other errors may be transient. If they persist, the expiry timer fires.
        if (error instanceof RejectedError) this.#markLost("it expired or was revoked");
        else this.#renewalFailure = formatCause(error);
      });
      // A holder's renewals overlap. Otherwise two slow ones in a row would have to fit into one TTL.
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
    this.#markLost(`it could not be renewed within its TTL of ${this.ttlMs} ms${cause}`);
  }

  #markLost(reason: string): void {
    this.#calls.lockLeases.delete(this.id);
    this.#cancelExpiryTimer();
    this.#stopped.abort();
    this.#lost.abort(
      new LeaseLostError(`lease lost: ${reason}; another client may now hold its locks and keys`),
    );
  }
}

/** Queued behind thousands of other writes, a renewal would not be sent before the lease expires. */
function asUrgent(options: CallOptions): CallOptions & { readonly urgent: true } {
  return { ...pickCallOptions(options), urgent: true };
}
