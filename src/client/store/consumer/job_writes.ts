/**
 * The writes in flight that complete a job or are fenced by it. A worker's commands are urgent, so they would
 * overtake these writes, and take away the claim that the writes need. The worker therefore waits for them.
 *
 * @module
 */
import { type CommitResult, formatCause } from "../../../calls/mod.ts";

export class JobWrites {
  /** Whether a transaction is known to have completed the job. */
  isCompleted = false;
  /** Why the result of that transaction was left out, or "". */
  resultError = "";
  /** Why the last transaction that would have completed the job did not, if one did not. */
  #commitFailure: { readonly reason: string; readonly cause?: unknown } | undefined;
  /** Whether the job waits only for these writes. Its handler has then met its time limits. */
  hasHandlerEnded = false;
  readonly #pending = new Set<Promise<unknown>>();
  #completionCount = 0;
  readonly #afterCompletions: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.#pending.size === 0;
  }

  /** Whether a transaction that would complete the job is in flight. */
  get isCompleting(): boolean {
    return this.#completionCount > 0;
  }

  add(write: Promise<unknown>): void {
    const remove = () => this.#pending.delete(write);
    this.#pending.add(write);
    write.then(remove, remove);
  }

  /** Adds a `commit()` that would complete the job. */
  addCommit(committing: Promise<CommitResult>): void {
    this.add(committing.then(
      ({ ok }) => ok || (this.#commitFailure = { reason: "a check failed" }),
      (cause) => this.#commitFailure = { reason: formatCause(cause), cause },
    ));
  }

  /**
   * Throws if the handler has tried to complete the job in a transaction, and no such commit has succeeded.
   */
  checkCommitted(): void {
    if (this.isCompleted || this.#commitFailure === undefined) return;
    const { reason, ...options } = this.#commitFailure;
    throw new Error(
      `the handler returned, but its commit with complete(job) did not succeed (${reason}); commit again, ` +
        "or commit atomic().complete(job) alone to end the job without its writes",
      options,
    );
  }

  /** Resolves when the writes that are in flight now have settled. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.#pending);
  }

  /** Records that the handler has returned or thrown, and waits for the writes that it has left in flight. */
  endHandler(): Promise<unknown> {
    this.hasHandlerEnded = true;
    return this.settled();
  }

  startCompletion(): void {
    this.#completionCount++;
  }

  endCompletion(isCommitted: boolean): void {
    this.isCompleted ||= isCommitted;
    if (--this.#completionCount > 0) return;
    for (const run of this.#afterCompletions.splice(0)) run();
  }

  /** Calls `run` as soon as no completion is in flight, and before the handler can start another. */
  afterCompletions(run: () => void): void {
    if (this.isCompleting) this.#afterCompletions.push(run);
    else run();
  }
}
