/**
 * `job.getOutcomes()`, which reads the outcomes of a job's children and checks that the job can use them.
 *
 * @module
 */
import {
  CALL_OPTIONS,
  type QueueCalls,
  quoteKey,
  RejectedError,
  validateOptions,
} from "../../../calls/mod.ts";
import { runAs } from "../../operation_names.ts";
import { type OutcomeValue, parseOutcome } from "../outcomes.ts";
import type { RpcCalls } from "../rpc_calls.ts";
import type { ChildReader } from "./claimed_job.ts";

/** An outcome that no retry of the job that has read it can repair, so that job fails for good. */
export class UnusableOutcomeError extends RejectedError {}

export function createChildReader({ calls, keys: { database } }: QueueCalls<RpcCalls>): ChildReader {
  return (parentId, keys, options) =>
    runAs("job.getOutcomes", async () => {
      validateOptions(options, CALL_OPTIONS);
      return await calls.readEach(database, keys, options, (key, fields) => {
        const outcome = parseOutcome(database, key, fields);
        checkChild(database, key, outcome, parentId);
        return outcome;
      });
    });
}

/**
 * Throws an {@linkcode UnusableOutcomeError} unless an outcome can be that of a child of the job `parentId`,
 * and has its result. A child is enqueued before its parent, ids ascend, and hand-overs keep `firstId`. So a
 * higher id shows that a later job has taken the key. An outcome without a `queue` recorded no hand-overs,
 * and passes.
 */
function checkChild(database: string, key: Uint8Array, outcome: OutcomeValue, parentId: string): void {
  const { id, firstId = id } = outcome;
  if (outcome.queue !== undefined && firstId > parentId) {
    throw new UnusableOutcomeError(
      `job ${firstId} has taken the key ${quoteKey(database, key)} since job ${parentId} was enqueued; ` +
        "give each run keys of its own, or use client.getOutcomes() if a later job may take the key",
      "keyTaken",
    );
  }
  if (outcome.state !== "completed" || outcome.resultError === undefined) return;
  throw new UnusableOutcomeError(
    `job ${id} has completed, but its result for the key ${
      quoteKey(database, key)
    } is lost: ${outcome.resultError}`,
    "resultLost",
  );
}
