/**
 * `drafty lock` and `drafty elect` run a program while holding a lock.
 *
 * @module
 */
import { type Lock, LockBusyError } from "../../../client/mod.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { ProcessGuard } from "./process_guard.ts";
import { SHELL } from "./process_tree.ts";
import { printable } from "../../formats/render.ts";
import { RunningProgram } from "./running_program.ts";
import type { CommandLine } from "../../self.ts";
import { SignalRelay } from "./signal_relay.ts";
import { createStore } from "../client/store_access.ts";
import { parseDurationMs } from "../../values.ts";

/** How long the lock stays held after this host fails. */
const DEFAULT_TTL_MS = 10_000;
/**
 * The fraction of the TTL between SIGTERM and SIGKILL when the lock is lost. Another client can acquire it
 * soon after.
 */
const GRACE_FRACTION = 0.1;

export async function lock(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, args: { values } } = context;
  const [name = "", program = "", ...args] = words;
  // --wait defaults to --timeout.
  const limit = ["wait", "timeout"].find((name) => values.has(name)) ?? "";
  const [wait, ttl] = [values.get(limit), values.get("ttl")];
  const ttlMs = ttl === undefined ? DEFAULT_TTL_MS : Math.round(parseDurationMs("ttl", ttl));
  const timeoutMs = wait === undefined ? undefined : parseDurationMs(limit, wait, 0);
  const store = createStore(context, values.get("db"));
  const signals = new SignalRelay();
  try {
    // An unreachable cluster is an error even without --wait, since the address may be wrong.
    const holder = await store.lockHolder(name, {
      signal: signals.cancelled,
      timeoutMs: Math.max(timeoutMs ?? 0, context.timeoutMs),
    });
    if (holder !== undefined && timeoutMs !== 0) {
      io.err(
        `waiting for ${name}: held by ${printable(holder.text)} (fencing token ${holder.fencingToken})\n`,
      );
    }
    const held = await store.lock(name, {
      signal: signals.cancelled,
      value: `process ${Deno.pid}`,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ttlMs,
    });
    await using _released = held;
    return await runWhileHeld(context, { held, graceMs: ttlMs * GRACE_FRACTION }, { program, args }, signals);
  } catch (error) {
    if (signals.exitCode !== undefined) return signals.exitCode;
    if (error instanceof LockBusyError) {
      const holder = await store.lockHolder(name).catch(() => undefined);
      if (holder !== undefined) {
        throw new LockBusyError(
          timeoutMs === 0
            ? `${name} is held by ${holder.text}`
            : `timed out after ${timeoutMs} ms waiting for ${name}: held by ${holder.text}`,
        );
      }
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
  const guard = startGuard();
  const running = new RunningProgram(start({ program, args }, held.fencingToken, guard), guard);
  signals.forwardTo((signal) => running.forward(signal));
  let termination: Promise<void> | undefined;
  const terminate = () => {
    io.err(`drafty: ${errorMessage(held.signal.reason)}; terminating ${program}\n`);
    termination = running.terminate(graceMs);
  };
  if (held.signal.aborted) terminate();
  else held.signal.addEventListener("abort", terminate);
  const code = await running.exitCode((pids) =>
    io.err(`holding the lock until these child processes of ${program} exit: ${pids.join(", ")}\n`)
  );
  held.signal.removeEventListener("abort", terminate);
  await (termination ?? guard.dismiss());
  return held.signal.aborted ? EXIT_CODES.lockLost : code;
}

function startGuard(): ProcessGuard {
  try {
    return new ProcessGuard();
  } catch (error) {
    throw new UsageError(
      `cannot start the guard process: ${errorMessage(error)}; lock and elect need to run ${SHELL}`,
    );
  }
}

function start({ program, args }: CommandLine, token: string, guard: ProcessGuard): Deno.ChildProcess {
  try {
    return new Deno.Command(program, {
      args: [...args],
      env: { [guard.marker]: "1", DRAFTY_FENCING_TOKEN: token },
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
  } catch (error) {
    void guard.dismiss();
    throw new UsageError(`cannot run ${program}: ${errorMessage(error)}; specify an executable after --`);
  }
}

function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message.replace(/ \(os error \d+\).*$/s, "") : String(error);
}
