/**
 * Benchmarks start nodes from source, using the current Deno executable.
 *
 * @module
 */
import { buildSelfCommand, type CommandLine } from "../src/cli/self.ts";

export function draftyCommand(args: readonly string[]): CommandLine {
  const mainModule = new URL("../drafty.ts", import.meta.url).href;
  return buildSelfCommand(args, { isCompiled: false, execPath: Deno.execPath(), mainModule });
}
