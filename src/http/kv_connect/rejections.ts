/**
 * Maps failures to HTTP errors. Clients retry 5xx responses indefinitely, so 5xx is used only if the request
 * was not applied and never will be.
 *
 * @module
 */
import { HttpError } from "../http_error.ts";
import { NotDoneError, UnknownOutcomeError } from "./store.ts";

/** An invalid request, which a retry cannot fix. */
export function badRequest(message: string): HttpError {
  return new HttpError("badRequest", message);
}

export function toHttpError(error: unknown): HttpError {
  if (error instanceof HttpError) return error;
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof NotDoneError) return new HttpError("notDone", message);
  if (error instanceof UnknownOutcomeError) return new HttpError("outcomeUnknown", message);
  // The outcome is unknown, so "internal" maps to 409: after a 5xx the client would repeat the write.
  return new HttpError("internal", `outcome unknown, internal error, please report it: ${message}`);
}
