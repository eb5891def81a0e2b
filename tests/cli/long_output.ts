/**
 * Prints lines of various lengths, with and without a trailing newline. First makes stdout non-blocking, as a
 * Node or Go parent process would.
 */
import { Socket } from "node:net";
import { processIo } from "../../src/cli/terminal/io.ts";

const LENGTHS = [0, 7, 300, 1_023, 1_024, 2_000, 4_095, 4_096, 9_000];

export const TEXTS: readonly string[] = Array.from({ length: 120 }, (_, at) => {
  const line = `<${at}>`.padEnd(LENGTHS[at % LENGTHS.length] ?? 0, "x");
  return `${line}\n`.repeat(at % 4) + (at % 5 === 0 ? "" : line);
});

if (import.meta.main) {
  new Socket({ fd: 1, readable: false }).unref();
  const io = processIo();
  for (const [at, text] of TEXTS.entries()) {
    if (at % 7 < 3) io.out(text);
    else await io.print(text);
  }
}
