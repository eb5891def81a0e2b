/**
 * drafty as a later version will be: the same program, with one more feature level, and a command that needs it.
 *
 * @module
 */
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { teachAppending } from "../kv/later_command.ts";

/** The version that brings it. */
export const LATER_VERSION = "99.0.0";

/** This process knows what that version brings, from now on. */
export function becomeLaterVersion(): void {
  if (FEATURE_LEVELS.includes(LATER_VERSION)) return;
  (FEATURE_LEVELS as string[]).push(LATER_VERSION);
  teachAppending(KeyValueMachine.prototype, FEATURE_LEVELS.length);
}

if (import.meta.main) {
  becomeLaterVersion();
  Deno.exit(await main(Deno.args, processIo()));
}
