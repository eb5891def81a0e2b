/**
 * Detects two processes with the same node id that keep superseding each other.
 *
 * If each receives only some of the messages, each often appears dead and the other is admitted as a new
 * incarnation. Neither stays active long enough for the check in `rejoin.ts`. But the log records the nonce
 * that started each incarnation, so a process can recognize those it did not request.
 *
 * @module
 */
import type { Member } from "../types.ts";

/**
 * How many incarnations of this node another process must start before it counts as a duplicate. A single one
 * could result from a previous process's delayed request.
 */
const MIN_FOREIGN_INCARNATIONS = 2;
/**
 * After this many election timeouts in which no other process has started an incarnation of this node, the
 * duplicate process is presumed gone.
 */
const EXPIRY_TIMEOUTS = 500;

export class DuplicateIdDetector {
  readonly #ownRounds = new Set<number>();
  readonly #otherRounds = new Set<number>();
  readonly #expiryMs: number;
  #lastMs = -Infinity;

  constructor(electionTimeoutMs: number) {
    this.#expiryMs = EXPIRY_TIMEOUTS * electionTimeoutMs;
  }

  /** Whether another process has recently and repeatedly superseded this one. */
  isDetected(nowMs: number): boolean {
    return this.#otherRounds.size >= MIN_FOREIGN_INCARNATIONS && nowMs - this.#lastMs < this.#expiryMs;
  }

  /** Records the nonce of a rejoin attempt by this process. */
  recordRequest(round: number): void {
    this.#ownRounds.add(round);
  }

  /**
   * Examines this node's member record from a RejoinResponse, and counts its incarnation if another process
   * started it.
   */
  recordMember({ incarnation, admission }: Member, ownIncarnation: number, nowMs: number): void {
    // Count only a newer incarnation that another process started while this one was running. So ignore what
    // this process finds on its first rejoin attempt, which its predecessor may have started. `admission` is
    // the nonce of the attempt that started the incarnation, or 0 if no process has joined as this member
    // yet.
    if (this.#ownRounds.size < 2 || incarnation <= ownIncarnation || admission === 0) return;
    if (this.#ownRounds.has(admission)) return;
    if (nowMs - this.#lastMs >= this.#expiryMs) this.#otherRounds.clear();
    this.#otherRounds.add(admission);
    this.#lastMs = nowMs;
  }
}
