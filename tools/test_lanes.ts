/**
 * Runs `deno` jobs in parallel and collects their test counts.
 *
 * Deno has no default test timeout, so each job has one. The output of a job that times out ends with the
 * name of the hung test.
 *
 * @module
 */
import { killAll, processTree } from "../src/cli/commands/lock/process_tree.ts";

/** One invocation of `deno`. */
export interface Job {
  readonly name: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Whether a skipped test counts as a failure, because no other job runs it. */
  readonly failOnSkip?: boolean;
  /** Runs at the lowest CPU priority, so it must have no real-time deadlines. It must not use ports either. */
  readonly isBackground?: boolean;
  /** The job is killed and fails after this long. Leave a wide margin for busy hosts. */
  readonly timeoutMs: number;
}

export interface Outcome {
  readonly job: Job;
  readonly ok: boolean;
  readonly seconds: number;
  readonly passed: number;
  readonly failed: number;
  readonly ignored: number;
  readonly output: string;
  /** Failure output, or empty on success. */
  readonly failures: string;
}

export interface JobListener {
  onStart(job: Job): void;
  /** Receives each line of stdout as soon as it is complete. */
  onLine(job: Job, line: string): void;
  onEnd(outcome: Outcome): void;
}

const SKIPPED = "has skipped tests that no other job runs; take its folder out of PURE in tools/run_tests.ts";
const EXITED_EARLY = "called Deno.exit(0) before all of its tests had run";
/** Limits the failure output repeated in the final report. */
const MAX_FAILURE_CHARS = 8_000;
/** How long to wait for output after a job exits. An orphaned process can keep the pipe open. */
const DRAIN_TIMEOUT_MS = 5_000;
/** Test nodes listen below the ephemeral port range. */
const FIRST_PORT = 10_000;
const PORTS = 20_000;

/**
 * Runs up to `laneCount` jobs concurrently. Each lane has its own port range, so no other job can take a
 * stopped node's port.
 */
export async function runJobs(
  jobs: readonly Job[],
  laneCount: number,
  listener?: JobListener,
): Promise<Outcome[]> {
  const left = [...jobs];
  const outcomes: Outcome[] = [];
  const lanePorts = Math.floor(PORTS / laneCount);
  await Promise.all(Array.from({ length: laneCount }, async (_, lane) => {
    const first = FIRST_PORT + lane * lanePorts;
    const env = { DRAFTY_PORTS: `${first}-${first + lanePorts - 1}` };
    for (let job = left.shift(); job !== undefined; job = left.shift()) {
      listener?.onStart(job);
      const outcome = await run(job, env, listener);
      listener?.onEnd(outcome);
      outcomes.push(outcome);
    }
  }));
  return outcomes;
}

async function run(
  job: Job,
  env: Readonly<Record<string, string>>,
  listener?: JobListener,
): Promise<Outcome> {
  const startMs = performance.now();
  const [program = "", ...args] = [
    ...job.isBackground ? ["nice", "-n", "19"] : [],
    Deno.execPath(),
    ...job.args,
  ];
  const child = new Deno.Command(program, {
    args,
    env: { NO_COLOR: "1", ...env, ...job.env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const stopReading = new AbortController();
  const texts = Promise.all([
    readText(child.stdout, stopReading.signal, (line) => listener?.onLine(job, line)),
    readText(child.stderr, stopReading.signal),
  ]);
  let timedOut = false;
  const limit = setTimeout(async () => {
    timedOut = true;
    killAll(await processTree(child.pid), "SIGKILL");
  }, job.timeoutMs);
  const { success } = await child.status;
  clearTimeout(limit);
  const drainTimer = setTimeout(() => stopReading.abort(), DRAIN_TIMEOUT_MS);
  const [text, errors] = await texts;
  clearTimeout(drainTimer);
  const seconds = (performance.now() - startMs) / 1_000;
  // Use the last summary: a test may print that of a nested run.
  const summary = [...text.matchAll(/(\d+) passed[^|]*\| (\d+) failed(?:[^|\n]*\| (\d+) ignored)?/g)].at(-1);
  const failed = Number(summary?.[2] ?? 0);
  const ignored = Number(summary?.[3] ?? 0);
  // Deno then skips the remaining tests but exits with 0, even after a failure.
  const hasExitedEarly = /^(note|warning) .* called `?Deno\.exit\(0\)/m.test(`${text}\n${errors}`);
  const ok = success && !hasExitedEarly && !(job.failOnSkip === true && ignored > 0);
  return {
    job,
    ok,
    seconds,
    passed: Number(summary?.[1] ?? 0),
    // A job can fail without a failed test, for example if a file does not load.
    failed: ok ? failed : Math.max(1, failed),
    ignored,
    output: text,
    failures: ok
      ? ""
      : success
      ? (hasExitedEarly ? EXITED_EARLY : SKIPPED)
      : timedOut
      ? formatTimeout(job, text)
      : extractFailures(text, errors),
  };
}

function formatTimeout({ timeoutMs }: Job, text: string): string {
  return `timed out after ${timeoutMs / 1_000} s; last output:\n${text.slice(-MAX_FAILURE_CHARS / 4)}`;
}

function extractFailures(text: string, errors: string): string {
  const errorsAt = text.lastIndexOf("\n ERRORS \n");
  return errorsAt < 0 ? errors.slice(-MAX_FAILURE_CHARS) : text.slice(errorsAt).slice(0, MAX_FAILURE_CHARS);
}

/** Reads a stream until it ends or the signal aborts. */
async function readText(
  stream: ReadableStream<Uint8Array>,
  stopReading: AbortSignal,
  onLine?: (line: string) => void,
): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  const reader = stream.getReader();
  stopReading.addEventListener("abort", () => reader.cancel());
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lineStart = text.lastIndexOf("\n") + 1;
    text += decoder.decode(chunk.value, { stream: true });
    for (const line of text.slice(lineStart).split("\n").slice(0, -1)) onLine?.(line);
  }
  return text;
}
