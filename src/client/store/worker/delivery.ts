/**
 * One delivery of a job to a worker, from its claim to its settlement. It is always in one phase:
 *
 * | Phase       | The handler                   | Counts for `concurrency` | The claim                     |
 * | ----------- | ----------------------------- | ------------------------ | ----------------------------- |
 * | `unstarted` | Has yet to start              | Yes                      | Is renewed                    |
 * | `running`   | Runs                          | Yes                      | Is renewed                    |
 * | `finishing` | Has ended, but not its writes | Yes                      | Is renewed                    |
 * | `retained`  | Was aborted, and may run on   | No                       | Is renewed                    |
 * | `lost`      | Was aborted, and may run on   | No                       | Is released after the writes  |
 * | `ended`     | No longer matters             | No                       | Has had its settlement queued |
 *
 * The writes are those that complete the job or are fenced by it. A worker's commands are urgent, so they
 * would overtake these writes and take away the claim that they need. Every settlement therefore waits for
 * them. Once one has completed the job, the delivery sends nothing more and is never aborted.
 *
 * @module
 */
import type { ClaimUpdate, JobResult } from "../../../../packraft/mod.ts";
import {
  ClaimLostError,
  type ClaimLostReason,
  type CommitResult,
  formatCause,
  formatJobId,
  type JobRecord,
  type QueueCalls,
} from "../../../calls/mod.ts";
import {
  type ClientPlatform,
  type Instant,
  readClocks,
  SAFE_TTL_FRACTION,
} from "../../transport/platform.ts";
import type { Job } from "./job.ts";

export type Phase = "unstarted" | "running" | "finishing" | "retained" | "lost" | "ended";

/** The phases that may follow each phase. */
const NEXT_PHASES: Record<Phase, readonly Phase[]> = {
  unstarted: ["running", "lost", "ended"],
  running: ["finishing", "retained", "lost", "ended"],
  finishing: ["retained", "lost", "ended"],
  retained: ["ended"],
  lost: ["ended"],
  ended: ["lost"], // if the cluster rejects the settlement
};

/**
 * Asserts one of the worker's invariants. These stay enabled in production, because a worker that goes on
 * from a wrong state could acknowledge a job that has not succeeded.
 */
export function assertInvariant(holds: boolean, invariant: string): asserts holds {
  if (!holds) throw new Error(`worker invariant violated: ${invariant}`);
}

/** How a delivery ends, as its worker tells the cluster. */
export type Settlement = Pick<ClaimUpdate, "action" | "delayMs"> & {
  readonly error?: string;
  readonly result?: JobResult | undefined;
};

/** The command that has claimed a job. */
export interface NewClaim {
  readonly version: number;
  readonly isSuspect: boolean;
  readonly sentAt: Instant;
}

/** What a delivery needs from its worker. */
export interface DeliveryOwner<T> {
  readonly queue: QueueCalls;
  readonly platform: ClientPlatform;
  readonly ttlMs: number;
  /** Queues an update of the delivery's claim for the next command. */
  queueUpdate(delivery: Delivery<T>, settlement: Settlement): void;
  /** Whether the event loop has been blocked for much of a claim's TTL since `sinceMs`. */
  wasBlocked(sinceMs: number): boolean;
  /** Called when a delivery has entered the phase `retained`, `lost` or `ended`. */
  onChanged(delivery: Delivery<T>): void;
  onLost(delivery: Delivery<T>, error: ClaimLostError): void;
}

export class Delivery<T = unknown> {
  readonly owner: DeliveryOwner<T>;
  readonly isSuspect: boolean;
  readonly receivedMs: number;
  record: JobRecord;
  /** The version of the claim. */
  version: number;
  /** The claim that fences the writes. It stays behind `version` once another delivery has come between. */
  fenceVersion: number;
  /** When the last claim or renewal that the cluster has confirmed was sent. */
  renewedAt: Instant;
  /** Undefined until the handler starts. */
  job: Job<T> | undefined;
  /** Why the attempt failed. */
  error: unknown;
  /** Why the result of the transaction that completed the job was left out, or "". */
  resultError = "";
  #phase: Phase = "unstarted";
  #isCompleted = false;
  /**
   * Whether the claim lapsed while the event loop was blocked, and the handler has until the next renewal.
   */
  #isOverdue = false;
  #retainedSettlement: Settlement | undefined;
  #cancelTimer: (() => void) | undefined;
  /** Why the last transaction that would have completed the job did not. */
  #commitFailure: { readonly reason: string; readonly cause?: unknown } | undefined;
  /** How many transactions that would complete the job are in flight. */
  #completionCount = 0;
  // These are created on demand, because most deliveries need none of them.
  #controller: AbortController | undefined;
  #writes: Set<Promise<unknown>> | undefined;
  #afterCompletions: (() => void)[] | undefined;

