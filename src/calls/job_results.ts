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
import { describeChangedNumber, toSerializable } from "../encodings/mod.ts";
import { summarizeJobError } from "./job_errors.ts";
import { encodeCommand } from "./store_calls.ts";

/** The most of an error that an outcome has. With the longest escapes, it still fits in a result. */
export const MAX_SUMMARY_BYTES = 32_768;
const encoder = new TextEncoder();

/**
 * Encodes a job's result as JSON. It never throws, because the job has succeeded anyway: a result that cannot
 * be recorded, or that a client could not read back, is replaced by the reason.
 */
export function encodeJobResult(result: unknown): JobResult {
  try {
    const text = JSON.stringify(toSerializable(result, "json", "result", MAX_JOB_RESULT_BYTES));
    const problem = text && describeChangedNumber(text);
    return problem ? omitResult(`result: ${problem}; put it in quotes`) : encodeResultText(text);
  } catch (error) {
    return omitResult(summarizeJobError(error).split("\n")[0]!);
  }
}

/**
 * Like {@linkcode encodeJobResult} for the result in a JSON request, which needs none of its checks. The
 * request's parser has put an error in the place of a result with an inexact number.
 */
export function encodeRequestResult(result: unknown): JobResult {
  return result instanceof Error ? omitResult(result.message) : encodeResultText(JSON.stringify(result));
}

/** Encodes what the outcome of a failed job says about its error. */
export function encodeErrorSummary(error: unknown): JobResult {
  return encodeResultText(JSON.stringify(truncateUtf8(summarizeJobError(error), MAX_SUMMARY_BYTES)));
}

function encodeResultText(text: string | undefined): JobResult {
  if (text === undefined) return NO_JOB_RESULT;
  const json = encoder.encode(text);
  if (json.length <= MAX_JOB_RESULT_BYTES) return { json, error: "" };
  return omitResult(
    `a result must be at most ${MAX_JOB_RESULT_BYTES} bytes as JSON, got ${json.length}; store the data and return its key`,
  );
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
