/**
 * Runs a node as a child process, signals it and collects its log.
 *
 * @module
 */
import type { NodeAddress } from "../../../src/config/mod.ts";
import { formatLogRecord, type LogRecord, parseLogLine } from "../../../src/runtime/deno/log_formats.ts";
import { PROGRAM_PATH } from "./program.ts";
import { type LogFilter, matchesFilter } from "../recorded_log.ts";

/** Deliberately minimal, so that tests fail if a node starts to need more. */
const PERMISSIONS = ["--allow-net", "--allow-read", "--allow-write"];
const KEPT_LOG_LINES = 2_000;
const SHOWN_LOG_LINES = 25;
const START_TIMEOUT_MS = 30_000;

/** The command that runs drafty with these arguments. A node logs text unless `--log` is given. */
export function draftyCommand(
  args: readonly string[],
  program = PROGRAM_PATH,
  permissions = PERMISSIONS,
  wrapper: readonly string[] = [],
): Deno.Command {
  const logArgs = args[0] === "--node" && !args.includes("--log") ? ["--log", "text"] : [];
  const deno = [Deno.execPath(), "run", "--quiet", "--no-prompt", ...permissions];
  return createCommand([...wrapper, ...deno, program, ...args, ...logArgs]);
}

function createCommand([command = "", ...args]: readonly string[]): Deno.Command {
  return new Deno.Command(command, {
    args,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    env: { NO_COLOR: "1" },
  });
}

export interface ProcessResult {
  readonly code: number;
  /** stdout followed by stderr. */
  readonly output: string;
}

/** Runs drafty to completion, killing it after `timeoutMs`. */
export async function runDrafty(args: readonly string[], timeoutMs = 30_000): Promise<ProcessResult> {
  const child = draftyCommand(args).spawn();
  const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
  const { code, stdout, stderr } = await child.output();
  clearTimeout(timer);
  const decoder = new TextDecoder();
  return { code, output: decoder.decode(stdout) + decoder.decode(stderr) };
}

interface Running {
  readonly child: Deno.ChildProcess;
  /** Resolves to the exit code once all output has been read, so that the log is complete. */
  readonly exited: Promise<number>;
  readonly isReady: PromiseWithResolvers<void>;
}

export class NodeProcess {
  readonly address: NodeAddress;
  /** Takes effect on the next start. */
  program = PROGRAM_PATH;
  permissions = PERMISSIONS;
  /** A built program, which has its own runtime flags. Overrides `program` and `permissions`. */
  executable: string | undefined;
  /** A command that executes its arguments under its own pid, as `nice` does. */
  wrapper: readonly string[] = [];
  /** Across restarts, and without what Deno prints when a test attaches to its inspector. */
  logLineCount = 0;
  readonly #args: readonly string[];
  readonly #onUnexpectedExit: (message: string) => void;
  #running: Running | undefined;
  #isExitExpected = false;
  #isPaused = false;
  #log: LogRecord[] = [];

  constructor(address: NodeAddress, args: readonly string[], onUnexpectedExit: (message: string) => void) {
    this.address = address;
    this.#args = args;
    this.#onUnexpectedExit = onUnexpectedExit;
  }

  get id(): number {
    return this.address.id;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get pid(): number {
    return this.#requireRunning().child.pid;
  }

  /** Current (VmRSS) or peak (VmHWM) resident memory in MiB. Linux only. */
  memoryMb(name: "VmRSS" | "VmHWM"): number {
    const status = Deno.readTextFileSync(`/proc/${this.pid}/status`);
    return Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) / 1024;
  }

  /** Recent log lines, across restarts. */
  get log(): readonly string[] {
    return this.#log.map(formatLogRecord);
  }

  /** The text of each log record that matches. */
  logged(filter: LogFilter): string[] {
    return this.#log.filter((record) => matchesFilter(record, filter)).map(({ text }) => text);
  }

  countLogged(filter: LogFilter): number {
    return this.logged(filter).length;
  }

