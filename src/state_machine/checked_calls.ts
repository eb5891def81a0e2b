/**
 * The parts of the contract that types do not enforce. A node and `checkStateMachine` both go through here, so that the
 * check passes nothing that a node refuses.
 *
 * @module
 */
import { shownKind } from "./errors.ts";
import type { EntryPlace, LoggedTime, StateMachine } from "./state_machine.ts";

/** When a machine next has something to do, if ever. Throws if that would make a leader log the time without end. */
export function dueOf(machine: StateMachine): LoggedTime | undefined {
  const due = machine.due ?? undefined;
  if (due === undefined) return undefined;
  if (machine.passTime === undefined) throw new TypeError("it has a due, and no passTime() to carry it out");
  if (isTime(due.timeMs) && isTime(due.elapsedMs)) return due;
  throw new TypeError(
    `its due has timeMs ${due.timeMs} and elapsedMs ${due.elapsedMs}; give two numbers, Infinity for never`,
  );
}

function isTime(ms: unknown): boolean {
  return typeof ms === "number" && !Number.isNaN(ms);
}

/** Throws if the machine goes on later. A start applies the log without a pause, and would come to another state. */
export function passTimeAtOnce(machine: StateMachine, place: EntryPlace): void {
  const result: unknown = machine.passTime?.(place);
  if (result instanceof Promise) {
    throw new TypeError(`passTime() gave ${shownKind(result)}; do its work at once`);
  }
}

/** Throws if the machine goes on restoring later: it would overwrite the commands in between. */
export function restoreAtOnce(
  machine: StateMachine,
  pages: Iterable<Uint8Array>,
  lastApplied?: number,
): void {
  const result: unknown = machine.restore(pages, lastApplied);
  if (result instanceof Promise) throw new TypeError(`restore() gave ${shownKind(result)}; restore at once`);
}
