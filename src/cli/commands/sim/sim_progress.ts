/**
 * Shows a progress bar on a terminal, and nothing elsewhere.
 *
 * @module
 */
import type { CliIo } from "../../terminal/io.ts";

/** How often the process pauses between runs, to move the bar and to receive signals. */
const BREATH_MS = 100;

export interface Progress {
  update(done: number, text: string): void;
  stop(): void;
}

/** A progress bar on standard error that ends at `total`. Undefined if nobody watches. */
export async function progressOn(io: CliIo, total: number, isQuiet: boolean): Promise<Progress | undefined> {
  if (isQuiet || !io.isColourful || total < 2) return undefined;
  const { SingleBar } = await import("cli-progress");
  const bar = new SingleBar({
    format: "{bar} {value}/{total}  {text}",
    barCompleteChar: "█",
    barIncompleteChar: "░",
    clearOnComplete: true,
    hideCursor: true,
  });
  bar.start(total, 0, { text: "" });
  return {
    update: (done, text) => bar.update(done, { text }),
    stop: () => bar.stop(),
  };
}

/** Returns a function to await between runs. Now and then it gives the rest of the process a turn. */
export function breather(): () => Promise<void> {
  let dueMs = performance.now() + BREATH_MS;
  return async () => {
    if (performance.now() < dueMs) return;
    await new Promise((resolve) => setTimeout(resolve, 0));
    dueMs = performance.now() + BREATH_MS;
  };
}
