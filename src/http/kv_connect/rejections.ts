/**
 * The refusals of requests. After a 5xx status clients send the same request again, for ever. So the gateway uses 5xx
 * only if nothing was done and nothing will be.
 *
 * @module
 */
import { Refusal } from "../http_error.ts";
import { NotDoneError, UnknownOutcomeError } from "./store.ts";

/** The request is invalid: the same request would fail again. */
export function badRequest(message: string): Refusal {
  return new Refusal("badRequest", message);
}

export function refusalOf(error: unknown): Refusal {
  if (error instanceof Refusal) return error;
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof NotDoneError) return new Refusal("notDone", message);
  if (error instanceof UnknownOutcomeError) return new Refusal("outcomeUnknown", message);
  // Nobody knows what was done. After a 5xx the client would do it again.
  return new Refusal("internal", `outcome unknown, internal error, please report it: ${message}`);
}
