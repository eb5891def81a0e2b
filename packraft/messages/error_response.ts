/**
 * The response to a client whose request was not served: why, and what became of it.
 *
 * @module
 */
import { MAX_ERROR_TEXT_BYTES, MAX_REFUSAL_WORD_BYTES } from "../limits.ts";
import { oneOf, record, type Schema, text, varint } from "../schema.ts";

/** The request was not served. */
export type ErrorResponse = {
  readonly type: "ErrorResponse";
  readonly code:
    /** No leader is known here. Try again, or elsewhere. */
    | "noLeader"
    /** The node lost the leadership while the write was under way. */
    | "leadershipLost"
    /** Too much is under way. Try again after `retryAfterMs`. */
    | "busy"
    /** The request is not one that can be served; the text names the field, the value and the limit. */
    | "badRequest"
    /** The session holds no result for this sequence any more. */
    | "staleSequence"
    /** The node is on its way out. */
    | "shuttingDown"
    /** The node cannot write: its disk is full, unless `reason` names another obstacle. Reads go on. */
    | "noSpace"
    /** It cannot be done as things stand; the text says why. Nothing is gained by asking again at once. */
    | "failedPrecondition"
    /** The request is for another cluster than the one that this node belongs to. */
    | "clusterMismatch"
    /** The cluster wants to know who asks, and the client sent no token, or one that it does not know. */
    | "unauthenticated"
    /** This client may not do that, or not to these keys. */
    | "forbidden";
  /** `notDone`: nothing was changed, nor will be. `unknown`: it may yet take effect, or have done so. */
  readonly outcome: "notDone" | "unknown";
  readonly retryAfterMs: number;
  readonly message: string;
  /** What exactly is wrong, in one word for programs, such as "alreadyMember"; "" where `code` says all. */
  readonly reason: string;
};

/** Its fields in bytes. */
export const ERROR_RESPONSE: Schema<Omit<ErrorResponse, "type">> = record({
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
  ),
  outcome: oneOf("notDone", "unknown"),
  retryAfterMs: varint,
  message: text({ max: MAX_ERROR_TEXT_BYTES }),
  reason: text({ max: MAX_REFUSAL_WORD_BYTES }),
});
