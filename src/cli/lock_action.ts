/**
 * `client lock` and `client elect` run a program while they hold a lock.
 *
 * @module
 */
import { type Lock, LockBusyError } from "../client/mod.ts";
import type { ActionContext } from "./client_context.ts";
import { EXIT_CODES, UsageError } from "./errors.ts";
import { killAll, processTree } from "./process_tree.ts";
import type { CommandLine } from "./self.ts";
import { storeOf } from "./store_access.ts";
import { durationMs } from "./values.ts";

/** How long others wait for the lock after this machine has fallen silent. */
const DEFAULT_TTL_MS = 10_000;
/**
 * The part of that time which a program gets to end by itself after the lock is lost. Soon afterwards others can have
 * the lock.
 */
const GRACE_PART = 0.1;
/**
 * Signals that ask a process to stop, with their exit codes. A signal from a terminal also reaches the program
 * directly.
 */
const SIGNALS = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const;
type Signal = keyof typeof SIGNALS;

export async function lock(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, given: { values } } = context;
  const [name = "", program = "", ...args] = words;
  // A limit for the whole command also limits the wait for the lock.
  const limit = ["wait", "timeout"].find((name) => values.has(name)) ?? "";
  const [wait, ttl] = [values.get(limit), values.get("ttl")];
  const ttlMs = ttl === undefined ? DEFAULT_TTL_MS : durationMs("ttl", ttl);
  const store = storeOf(context);
  const signals = new SignalRelay();
  try {
    const holder = await store.holder(name);
    if (holder !== undefined) {
      io.err(`waits for ${name}: ${holder.value} has it, with token ${holder.token}\n`);
    }
    const held = await store.lock(name, {
      signal: signals.asked,
      value: `process ${Deno.pid}`,
      ...(wait === undefined ? {} : { timeoutMs: durationMs(limit, wait) }),
      ttlMs,
    });
    await using _released = held;
    return await runWhileHeld(context, { held, graceMs: ttlMs * GRACE_PART }, { program, args }, signals);
  } catch (error) {
    if (signals.exitCode !== undefined) return signals.exitCode;
    if (error instanceof LockBusyError) {
      const holder = await store.holder(name).catch(() => undefined);
      if (holder !== undefined) throw new LockBusyError(`${error.message}: ${holder.value} has it`);
    }
    throw error;
  } finally {
    signals[Symbol.dispose]();
  }
}

async function runWhileHeld(
  { io }: ActionContext,
  { held, graceMs }: { readonly held: Lock; readonly graceMs: number },
  { program, args }: CommandLine,
  signals: SignalRelay,
): Promise<number> {
  const child = start({ program, args }, held.token);
  signals.passOnTo(child);
  let ending: Promise<void> | undefined;
  const end = () => {
    io.err(`drafty: ${reasonOf(held.signal.reason)}: ${program} is ended\n`);
    ending = endAll(child, graceMs);
  };
  if (held.signal.aborted) end();
  else held.signal.addEventListener("abort", end);
  const { code } = await child.status;
  held.signal.removeEventListener("abort", end);
  await ending;
  return held.signal.aborted ? EXIT_CODES.lost : code;
}

/** Ends a program and everything that it has started. Processes that do not react are killed after `graceMs`. */
async function endAll({ pid, status }: Deno.ChildProcess, graceMs: number): Promise<void> {
  const deadline = new Promise((resolve) => setTimeout(resolve, graceMs));
  const all = await processTree(pid);
  killAll(all, "SIGTERM");
  await deadline;
  killAll(all, "SIGKILL");
  await status;
}

function start({ program, args }: CommandLine, token: string): Deno.ChildProcess {
  try {
    return new Deno.Command(program, {
      args: [...args],
      env: { DRAFTY_LOCK_TOKEN: token },
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
  } catch (error) {
    throw new UsageError(`${program} cannot be run: ${reasonOf(error)}; give a program that can, after --`);
  }
}

/** Passes signals that ask this process to stop on to the program. The lock is released when the program has ended. */
class SignalRelay implements Disposable {
  readonly #asked = new AbortController();
  readonly #listeners: (readonly [Signal, () => void])[];
  #child: Deno.ChildProcess | undefined;
  /** The exit code for the signal that has ended the wait. */
  exitCode: number | undefined;

  constructor() {
    this.#listeners = (Object.keys(SIGNALS) as Signal[]).map((signal) =>
      [signal, () => this.#handleSignal(signal)] as const
    );
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Aborted by the first signal, as long as no program runs that could receive it. */
  get asked(): AbortSignal {
    return this.#asked.signal;
  }

  passOnTo(child: Deno.ChildProcess): void {
    this.#child = child;
  }

  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #handleSignal(signal: Signal): void {
    if (this.#child === undefined) {
      this.exitCode = SIGNALS[signal];
      this.#asked.abort();
    } else if (signal !== "SIGINT" || !Deno.stdin.isTerminal()) killAll([this.#child.pid], signal);
  }
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message.replace(/ \(os error \d+\).*$/s, "") : String(error);
}
