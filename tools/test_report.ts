/**
 * The test runner's output: progress, failures as they happen, and a summary.
 *
 * @module
 */
import type { Job, JobListener, Outcome } from "./test_lanes.ts";

const SLOWEST_COUNT = 15;

export class TestReport implements JobListener {
  readonly #jobCount: number;
  readonly #verbose: boolean;
  readonly #print: (text: string) => void;
  readonly #running = new Set<Job>();
  readonly #outcomes: Outcome[] = [];

  constructor(jobCount: number, { verbose = false, print = (text: string) => console.log(text) } = {}) {
    this.#jobCount = jobCount;
    this.#verbose = verbose;
    this.#print = print;
  }

  get ok(): boolean {
    return this.#outcomes.every(({ ok }) => ok);
  }

  onStart(job: Job): void {
    this.#running.add(job);
  }

  /** Deno prints the errors only when the job ends. */
  onLine(job: Job, line: string): void {
    const [, test] = /^(.*) \.\.\. FAILED\b/.exec(line) ?? [];
    if (test !== undefined) this.#print(`FAILED ${job.name}: ${test.trim()}`);
  }

  onEnd(outcome: Outcome): void {
    const { job, ok, seconds, output, failures } = outcome;
    this.#running.delete(job);
    this.#outcomes.push(outcome);
    if (this.#verbose) this.#print(`-- ${job.name} (${seconds.toFixed(1)} s)\n${output.trim()}`);
    if (ok) return;
    // What a failed test printed, such as its seed or its nodes' logs, is not part of its error.
    const printed = this.#verbose
      ? ""
      : output.split("\n ERRORS \n", 1).join().replace(/^.* \.\.\. (ok|ignored) \(.*\n/gm, "");
    this.#print(`\nFAILED ${job.name}\n${printed}${failures}`);
  }

  printProgress(): void {
    const running = [...this.#running].filter(({ isBackground }) => !isBackground).map(({ name }) => name);
    this.#print(
      `${formatElapsed()}  ${this.#outcomes.length}/${this.#jobCount} jobs, ${
        this.#sum("failed")
      } failures; ` +
        `running ${running.join(", ") || "background jobs"}`,
    );
  }

  /** A job is a file, or a folder whose files share a process. Its time includes waiting for a core. */
  printSlowest(): void {
    const slowest = this.#outcomes.filter(({ job }) => !job.isBackground).sort((a, b) =>
      b.seconds - a.seconds
    );
    const format = ({ seconds, job }: Outcome) => `${seconds.toFixed(0).padStart(5)} s  ${job.name}`;
    this.#print(["\nslowest files and folders:", ...slowest.slice(0, SLOWEST_COUNT).map(format)].join("\n"));
    const background = this.#outcomes.filter(({ job }) => job.isBackground);
    if (background.length > 0) {
      this.#print(["in the background, on idle cores:", ...background.map(format)].join("\n"));
    }
  }

  /** Repeats failures, so that they appear in the tail of a CI log. */
  printSummary(): void {
    for (const { job, failures, ok } of this.#outcomes) if (!ok) this.#print(`\n${job.name}\n${failures}`);
    const skipped = this.#sum("ignored");
    this.#print(
      `\nfinished in ${formatElapsed()}${skipped > 0 ? `; ${skipped} skipped (--verbose lists them)` : ""}`,
    );
    this.#print(`${this.#sum("passed")} passed, ${this.#sum("failed")} failed`);
  }

  #sum(count: "passed" | "failed" | "ignored"): number {
    return this.#outcomes.reduce((sum, outcome) => sum + outcome[count], 0);
  }
}

function formatElapsed(): string {
  const seconds = Math.round(performance.now() / 1_000);
  return `${Math.floor(seconds / 60)}:${`${seconds % 60}`.padStart(2, "0")}`;
}
