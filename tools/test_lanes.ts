/**
 * Runs `deno` several times side by side, and adds up what its tests count.
 *
 * Deno gives a test all the time in the world. One that waits in vain would hold up the whole run and never be named. So
 * each job has a limit, and its output ends with the name of the test that did not end.
 *
 * @module
 */
import { killAll, processTree } from "../src/cli/commands/lock/process_tree.ts";

/** One call of `deno`, and what to call it. */
export interface Job {
  readonly name: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Whether other jobs run the same tests: then only its failures are counted. */
  readonly isRepeat?: boolean;
  /** Whether a skipped test counts as a failure, because no other job runs it. */
  readonly mayNotSkip?: boolean;
  /** After this time it is killed and has failed. Far above what a busy machine needs. */
  readonly limitMs: number;
}

/** What a job came to. */
export interface Outcome {
  readonly job: Job;
  readonly isGood: boolean;
  readonly seconds: number;
  readonly passed: number;
  readonly failed: number;
  readonly ignored: number;
  /** What it said of its failures; nothing if it had none. */
  readonly failures: string;
}

const SKIPPED =
  "has skipped tests that no other job runs; take its folder out of PURE_FOLDERS in tools/run_tests.ts";
/** How many characters of a job's failures are said again. */
const MAX_REPEATED = 8_000;
/** How long output may take to arrive after its job has ended. A process that the job left behind keeps the pipe open. */
const LAST_OUTPUT_MS = 5_000;
/** Where nodes of tests may listen: below the ports that systems give to outgoing connections. */
const FIRST_PORT = 10_000;
const PORTS = 20_000;

/**
 * Runs the jobs in `laneCount` lanes, each the next one that is left. What a job prints comes out in one piece when it has
 * ended, or as it comes if it runs alone. Each lane has ports of its own: a node that is down keeps its place.
 */
export async function runJobs(jobs: readonly Job[], laneCount: number): Promise<Outcome[]> {
  const left = [...jobs];
  const outcomes: Outcome[] = [];
  const lanePorts = Math.floor(PORTS / laneCount);
  await Promise.all(Array.from({ length: laneCount }, async (_, lane) => {
    const first = FIRST_PORT + lane * lanePorts;
    const env = { DRAFTY_PORTS: `${first}-${first + lanePorts - 1}` };
    for (let job = left.shift(); job !== undefined; job = left.shift()) {
      outcomes.push(await run(job, env, jobs.length === 1));
    }
  }));
  return outcomes;
}

async function run(job: Job, env: Readonly<Record<string, string>>, isAlone: boolean): Promise<Outcome> {
  const sinceMs = performance.now();
  const child = new Deno.Command(Deno.execPath(), {
    args: [...job.args],
    env: { NO_COLOR: "1", ...env, ...job.env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const enough = new AbortController();
  const texts = Promise.all([
    textOf(child.stdout, enough.signal, isAlone ? Deno.stdout : undefined),
    textOf(child.stderr, enough.signal, isAlone ? Deno.stderr : undefined),
  ]);
  let isOverdue = false;
  const limit = setTimeout(async () => {
    isOverdue = true;
    killAll(await processTree(child.pid), "SIGKILL");
  }, job.limitMs);
  const { success } = await child.status;
  clearTimeout(limit);
  const patience = setTimeout(() => enough.abort(), LAST_OUTPUT_MS);
  const [text, errors] = await texts;
  clearTimeout(patience);
  const seconds = (performance.now() - sinceMs) / 1_000;
  if (!isAlone) console.log(`-- ${job.name} (${seconds.toFixed(1)} s)\n${text.trim()}`);
  // The last one: a test may print what another run has counted.
  const summary = [...text.matchAll(/(\d+) passed[^|]*\| (\d+) failed(?:[^|\n]*\| (\d+) ignored)?/g)].at(-1);
  const failed = Number(summary?.[2] ?? 0);
  const ignored = Number(summary?.[3] ?? 0);
  const isGood = success && !(job.mayNotSkip === true && ignored > 0);
  return {
    job,
    isGood,
    seconds,
    passed: Number(summary?.[1] ?? 0),
    // A job can fail without a failed test: a file that does not load, say. None of its tests has run then.
    failed: isGood ? failed : Math.max(1, failed),
    ignored,
    failures: isGood ? "" : success ? SKIPPED : isOverdue ? overdue(job, text) : failuresIn(text, errors),
  };
}

function overdue({ limitMs }: Job, text: string): string {
  return `did not end within ${limitMs / 1_000} s, and was killed. Its last lines:\n${
    text.slice(-MAX_REPEATED / 4)
  }`;
}

function failuresIn(text: string, errors: string): string {
  const errorsAt = text.lastIndexOf("\n ERRORS \n");
  return errorsAt < 0 ? errors.slice(-MAX_REPEATED) : text.slice(errorsAt).slice(0, MAX_REPEATED);
}

/** All of a stream, or what has come until `enough`; handed on as it comes, if there is somebody. */
async function textOf(
  stream: ReadableStream<Uint8Array>,
  enough: AbortSignal,
  to?: { write(bytes: Uint8Array): Promise<number> },
): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  const reader = stream.getReader();
  enough.addEventListener("abort", () => reader.cancel());
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    await to?.write(chunk.value);
    text += decoder.decode(chunk.value, { stream: true });
  }
  return text;
}