  constructor(owner: DeliveryOwner<T>, record: JobRecord, { version, isSuspect, sentAt }: NewClaim) {
    this.owner = owner;
    this.record = record;
    this.version = this.fenceVersion = version;
    this.isSuspect = isSuspect;
    this.renewedAt = sentAt;
    this.receivedMs = owner.platform.now();
  }

  get phase(): Phase {
    return this.#phase;
  }

  /** Whether it counts for the worker's `concurrency`, and its handler can still decide how it ends. */
  get isHeld(): boolean {
    return this.#phase === "unstarted" || this.#phase === "running" || this.#phase === "finishing";
  }

  /** Whether a transaction is known to have completed the job. */
  get isCompleted(): boolean {
    return this.#isCompleted;
  }

  /** Whether the job has no retries left. */
  get isLastAttempt(): boolean {
    return this.record.deliveries.failureCount >= this.record.message.backoffScheduleMs.length;
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  #enter(phase: Phase): void {
    const isAllowed = NEXT_PHASES[this.#phase].includes(phase);
    if (!isAllowed) assertInvariant(false, `a delivery cannot go from ${this.#phase} to ${phase}`);
    this.#phase = phase;
    if (this.isHeld) return;
    this.#cancelTimer?.();
    this.owner.onChanged(this);
  }

  /** Records that the handler starts. */
  start(job: Job<T>): void {
    this.job = job;
    this.#enter("running");
  }

  /** Calls `onTimeout` if the delivery is still held, or still retained, after `ms`. */
  startTimer(ms: number, onTimeout: () => void): void {
    this.#cancelTimer = this.owner.platform.after(ms, onTimeout);
  }

  /** Records that the handler has returned or thrown, and waits for the writes that it has left in flight. */
  finish(): Promise<unknown> {
    if (this.#phase === "running") this.#enter("finishing");
    return this.writesSettled();
  }

  /** Ends a held delivery. Only its first settlement counts, so this returns false in any other phase. */
  settle(settlement?: Settlement): boolean {
    if (!this.isHeld) return false;
    if (settlement !== undefined && !this.#isCompleted) this.owner.queueUpdate(this, settlement);
    this.#enter("ended");
    return true;
  }

  /** Frees the delivery's slot, but keeps its claim, and withholds `settlement` until `settleRetained`. */
  retain(settlement: Settlement): void {
    this.#retainedSettlement = settlement;
    this.#enter("retained");
  }

  /** Ends the delivery if it is retained. */
  settleRetained(): void {
    if (this.#phase !== "retained") return;
    assertInvariant(this.#retainedSettlement !== undefined, "a retained delivery has a settlement");
    this.owner.queueUpdate(this, this.#retainedSettlement);
    this.#enter("ended");
  }

  /** Aborts the job's signal, unless a transaction has completed the job. */
  abort(reason: unknown): void {
    if (!this.#isCompleted) (this.#controller ??= new AbortController()).abort(reason);
  }

  /** Moves the delivery to a new claim on the same job. */
  resume(record: JobRecord, { version, sentAt }: NewClaim): void {
    // The fence moves along only if the new claim directly follows it.
    if (record.deliveries.lateClaim === this.fenceVersion) this.fenceVersion = version;
    this.version = version;
    this.renewedAt = sentAt;
    // Another worker may have attempted the job between the two claims, which leaves fewer retries.
    this.record = record;
  }

  /** Whether a settlement with this action fails the job for good, if the cluster accepts it. */
  isFinalFailure(action: ClaimUpdate["action"]): boolean {
    return action === "failPermanently" || (action === "fail" && this.isLastAttempt);
  }

  /** Handles a renewal that the cluster has rejected, because the claim no longer holds the job. */
  onRenewalRejected(): void {
    // If the job's own completion has taken the claim, nothing is lost. If not, that write will tell.
    if (this.#mayBeCompleted) return;
    // A lost claim holds no group back, so there is no reason to retain it.
    if (this.#phase === "retained") this.settleRetained();
    // After computing for 15 s, a handler may need only 50 ms more to save its result. Aborting it now would
    // discard that success, and the same would happen to every worker after it. So it gets one more period.
    else if (this.#wasBlocked && !this.#isOverdue) this.#isOverdue = true;
    else this.lose();
  }

  /** Handles a settlement that the cluster has rejected, so that the handler's work does not count. */
  onSettlementRejected(): void {
    assertInvariant(this.#phase === "ended", "only a delivery that has ended has sent its settlement");
    if (!this.#mayBeCompleted) this.#reportLoss();
  }

  get #mayBeCompleted(): boolean {
    return this.#isCompleted || this.#completionCount > 0;
  }

  /** Aborts a held delivery whose claim the cluster has found to be lost. */
  lose(): void {
    if (this.isHeld && !this.#isCompleted) this.#reportLoss();
  }

  /**
   * Why the cluster has rejected the claim. A claim cannot lapse within its TTL, so until then, only the end
   * of the job can have taken it.
   */
  explainLoss(): ClaimLostReason {
    const { monotonicMs, wallMs } = readClocks(this.owner.platform);
    const ageMs = Math.max(
      monotonicMs - this.renewedAt.monotonicMs,
      Math.abs(wallMs - this.renewedAt.wallMs),
    );
    const isFresh = ageMs < SAFE_TTL_FRACTION * this.owner.ttlMs && this.fenceVersion === this.version;
    return isFresh ? "jobGone" : "mayHaveLapsed";
  }

  /** Aborts the job now. Releases its claim and reports the loss once its writes have settled. */
  #reportLoss(): void {
    const { owner } = this;
    const [id, reason] = [formatJobId(this.record.id), this.explainLoss()];
    const error = new ClaimLostError(
      reason === "jobGone"
        ? `lost the claim on job ${id}: the job was cancelled, or completed elsewhere`
        : `lost the claim on job ${id}: it may have lapsed after ${owner.ttlMs} ms without a renewal; if ` +
          "handlers block the event loop, raise claimTtlMs",
      reason,
    );
    this.#enter("lost");
    this.abort(error);
    const report = () => {
      // The cluster takes a lapse as a sign that the job crashes its workers, unless the claim is released
      // afterwards. If the event loop was not blocked, an outage caused the lapse, and the job is not to
      // blame. A claim that is newer than the fence has not lapsed at all, and would hold the job back.
      if (!this.#wasBlocked || this.version !== this.fenceVersion) {
        owner.queueUpdate(this, { action: "release" });
      }
      this.#enter("ended");
      owner.onLost(this, error);
    };
    if (this.hasWrites) void this.writesSettled().then(report);
    else report();
  }

  get #wasBlocked(): boolean {
    return this.owner.wasBlocked(this.receivedMs) && this.job !== undefined;
  }

  get hasWrites(): boolean {
    return !!this.#writes?.size;
  }

  /** Resolves when the writes that are in flight now have settled. */
  writesSettled(): Promise<unknown> {
    return Promise.allSettled(this.#writes ?? []);
  }

  /** Adds a write that needs the claim, so that the settlement waits for it. */
  addWrite(write: Promise<unknown>): void {
    const writes = (this.#writes ??= new Set()).add(write);
    const remove = () => writes.delete(write);
    write.then(remove, remove);
  }

  /** Adds a `commit()` that would complete the job. */
  addCommit(committing: Promise<CommitResult>): void {
    this.addWrite(committing.then(
      ({ ok }) => ok || (this.#commitFailure = { reason: "a check failed" }),
      (cause) => this.#commitFailure = { reason: formatCause(cause), cause },
    ));
  }

  /** Throws if the handler has tried to complete the job in a transaction, and no such commit succeeded. */
  checkCommitted(): void {
    if (this.#isCompleted || this.#commitFailure === undefined) return;
    const { reason, ...options } = this.#commitFailure;
    throw new Error(
      `the handler returned, but its commit with complete(job) did not succeed (${reason}); commit again, ` +
        "or commit atomic().complete(job) alone to end the job without its writes",
      options,
    );
  }

  /** Records that a transaction that would complete the job is being sent. */
  startCompletion(): void {
    assertInvariant(this.isHeld, "only a held delivery completes its job");
    this.#completionCount++;
  }

  endCompletion(isCommitted: boolean): void {
    this.#isCompleted ||= isCommitted;
    if (--this.#completionCount > 0) return;
    for (const run of this.#afterCompletions?.splice(0) ?? []) run();
  }

  /** Calls `run` as soon as no completion is in flight, and before the handler can start another. */
  afterCompletions(run: () => void): void {
    if (this.#completionCount > 0) (this.#afterCompletions ??= []).push(run);
    else run();
  }
}
