/**
 * The error response to a client request.
 *
 * @module
 */
import { truncateUtf8 } from "../bytes/truncate.ts";
import { MAX_ERROR_REASON_BYTES, MAX_ERROR_TEXT_BYTES } from "../limits.ts";
import { printable } from "../printable.ts";
import { oneOf, record, type RecordSchema, type Schema, text, varint } from "../schema.ts";

/** The request failed. `outcome` indicates whether it may still have taken effect. */
export type ErrorResponse = {
  readonly type: "ErrorResponse";
  readonly code:
    /** This node knows of no leader. Retry later or on another node. */
    | "noLeader"
    /** The node lost leadership while the write was in flight. */
    | "leadershipLost"
    /** Too many requests are pending. Retry after `retryAfterMs`. */
    | "busy"
    /** The request is invalid. The message includes the field, the value and the limit. */
    | "badRequest"
    /**
     * The write cannot be deduplicated, because the cached result for its sequence number, or the client's
     * whole session, has been evicted.
     */
    | "staleSequence"
    /** The node is shutting down. */
    | "shuttingDown"
    /** Writes are blocked by a full disk, or by the cause in `reason`. Reads still work. */
    | "noSpace"
    /** The cluster's current state does not allow the request. An immediate retry won't help. */
    | "failedPrecondition"
    /** The request is addressed to a different cluster. */
    | "clusterMismatch"
    /** Authentication is required, and the token is missing or invalid. */
    | "unauthenticated"
    /** The client lacks permission for this operation or these keys. */
    | "forbidden"
    /** The write would grow the store beyond its storage quota. */
    | "quotaExceeded"
    /** The write that this ordered write must follow has not been applied. Resend both, in order. */
    | "outOfOrder";
  /**
   * `notDone`: the request had no effect and never will. `unknown`: it may have taken effect, or still may.
   */
  readonly outcome: "notDone" | "unknown";
  readonly retryAfterMs: number;
  readonly message: string;
  /** A machine-readable subcode such as "alreadyMember", or "" if there is none. */
  readonly reason: string;
};

/** The fields of an {@linkcode ErrorResponse}. */
export const ERROR_FIELDS: {
  readonly [Name in Exclude<keyof ErrorResponse, "type">]: Schema<ErrorResponse[Name]>;
} = {
  code: oneOf(
    "noLeader",
    "leadershipLost",
    "busy",
    "badRequest",
    "staleSequence",
    "shuttingDown",
    "noSpace",
    "failedPrecondition",
    "clusterMismatch",
    "unauthenticated",
    "forbidden",
    "quotaExceeded",
    "outOfOrder",
  ),
  outcome: oneOf("notDone", "unknown"),
  retryAfterMs: varint,
  message: text({ max: MAX_ERROR_TEXT_BYTES }),
  reason: text({ max: MAX_ERROR_REASON_BYTES }),
};

/** Schema for {@linkcode ErrorResponse}. */
export const ERROR_RESPONSE: RecordSchema<Omit<ErrorResponse, "type">> = record(ERROR_FIELDS);

/**
 * Creates an {@linkcode ErrorResponse}, by default for a request that took no effect. `message` may quote any
 * name, so it is escaped, and cut to what the schema can encode.
 */
export function createErrorResponse(
  code: ErrorResponse["code"],
  message: string,
  { outcome = "notDone", retryAfterMs = 0, reason = "" }: Partial<
    Pick<ErrorResponse, "outcome" | "retryAfterMs" | "reason">
  > = {},
): ErrorResponse {
  const line = truncateUtf8(printable(message.slice(0, MAX_ERROR_TEXT_BYTES)), MAX_ERROR_TEXT_BYTES);
  return { type: "ErrorResponse", code, outcome, retryAfterMs, message: line, reason };
}
