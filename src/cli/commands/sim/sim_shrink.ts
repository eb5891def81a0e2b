/**
 * Makes a failing run smaller and shows the progress. Ctrl-C ends the search, and the smallest run so far is told.
 *
 * @module
 */
import type { RunOptions, RunResult } from "../../../sim/run.ts";
import { shrinking, type Shrunk } from "../../../sim/report/shrink.ts";
import type { CliIo } from "../../terminal/io.ts";
import { Progress } from "../../terminal/progress.ts";
import { createYielder } from "./yielder.ts";

const EXIT_INTERRUPTED = 130;

export async function shrunk(
  options: RunOptions,
  failed: RunResult,
  io: CliIo,
  isQuiet: boolean,
): Promise<Shrunk> {
  using impatience = new Impatience();
  const breathe = createYielder();
  const steps = shrinking(options, failed);
  let step = steps.next();
  if (step.done === true) return step.value;
  using progress = new Progress(io, { total: step.value.maxRuns, quiet: isQuiet });
  while (step.done !== true) {
    const { runs, faultsLeft } = step.value;
    progress.update(runs, `making it small: ${faultsLeft} faults left; Ctrl-C tells it as it is`);
    await breathe();
    step = steps.next(impatience.isShown ? "enough" : undefined);
  }
  progress.stop();
  return step.value;
}

/** Listens for Ctrl-C. The second one ends the process, as always. */
class Impatience implements Disposable {
  isShown = false;
  readonly #listener = () => {
    if (this.isShown) Deno.exit(EXIT_INTERRUPTED);
    this.isShown = true;
  };

  constructor() {
    Deno.addSignalListener("SIGINT", this.#listener);
  }

  [Symbol.dispose](): void {
    Deno.removeSignalListener("SIGINT", this.#listener);
  }
}
