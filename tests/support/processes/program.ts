/**
 * The entry point that process tests run: `DRAFTY_TEST_PROGRAM` if set, otherwise the source.
 *
 * `deno task test:all` points cluster tests at a bundle, which starts in a third of the time.
 *
 * @module
 */
import { fileURLToPath, pathToFileURL } from "node:url";
import config from "../../../deno.json" with { type: "json" };
import { environmentVariable } from "../../../src/cli/environment.ts";
import { buildSelfCommand, type CommandLine } from "../../../src/cli/self.ts";
import { shellQuoted } from "../../../src/cli/formats/shell_quoting.ts";

export const PROGRAM_PATH = environmentVariable("DRAFTY_TEST_PROGRAM") ??
  fileURLToPath(new URL("../../../drafty.ts", import.meta.url));

/** Builds a command line with the permissions that drafty grants its own child processes. */
export function programCommand(args: readonly string[]): CommandLine {
  return buildSelfCommand(args, {
    isCompiled: false,
    execPath: Deno.execPath(),
    mainModule: pathToFileURL(PROGRAM_PATH).href,
  });
}

/** Writes drafty's bundle to `path`, as one file. */
export async function writeBundle(path: string): Promise<void> {
  const { createBundle } = await import("../../../tools/build.ts");
  await Deno.writeTextFile(path, await createBundle());
}

/**
 * Writes the configuration of the bundles in `folder`. Deno would otherwise use the checkout's, and spend half of
 * every startup resolving npm packages.
 */
export function writeBundleConfig(folder: string): Promise<void> {
  return Deno.writeTextFile(
    `${folder}/deno.json`,
    JSON.stringify({ lock: false, unstable: config.unstable }),
  );
}

/** Quotes and joins shell arguments. The checkout path may contain spaces. */
export function shellLine(words: readonly string[]): string {
  return words.map(shellQuoted).join(" ");
}
