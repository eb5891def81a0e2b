/**
 * Writes that need a job's claim: `atomic().complete(job)` and `{ fence: job }`.
 *
 * @module
 */
import { type Atomic, NO_JOB_RESULT } from "../../../../packraft/mod.ts";
import {
  addClaims,
  ClaimLostError,
  type CommitResult,
  type Completion,
  createClaimLostError,
  describeType,
  encodeJobResult,
  RequestError,
  type StoreCalls,
  type WriteResult,
} from "../../../calls/mod.ts";
import { ClaimedJob } from "./claimed_job.ts";
import type { Delivery } from "./delivery.ts";

/** A job that a transaction completes, or is only fenced by. */
type JobUse = Completion & { readonly completes: boolean };

/**
 * Returns the delivery behind a job that can still be written for. Another client's job is not accepted,
 * because two clusters can issue the same claim.
 *
 * @throws {RequestError} unless `job` is one of this client, in this database
 * @throws {ClaimLostError} if the job was aborted or has ended
 */
export function checkJob(calls: StoreCalls, database: string, job: unknown): Delivery {
  if (!(job instanceof ClaimedJob)) {
    throw new RequestError(`expected the job that listen() passed to a handler, got ${describeType(job)}`);
  }
  const delivery = ClaimedJob.open(job);
  const { queue } = delivery.owner;
  if (queue.calls !== calls) {
    throw new RequestError("the job belongs to another client; write through the client that listens");
  }
  if (queue.keys.database !== database) {
    throw new RequestError(
      `the job is in database "${queue.keys.database}", not "${database}"; listen and write on the same handle`,
    );
  }
  if (delivery.isHeld && !delivery.isCompleted) return delivery;
  const { aborted, reason: abortError } = job.signal;
  if (!aborted) throw createClaimLostError("the job was completed, or its handler has ended");
  throw createClaimLostError(
    "job.signal was aborted",
    abortError instanceof ClaimLostError ? abortError.reason : "",
  );
}

/** Has each job's worker wait for a commit, and learn if it fails. */
export function trackCompletions(
  completions: readonly Completion[],
  committing: Promise<CommitResult>,
): void {
  for (const { job } of completions) {
    if (job instanceof ClaimedJob) ClaimedJob.open(job).addCommit(committing);
  }
}

/**
 * Commits a transaction with `send`, only while the jobs have their claims. If the cluster finds that one has
 * not, aborts that job and throws. As for a lock, an abort meanwhile does not end the retries.
 */
export function writeForJobs(
  calls: StoreCalls,
  atomic: Atomic,
  uses: readonly JobUse[],
  send: (atomic: Atomic) => Promise<WriteResult>,
): Promise<WriteResult> {
  const deliveries = uses.map(({ job }) => checkJob(calls, atomic.database, job));
  const claims = uses.map(({ completes, result }, at) => {
    const { owner, record, version, fenceVersion } = deliveries[at]!;
    const encoded = record.controls?.outcome ? encodeJobResult(result) : NO_JOB_RESULT;
    const claim = completes ? version : fenceVersion;
    return { queue: owner.queue.keys.queue, id: record.id, claim, completes, ...encoded };
  });
  const claimed = addClaims(atomic, claims);
  const completed = deliveries.filter((_, at) => uses[at]!.completes);

  async function write(): Promise<WriteResult> {
    let written: WriteResult;
    let isCommitted = false;
    for (const delivery of completed) delivery.startCompletion();
    try {
      written = await send(claimed);
      isCommitted = written.result.status === "done";
      if (isCommitted) {
        claimed.claims!.forEach(({ error }, at) => deliveries[at]!.resultError ||= error);
      }
    } finally {
      for (const delivery of completed) delivery.endCompletion(isCommitted);
    }
    if (written.result.rejection !== "claimLost") return written;
    const lost = deliveries[written.result.mutation]!;
    const reason = lost.explainLoss();
    // The claim is not lost if it has gone to the job's own completion, whose response may be yet to arrive.
    await new Promise<void>((resolve) => lost.afterCompletions(() => resolve(lost.lose())));
    throw createClaimLostError(undefined, reason);
  }

  const writing = write();
  for (const delivery of deliveries) delivery.addWrite(writing);
  return writing;
}
