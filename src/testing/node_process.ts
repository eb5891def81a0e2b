/**
 * Launches a node as a child process, signals it and reads its output. The demos, test clusters, chaos tests
 * and benchmarks all start their nodes here.
 *
 * @module
 */

const KEPT_LOG_LINES = 20;

export type Signal = "SIGINT" | "SIGTERM" | "SIGKILL" | "SIGSTOP" | "SIGCONT";

export interface Launch {
  readonly program: string;
  readonly args: readonly string[];
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** Keeps stdin open for {@linkcode NodeProcess.write}, until either process ends. */
  readonly hasInput?: boolean;
  readonly onLine: (line: string, stream: "stdout" | "stderr") => void;
}

export interface Exit {
  /** The exit code. It is not 0 if a signal ended the process. */
  readonly code: number;
  /** How the process ended, such as `code 1` or `SIGKILL`. */
  readonly reason: string;
}

interface Child {
  readonly pid: number | undefined;
  /** The lines of output, without their line endings. */
  readonly stdout: AsyncIterable<string>;
  readonly stderr: AsyncIterable<string>;
  readonly exited: Promise<Exit>;
  /** Writes to the process's stdin. Like `signal()`, this does nothing once the process has exited. */
  write(text: string): void;
  signal(signal: Signal): void;
}

type Spawn = (launch: Launch) => Child;

/** One node's process, across restarts. */
export class NodeProcess {
  readonly id: number;
  readonly #spawn: Spawn;
  #running: { readonly child: Child; readonly exited: Promise<Exit> } | undefined;
  #recentLines: readonly string[] = [];

  /** @param spawn from {@linkcode loadSpawn}, if the runtime may not be Deno */
  constructor(id: number, spawn: Spawn = spawnOnDeno) {
    this.id = id;
    this.#spawn = spawn;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** @throws {RangeError} if the node is not running */
  get pid(): number {
    const pid = this.#running?.child.pid;
    if (pid === undefined) throw new RangeError(`node ${this.id} is not running`);
    return pid;
  }

  /** The last lines on stderr, for failure reports. */
  get recentLines(): readonly string[] {
    return this.#recentLines;
  }

  /** Resolves when the node's current process has exited. Undefined if the node is not running. */
  get exited(): Promise<Exit> | undefined {
    return this.#running?.exited;
  }

  /** Starts the process at once. Resolves when it has exited and all of its output has been read. */
  launch(launch: Launch): Promise<Exit> {
    if (this.isRunning) throw new RangeError(`node ${this.id} is already running`);
    const child = this.#spawn(launch);
    const exited = Promise.all([
      child.exited,
      forEachLine(child.stdout, (line) => launch.onLine(line, "stdout")),
      forEachLine(child.stderr, (line) => {
        this.#recentLines = [...this.#recentLines, line].slice(-KEPT_LOG_LINES);
        launch.onLine(line, "stderr");
      }),
    ]).then(([exit]) => {
      this.#running = undefined;
      return exit;
    });
    this.#running = { child, exited };
    return exited;
  }

  write(text: string): void {
    this.#running?.child.write(text);
  }

  signal(signal: Signal): void {
    this.#running?.child.signal(signal);
  }

  /** Sends a signal and resolves to the exit code. Rejects if the node is not running. */
  async stop(signal: Signal): Promise<number> {
    const { exited } = this;
    if (exited === undefined) throw new RangeError(`node ${this.id} is not running`);
    this.signal(signal);
    return (await exited).code;
  }

  /** Crashes the node with SIGKILL, if it is running. */
  async kill(): Promise<void> {
    if (this.isRunning) await this.stop("SIGKILL");
  }
}

/**
 * Returns the current runtime's way to start a process. Deno has `node:child_process` too, but that needs
 * permission to read the whole environment, which the CLI lacks.
 */
export async function loadSpawn(): Promise<Spawn> {
  if ("Deno" in globalThis) return spawnOnDeno;
  const { spawn } = await import("node:child_process");
  const { createInterface } = await import("node:readline");
  return ({ program, args, env, hasInput }) => {
    const child = spawn(program, args, { env: { ...globalThis.process.env, ...env } });
    child.stdin.on("error", () => {}); // a write fails if the child has died, which `exited` reports
    if (!hasInput) child.stdin.end();
    return {
      pid: child.pid,
      stdout: createInterface({ input: child.stdout, crlfDelay: Infinity }),
      stderr: createInterface({ input: child.stderr, crlfDelay: Infinity }),
      exited: new Promise((resolve) => {
        child.on("error", ({ message }) => resolve({ code: 1, reason: message }));
        child.on("exit", (code, signal) => resolve({ code: code ?? 1, reason: signal ?? `code ${code}` }));
      }),
      write: (text) => child.stdin.write(text),
      signal: (signal) => child.kill(signal),
    };
  };
}

function spawnOnDeno({ program, args, env, hasInput }: Launch): Child {
  const child = new Deno.Command(program, {
    args: [...args],
    env: { ...env },
    stdin: hasInput ? "piped" : "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const input = hasInput ? child.stdin.getWriter() : undefined;
  return {
    pid: child.pid,
    stdout: readLines(child.stdout),
    stderr: readLines(child.stderr),
    exited: child.status.then(async ({ code, signal }: Deno.CommandStatus) => {
      await input?.close().catch(() => {});
      return { code, reason: signal ?? `code ${code}` };
    }),
    // A write fails if the child has died, which `exited` reports.
    write: (text) => input?.write(new TextEncoder().encode(text)).catch(() => {}),
    signal(signal) {
      try {
        child.kill(signal);
      } catch (error) {
        if (!(error instanceof TypeError || error instanceof Deno.errors.NotFound)) throw error;
      }
    },
  };
}

async function forEachLine(lines: AsyncIterable<string>, use: (line: string) => void): Promise<void> {
  for await (const line of lines) use(line);
}

async function* readLines(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  const { createInterface } = await import("node:readline");
  const { Readable } = await import("node:stream");
  yield* createInterface({ input: Readable.from(chunks), crlfDelay: Infinity });
}