  /** The tail of the log, for failure reports. */
  lastLines(): string {
    const lines = this.log.slice(-SHOWN_LOG_LINES).map((line) => `  ${line}`);
    return [`log of node ${this.id} (${this.isRunning ? "running" : "not running"}):`, ...lines].join(
      "\n",
    );
  }

  /** Resolves once the node is listening. Rejects if it exits first. */
  async start(): Promise<void> {
    if (this.#running !== undefined) throw new Error(`node ${this.id} is already running`);
    const args = [...this.#args, "--log", "json"];
    const command = this.executable === undefined
      ? draftyCommand(args, this.program, this.permissions, this.wrapper)
      : createCommand([...this.wrapper, this.executable, ...args]);
    const child = command.spawn();
    const isReady = Promise.withResolvers<void>();
    // A node prints its first line on stdout once it is listening.
    const outputs = [this.#collectLog(child.stdout, isReady.resolve), this.#collectLog(child.stderr)];
    const exited = Promise.all([child.status, ...outputs]).then(([{ code }]) => code);
    const running: Running = { child, isReady, exited };
    this.#running = running;
    this.#isExitExpected = false;
    this.#isPaused = false;
    void exited.then((code) => this.#onExit(running, code));
    const timer = setTimeout(() => {
      isReady.reject(new Error(`node ${this.id} did not listen within ${START_TIMEOUT_MS} ms`));
    }, START_TIMEOUT_MS);
    try {
      await isReady.promise;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Marks the next exit as expected, waits for it and returns the exit code. */
  async waitForExit(): Promise<number> {
    this.#isExitExpected = true;
    return await this.#running?.exited ?? 0;
  }

  /** SIGKILL. No-op if not running. */
  async kill(): Promise<void> {
    if (this.#running === undefined) return;
    this.#isExitExpected = true;
    this.#signal("SIGKILL");
    await this.waitForExit();
  }

  /** SIGTERM. Resolves to the exit code. */
  async terminate(): Promise<number> {
    this.#requireRunning();
    this.#isExitExpected = true;
    this.resume();
    this.#signal("SIGTERM");
    return await this.waitForExit();
  }

  /** SIGSTOP. */
  pause(): void {
    this.#requireRunning();
    this.#signal("SIGSTOP");
    this.#isPaused = true;
  }

  /** SIGCONT. No-op if not paused. */
  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#signal("SIGCONT");
  }

  #requireRunning(): Running {
    if (this.#running === undefined) throw new Error(`node ${this.id} is not running`);
    return this.#running;
  }

  #signal(signal: Deno.Signal): void {
    try {
      this.#running?.child.kill(signal);
    } catch (error) {
      // The process has just exited; the exit handler reports that.
      if (!(error instanceof TypeError) && !(error instanceof Deno.errors.NotFound)) throw error;
    }
  }

  #onExit(running: Running, code: number): void {
    if (this.#running === running) this.#running = undefined;
    running.isReady.reject(new Error(`node ${this.id} exited with code ${code} during startup`));
    // Avoid an unhandled rejection if start() is no longer waiting.
    running.isReady.promise.catch(() => {});
    if (this.#isExitExpected) return;
    // A node exits with 0 only on request, and the test made none.
    const hint = code === 0 ? " (signalled by another process?)" : "";
    this.#onUnexpectedExit(`node ${this.id} exited unexpectedly with code ${code}${hint}`);
  }

  async #collectLog(stream: ReadableStream<Uint8Array<ArrayBuffer>>, onOutput?: () => void): Promise<void> {
    let rest = "";
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) this.#appendLine(line);
      onOutput?.();
    }
    if (rest !== "") this.#appendLine(rest);
  }

  #appendLine(line: string): void {
    if (!line.startsWith("Debugger ")) this.logLineCount++;
    this.#log.push(parseLogLine(line));
    if (this.#log.length > KEPT_LOG_LINES * 2) this.#log = this.#log.slice(-KEPT_LOG_LINES);
  }
}
