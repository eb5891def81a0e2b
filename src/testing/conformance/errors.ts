/**
 * The error thrown by `checkStateMachine`.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../../packraft/mod.ts";

/** The samples are unusable, or the state machine violates its contract. */
export class ConformanceError extends DraftyError {
  /** Identifies the error where `instanceof` is not an option. */
  override readonly name = "ConformanceError";
  /** Machine-readable error code. */
  override readonly code: "noSamples" | "brokenMachine";
  /** Who can fix the error. */
  override readonly fault: Fault;
  /** The violated rule; empty for `noSamples`. */
  readonly rule: string;

  /** Creates an error with a one-line message. */
  constructor(code: ConformanceError["code"], message: string, rule: string = "") {
    super(message);
    this.code = code;
    this.fault = code === "noSamples" ? "caller" : "program";
    this.rule = rule;
  }
}
