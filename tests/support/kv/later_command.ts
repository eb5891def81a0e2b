/**
 * Simulates a future version of the store with an extra command that appends to a value. The command is not
 * idempotent, so a node that skips or repeats it diverges from the others.
 *
 * ```
 * append  0, 200, the bytes to append to the value of `APPENDED_KEY`
 * ```
 *
 * @module
 */
import { concat } from "@std/bytes";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { bytes } from "./commands.ts";
import { atomic, mutation } from "./store_commands.ts";

export const APPENDED_KEY = "appended";
const APPEND = 200;
const { apply, requiredLevel } = KeyValueMachine.prototype;

export function appendCommand(text: string): Uint8Array {
  return Uint8Array.of(0, APPEND, ...bytes(text));
}

/** Adds the command at feature level `level`. Pass the prototype to add it to every instance. */
export function addAppendCommand(machine: KeyValueMachine, level: number): void {
  const isAppend = (command: Uint8Array) => command[0] === 0 && command[1] === APPEND;
  machine.requiredLevel = function (command) {
    return isAppend(command) ? level : requiredLevel.call(this, command);
  };
  machine.apply = function (command, context) {
    if (!isAppend(command)) return apply.call(this, command, context);
    const value = concat([this.get(bytes(APPENDED_KEY)) ?? new Uint8Array(), command.subarray(2)]);
    return apply.call(this, atomic([mutation("set", APPENDED_KEY, value)]), context);
  };
}
