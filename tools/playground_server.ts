/**
 * Runs `drafty playground` from source, for the browser test and the README's screenshot.
 *
 * @module
 */
import { readLines } from "../src/cli/terminal/lines.ts";
import { PERMISSIONS } from "./permissions.ts";

/** Resolves once the command has printed its URL. */
export async function startPlayground(...args: string[]): Promise<AsyncDisposable & { url: string }> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", ...PERMISSIONS, import.meta.resolve("../drafty.ts"), "playground", "--port", "0", ...args],
    stdout: "piped",
  }).spawn();
  for await (const line of readLines(child.stdout)) {
    return {
      url: line.slice(line.indexOf("http://")),
      [Symbol.asyncDispose]: () => child[Symbol.asyncDispose](),
    };
  }
  throw new Error("drafty playground exited without printing its URL");
}
