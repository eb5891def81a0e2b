/**
 * The drafty that tests start as a process: its source, or the file that `DRAFTY_TEST_PROGRAM` names.
 *
 * `deno task test:all` names a bundle for the tests of whole clusters. They start many processes, and a node needs
 * twice as long to start from hundreds of files.
 *
 * @module
 */
import { fileURLToPath, pathToFileURL } from "node:url";
import { environmentVariable } from "../../src/cli/environment.ts";
import { type CommandLine, commandOf } from "../../src/cli/self.ts";
import { shellQuoted } from "../../src/cli/formats/shell_quoting.ts";

export const PROGRAM_PATH = environmentVariable("DRAFTY_TEST_PROGRAM") ??
  fileURLToPath(new URL("../../drafty.ts", import.meta.url));

/** Runs it with the permissions that it gives its own nodes. */
export function programCommand(args: readonly string[]): CommandLine {
  return commandOf(args, {
    isCompiled: false,
    execPath: Deno.execPath(),
    mainModule: pathToFileURL(PROGRAM_PATH).href,
  });
}

/** These words as a line for a shell. The path of a checkout may have blanks. */
export function shellLine(words: readonly string[]): string {
  return words.map(shellQuoted).join(" ");
}
