/**
 * A lease: the pairs that are set with it go when it ends. It renews itself for as long as this program runs and
 * reaches the cluster.
 *
 * @module
 */
import { onAbort } from "../abort_listeners.ts";
import { LeaseLostError, RejectedError } from "../errors.ts";
import { type CallOptions, checkWhole, MAX_TIMEOUT_MS, pickCallOptions } from "../options.ts";
import type { StoreCalls } from "./calls.ts";
import { pause } from "./pause.ts";
import { refusedBy } from "./rejections.ts";

/** How long a lease lasts. */
export interface LeaseOptions extends CallOptions {
  /**
   * How long the lease lasts after its last renewal, in ms. If this program dies, others wait this long for what the
   * lease holds. From 100 ms to 24 days; by default 10,000.
   */
  readonly ttlMs?: number | undefined;
}

const DEFAULT_TTL_MS = 10_000;
const MIN_TTL_MS = 100;
/** How many renewals fit into the time of a lease. */
const RENEWALS = 3;
/**
 * The lease counts as ended here after this part of its time: the clocks of two machines differ, and a timer may be
 * late.
 */
const TRUSTED_PART = 0.85;

/** A lease that this program holds. */
export class Lease implements AsyncDisposable {
  /** The id of the lease in the cluster. */
  readonly id: number;
  /** How long the lease lasts after its last renewal, in ms. */
  readonly ttlMs: number;
  readonly #calls: StoreCalls;
  readonly #lost = new AbortController();
  /** Aborted when the lease is lost or ended. */
  readonly #over = new AbortController();
  /** Until then the lease surely lasts. */
  #trustedUntilMs: number;
  /** Whether somebody relies on the lease. If not, it may be renewed late, as long as the cluster still has it. */
  #isReliedOn: boolean;
  #cancelAlarm: () => void = () => {};
  #ending: Promise<void> | undefined;

  /**
   * Asks for a lease.
   *
   * @param isReliedOn whether the signal is aborted as soon as the lease may have ended; else only when it surely has
   */
  static async grant(calls: StoreCalls, options: LeaseOptions = {}, isReliedOn = true): Promise<Lease> {
    const { ttlMs = DEFAULT_TTL_MS } = options;
    checkWhole("ttlMs", ttlMs, MIN_TTL_MS, MAX_TIMEOUT_MS);
    // Counted from before the request: the time of the lease begins when the cluster has it, which is before the answer
    // is here.
    const sinceMs = calls.platform.now();
    const { version, result } = await calls.command("grantLease", { ttlMs }, asUrgent(options));
    if (result.status !== "done") throw refusedBy(result);
    return new Lease(calls, version, ttlMs, sinceMs, isReliedOn);
  }

  private constructor(calls: StoreCalls, id: number, ttlMs: number, sinceMs: number, isReliedOn: boolean) {
    this.#calls = calls;
    this.id = id;
    this.ttlMs = ttlMs;
    this.#trustedUntilMs = sinceMs + ttlMs * TRUSTED_PART;
    this.#isReliedOn = isReliedOn;
    this.#setAlarm();
    const forget = onAbort(calls.closed, () => this.#lose("the client was closed"));
    this.#over.signal.addEventListener("abort", forget);
    void this.#renew(sinceMs);
  }

  /** Aborted when the lease may have ended by itself, and before anybody else can have what it held. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Whether the lease lasts at this moment. A program that stood still learns it here before its signal is aborted. */
  get isAlive(): boolean {
    return !this.#over.signal.aborted && this.#calls.platform.now() < this.#trustedUntilMs;
  }

  /** Aborts the signal now if it is overdue. A program that stood still gets here before the timer does. */
  maybeLose(): void {
    if (!this.#over.signal.aborted && !this.isAlive) this.#loseByTime();
  }

  /** Says that somebody relies on the lease from now on. Rejects with a `RejectedError` if it has ended. */
  async relyOn(signal: AbortSignal): Promise<void> {
    // At least once: an admin may have revoked the lease, and that command may still be in flight. A read
    // can overtake it, a write cannot.
    do await this.#renewOnce({ signal }); while (!this.isAlive);
    this.#isReliedOn = true;
    this.#setAlarm();
  }

  /**
   * Ends the lease now, and all pairs that were set with it go. If the cluster is unreachable, the lease ends by itself
   * later.
   */
  revoke(): Promise<void> {
    return this.#ending ??= this.#end();
  }

  /** Ends the lease at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  async #end(): Promise<void> {
    this.#cancelAlarm();
    this.#over.abort();
    await this.#calls.revokeLease(this.id);
  }

  /** The pauses count from each request, as the trust does. Else one slow answer would leave no time to renew. */
  async #renew(askedMs: number): Promise<void> {
    const { platform } = this.#calls;
    const { signal } = this.#over;
    for (;;) {
      await pause(platform, Math.max(0, askedMs + this.ttlMs / RENEWALS - platform.now()), signal);
      if (signal.aborted) return;
      askedMs = platform.now();
      const leftMs = Math.max(1, this.#trustedUntilMs - askedMs);
      try {
        await this.#renewOnce({ signal, ...(this.#isReliedOn && { timeoutMs: leftMs }) });
      } catch (error) {
        // Another error may be gone at the next renewal. If not, the alarm ends the lease.
        if (error instanceof RejectedError) this.#lose("the cluster has ended it");
      }
    }
  }

  async #renewOnce(options: CallOptions): Promise<void> {
    const sinceMs = this.#calls.platform.now();
    const { result } = await this.#calls.command("renewLease", { lease: this.id }, asUrgent(options));
    if (result.status !== "done") throw refusedBy(result);
    this.#trustedUntilMs = Math.max(this.#trustedUntilMs, sinceMs + this.ttlMs * TRUSTED_PART);
    this.#setAlarm();
  }

  #setAlarm(): void {
    this.#cancelAlarm();
    if (!this.#isReliedOn || this.#over.signal.aborted) return;
    const leftMs = this.#trustedUntilMs - this.#calls.platform.now();
    this.#cancelAlarm = this.#calls.platform.after(Math.max(0, leftMs), () => this.#loseByTime());
  }

  #loseByTime(): void {
    this.#lose(`it lasts ${this.ttlMs} ms, and the cluster has not renewed it in time`);
  }

  #lose(why: string): void {
    this.#calls.lockLeases.delete(this.id);
    this.#cancelAlarm();
    this.#over.abort();
    this.#lost.abort(new LeaseLostError(`the lease is lost, and what it held may be another's: ${why}`));
  }
}

/** Behind thousands of this program's other writes, the lease would end before its renewal has left. */
function asUrgent(options: CallOptions): CallOptions & { readonly urgent: true } {
  return { ...pickCallOptions(options), urgent: true };
}
