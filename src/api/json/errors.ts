/**
 * Error responses. They have the fields of the CLI's JSON errors.
 *
 * @module
 */
import { ClientError } from "../../calls/mod.ts";
import { redactTokens } from "../../config/mod.ts";
import { UsageError } from "../../formats/mod.ts";
import { HttpError, toHttpError } from "../../net/http/mod.ts";
import { jsonReply, type Reply } from "./operation.ts";

/**
 * The HTTP statuses of the error codes that mean that a request may have taken effect. KV Connect reports
 * these codes as 409 instead, because its clients retry every 5xx response.
 */
const UNKNOWN_OUTCOME_STATUSES: Readonly<Record<string, number>> = { outcomeUnknown: 504, internal: 500 };
/**
 * Error messages are truncated to this many characters. They can quote the request, and must stay small
 * because error responses do not wait for memory.
 */
const MAX_MESSAGE_LENGTH = 1_000;

export function errorReply(error: unknown, details: object = {}): Reply {
  const { code, status, message, headers, cause } = toApiError(error);
  // The code alone does not determine the outcome. For example, a queue purge can fail with `forbidden` after
  // it has already deleted some jobs.
  const mayHaveTakenEffect = code in UNKNOWN_OUTCOME_STATUSES ||
    (cause instanceof ClientError && cause.mayHaveTakenEffect);
  const reply = jsonReply({
    error: redactTokens(message.slice(0, MAX_MESSAGE_LENGTH)).replaceAll(/\s+/g, " "),
    code,
    ...cause instanceof ClientError && cause.reason !== "" && { reason: cause.reason },
    outcome: mayHaveTakenEffect ? "unknown" : "not_done",
    ...details,
  }, {
    ...headers,
    ...status === 401 && { "www-authenticate": "Bearer" },
    ...status === 503 && { "retry-after": "1" },
  });
  return { ...reply, status: UNKNOWN_OUTCOME_STATUSES[code] ?? status };
}

export function toApiError(error: unknown): HttpError {
  return error instanceof HttpError ? error : Object.assign(classify(error), { cause: error });
}

function classify(error: unknown): HttpError {
  if (error instanceof UsageError) return new HttpError("badRequest", error.message);
  if (error instanceof ClientError) {
    const { code, reason, message, mayHaveTakenEffect } = error;
    if (reason === "compacted") return new HttpError("compacted", message);
    if (reason === "idReused") {
      return new HttpError(
        "idempotencyKeyReused",
        "this Idempotency-Key was used for a different write; use a new key for each write",
      );
    }
    const isConflict = code === "rejected" || code === "failedPrecondition" || code === "claimLost";
    if (!mayHaveTakenEffect && (isConflict || code === "compacted")) return new HttpError(code, message);
  }
  return toHttpError(error);
}
