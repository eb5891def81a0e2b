/**
 * The refusals of requests. After a 5xx status clients send the same request again, for ever. So the gateway uses 5xx
 * only if nothing was done and nothing will be.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../../packraft/mod.ts";
import { NotDoneError, UnknownOutcomeError } from "./store.ts";

/** The status of each refusal, and who can do something about it. `docs/operations.md` lists the codes. */
const REFUSALS = {
  badRequest: { status: 400, fault: "sender" },
  unauthenticated: { status: 401, fault: "sender" },
  forbidden: { status: 403, fault: "sender" },
  noSuchPath: { status: 404, fault: "sender" },
  badMethod: { status: 405, fault: "sender" },
  tooSlow: { status: 408, fault: "sender" },
  outcomeUnknown: { status: 409, fault: "cluster" },
  internal: { status: 409, fault: "program" },
  tooLong: { status: 413, fault: "sender" },
  notDone: { status: 503, fault: "cluster" },
  overloaded: { status: 503, fault: "machine" },
} as const satisfies Record<string, { status: number; fault: Fault }>;

/** An answer that reports a failure: a code, its status and one sentence. */
export class Refusal extends DraftyError {
  override readonly name = "Refusal";
  override readonly code: keyof typeof REFUSALS;
  override readonly fault: Fault;
  readonly status: number;
  /** The code travels in a header, because clients show the body to people as it is. */
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: Refusal["code"], message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.code = code;
    this.fault = REFUSALS[code].fault;
    this.status = REFUSALS[code].status;
    this.headers = { ...headers, "drafty-error-code": code };
  }
}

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
