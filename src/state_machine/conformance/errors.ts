/**
 * How the check of a state machine fails.
 *
 * @module
 */
import { DraftyError, type Fault } from "../../../packraft/mod.ts";

/** The check got no samples, or the machine breaks a rule of its contract. */
export class MachineCheckError extends DraftyError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "MachineCheckError";
  /** What is wrong, in one word for programs. */
  override readonly code: "noSamples" | "brokenMachine";
  /** Who can do something about it. */
  override readonly fault: Fault;
  /** The rule that the machine breaks; empty if there were no samples. */
  readonly rule: string;

  /** The message is one line for people. */
  constructor(code: MachineCheckError["code"], message: string, rule: string = "") {
    super(message);
    this.code = code;
    this.fault = code === "noSamples" ? "caller" : "program";
    this.rule = rule;
  }
}
