/**
 * The results of jobs, and the claims that a transaction needs.
 *
 * @module
 */
import {
  type Atomic,
  type JobClaim,
  type JobResult,
  MAX_COMMAND_BYTES,
  MAX_JOB_RESULT_BYTES,
  MAX_RESULT_ERROR_BYTES,
  NO_JOB_RESULT,
  truncateUtf8,
} from "../../packraft/mod.ts";
import { toSerializable } from "../encodings/mod.ts";
import { formatJobError } from "./job_errors.ts";
import { encodeCommand } from "./store_calls.ts";

const encoder = new TextEncoder();

/**
 * Encodes a job's result as JSON. It never throws, because the job has succeeded anyway: a result that cannot
 * be recorded is replaced by the reason.
 *
 * @param isParsed whether it comes from `JSON.parse`, and so needs no check that it is serializable. It is
 * then an error if parsing would have changed it.
 */
export function encodeJobResult(result: unknown, isParsed = false): JobResult {
  if (isParsed && result instanceof Error) return omitResult(result.message);
  try {
    const text = JSON.stringify(isParsed ? result : toSerializable(result, "json", "result"));
    if (text === undefined) return NO_JOB_RESULT;
    const json = encoder.encode(text);
    if (json.length <= MAX_JOB_RESULT_BYTES) return { json, error: "" };
    return omitResult(
      `a result must be at most ${MAX_JOB_RESULT_BYTES} bytes as JSON, got ${json.length}; store the data and return its key`,
    );
  } catch (error) {
    return omitResult(formatJobError(error).split("\n")[0]!);
  }
}

function omitResult(reason: string): JobResult {
  return { json: NO_JOB_RESULT.json, error: truncateUtf8(reason, MAX_RESULT_ERROR_BYTES) };
}

/** Adds claims to a transaction. Their results are left out if they would make it too large to send. */
export function addClaims(atomic: Atomic, claims: readonly JobClaim[]): Atomic {
  const whole = { ...atomic, claims };
  const hasResult = ({ json }: JobClaim) => json.length > 0;
  if (!claims.some(hasResult) || encodeCommand("atomic", whole).length <= MAX_COMMAND_BYTES) return whole;
  const omitted = omitResult(`the transaction and its results exceed ${MAX_COMMAND_BYTES} bytes`);
  return { ...atomic, claims: claims.map((claim) => hasResult(claim) ? { ...claim, ...omitted } : claim) };
}
