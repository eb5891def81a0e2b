/**
 * Simulates a future drafty version, with one more feature level and a command that requires it.
 *
 * @module
 */
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { addAppendCommand } from "../support/kv/later_command.ts";

export const LATER_VERSION = "99.0.0";

/** Patches the current process to support the new level and command. */
export function becomeLaterVersion(): void {
  if (FEATURE_LEVELS.includes(LATER_VERSION)) return;
  (FEATURE_LEVELS as string[]).push(LATER_VERSION);
  addAppendCommand(KeyValueMachine.prototype, FEATURE_LEVELS.length);
}

if (import.meta.main) {
  becomeLaterVersion();
  Deno.exit(await main(Deno.args, processIo()));
}
