/**
 * Request errors and their HTTP status codes.
 *
 * @module
 */
import { DraftyError, errorMessage, type Fault } from "../../../packraft/mod.ts";
import { ClientError } from "../../calls/mod.ts";
import type { Share } from "../../runtime/mod.ts";

/** HTTP status and responsible party for each error code. Keep docs/reference/errors.md in sync. */
export const ERROR_CODES = {
  badRequest: { status: 400, fault: "sender" },
  unauthenticated: { status: 401, fault: "sender" },
  forbidden: { status: 403, fault: "sender" },
  noSuchPath: { status: 404, fault: "sender" },
  notFound: { status: 404, fault: "sender" },
  badMethod: { status: 405, fault: "sender" },
  tooSlow: { status: 408, fault: "sender" },
  outcomeUnknown: { status: 409, fault: "cluster" },
  internal: { status: 409, fault: "program" },
  rejected: { status: 409, fault: "sender" },
  failedPrecondition: { status: 409, fault: "cluster" },
  claimLost: { status: 409, fault: "cluster" },
  compacted: { status: 410, fault: "sender" },
  conditionFailed: { status: 412, fault: "sender" },
  tooLong: { status: 413, fault: "sender" },
  // Not 507: Deno KV clients retry every 5xx response indefinitely.
  quotaExceeded: { status: 413, fault: "operator" },
  idempotencyKeyReused: { status: 422, fault: "sender" },
  notDone: { status: 503, fault: "cluster" },
  overloaded: { status: 503, fault: "machine" },
} as const satisfies Record<string, { status: number; fault: Fault }>;

/** An error that is sent to the client as a status code and a one-line message. */
export class HttpError extends DraftyError {
  override readonly name = "HttpError";
  override readonly code: keyof typeof ERROR_CODES;
  override readonly fault: Fault;
  readonly status: number;
  /**
   * The response's headers, which include the error code. The code is sent in a header because clients show
   * the body to users verbatim.
   */
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: HttpError["code"], message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.code = code;
    this.fault = ERROR_CODES[code].fault;
    this.status = ERROR_CODES[code].status;
    this.headers = { ...headers, "drafty-error-code": code };
  }
}

/** An invalid request, which a retry cannot fix. */
export function badRequest(message: string): HttpError {
  return new HttpError("badRequest", message);
}

export function overloaded(share: Share): HttpError {
  return new HttpError("overloaded", share.describeLimit());
}

/**
 * Converts any error to an `HttpError`. Deno KV's clients retry 5xx responses indefinitely, so a 5xx status
 * is used only for a request that was not applied and never will be.
 */
export function toHttpError(error: unknown): HttpError {
  if (error instanceof HttpError) return error;
  const message = errorMessage(error);
  if (!(error instanceof ClientError)) {
    return new HttpError("internal", `outcome unknown, internal error, please report it: ${message}`);
  }
  const code = (["unauthenticated", "forbidden", "quotaExceeded", "badRequest"] as const).find((code) =>
    code === error.code
  );
  return new HttpError(code ?? (error.mayHaveTakenEffect ? "outcomeUnknown" : "notDone"), message);
}
