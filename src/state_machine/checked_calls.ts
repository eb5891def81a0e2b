/**
 * Runtime checks for the parts of the contract that types cannot enforce. Nodes and `checkStateMachine` share
 * them, so the conformance test accepts nothing that a node would reject.
 *
 * @module
 */
import { describeType } from "./errors.ts";
import type { EntryContext, LoggedTime, StateMachine } from "./state_machine.ts";

/**
 * Returns the state machine's `nextDeadline`. Throws for an invalid deadline, which would make the leader
 * append timestamps forever.
 */
export function readDeadline(machine: StateMachine): LoggedTime | undefined {
  const deadline = machine.nextDeadline ?? undefined;
  if (deadline === undefined) return undefined;
  if (machine.advanceTime === undefined) {
    throw new TypeError("nextDeadline is set, but advanceTime() is not implemented");
  }
  if (isTime(deadline.timeMs) && isTime(deadline.elapsedMs)) return deadline;
  throw new TypeError(
    `nextDeadline must hold two numbers (Infinity for never), ` +
      `got timeMs ${deadline.timeMs} and elapsedMs ${deadline.elapsedMs}`,
  );
}

function isTime(ms: unknown): boolean {
  return typeof ms === "number" && !Number.isNaN(ms);
}

/**
 * Calls the state machine's `advanceTime`, and throws if it returns a promise. Log replay does not yield, so
 * with an async implementation it would reach a different state.
 */
export function advanceTimeSync(machine: StateMachine, context: EntryContext): void {
  const result: unknown = machine.advanceTime?.(context);
  if (result instanceof Promise) {
    throw new TypeError(`advanceTime() must be synchronous, but returned ${describeType(result)}`);
  }
}

/**
 * Calls the state machine's `restore`, and throws if it returns a promise. An async implementation would
 * overwrite commands applied in the meantime.
 */
export function restoreSync(
  machine: StateMachine,
  pages: Iterable<Uint8Array>,
  lastApplied?: number,
): void {
  const result: unknown = machine.restore(pages, lastApplied);
  if (result instanceof Promise) {
    throw new TypeError(`restore() must be synchronous, but returned ${describeType(result)}`);
  }
}
