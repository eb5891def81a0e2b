/**
 * The store as a later version will have it: with one more command, which appends to a value. Each time that it is
 * carried out shows in the state, so a node that leaves one out, or does one too many, differs from the others.
 *
 * ```
 * append  0, 200, the bytes to append to the value of `APPENDED_KEY`
 * ```
 *
 * @module
 */
import { concat } from "@std/bytes";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { bytes } from "./commands.ts";
import { atomic, mutation } from "./store_commands.ts";

export const APPENDED_KEY = "appended";
const APPEND = 200;
const { apply, levelOf } = KeyValueMachine.prototype;

export function appending(text: string): Uint8Array {
  return Uint8Array.of(0, APPEND, ...bytes(text));
}

/** Gives the command to one machine, or with the prototype to all of this process. It needs `level`. */
export function teachAppending(machine: KeyValueMachine, level: number): void {
  const isAppend = (command: Uint8Array) => command[0] === 0 && command[1] === APPEND;
  machine.levelOf = function (command) {
    return isAppend(command) ? level : levelOf.call(this, command);
  };
  machine.apply = function (command, place) {
    if (!isAppend(command)) return apply.call(this, command, place);
    const value = concat([this.get(bytes(APPENDED_KEY)) ?? new Uint8Array(), command.subarray(2)]);
    return apply.call(this, atomic([mutation("set", APPENDED_KEY, value)]), place);
  };
}
