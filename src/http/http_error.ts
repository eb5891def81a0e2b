/**
 * Why a request over HTTP is not served, as an error that knows its status.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../packraft/mod.ts";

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
