/**
 * `drafty lock` and `drafty elect` run a program while they hold a lock.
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
import { storeOf } from "../client/store_access.ts";
import { durationMs } from "../../values.ts";

/** How long others wait for the lock after this machine has fallen silent. */
const DEFAULT_TTL_MS = 10_000;
/**
 * The part of that time which a program gets to end by itself after the lock is lost. Soon afterwards others can have
 * the lock.
 */
const GRACE_PART = 0.1;

export async function lock(context: ActionContext, words: readonly string[]): Promise<number> {
  const { io, given: { values } } = context;
  const [name = "", program = "", ...args] = words;
  // A limit for the whole command also limits the wait for the lock.
  const limit = ["wait", "timeout"].find((name) => values.has(name)) ?? "";
  const [wait, ttl] = [values.get(limit), values.get("ttl")];
  const ttlMs = ttl === undefined ? DEFAULT_TTL_MS : Math.round(durationMs("ttl", ttl));
  const timeoutMs = wait === undefined ? undefined : durationMs(limit, wait);
  const store = storeOf(context);
  const signals = new SignalRelay();
  try {
    // Without --wait, a cluster that is not there is an error: the address may be wrong.
    const holder = await store.lockHolder(name, {
      signal: signals.asked,
      timeoutMs: Math.max(timeoutMs ?? 0, context.timeoutMs),
    });
    if (holder !== undefined) {
      io.err(`waits for ${name}: ${printable(holder.value)} has it, with token ${holder.fencingToken}\n`);
    }
    const held = await store.lock(name, {
      signal: signals.asked,
      value: `process ${Deno.pid}`,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ttlMs,
    });
    await using _released = held;
    return await runWhileHeld(context, { held, graceMs: ttlMs * GRACE_PART }, { program, args }, signals);
  } catch (error) {
    if (signals.exitCode !== undefined) return signals.exitCode;
    if (error instanceof LockBusyError) {
      const holder = await store.lockHolder(name).catch(() => undefined);
      if (holder !== undefined) {
        throw new LockBusyError(`${name} was not free for ${timeoutMs} ms: ${holder.value} has it`);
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
  signals.passOnTo((signal) => running.pass(signal));
  let ending: Promise<void> | undefined;
  const end = () => {
    io.err(`drafty: ${reasonOf(held.signal.reason)}: ${program} is ended\n`);
    ending = running.end(graceMs);
  };
  if (held.signal.aborted) end();
  else held.signal.addEventListener("abort", end);
  const code = await running.exitCode((pids) =>
    io.err(`keeps the lock until these processes of ${program} have ended: ${pids.join(", ")}\n`)
  );
  held.signal.removeEventListener("abort", end);
  await (ending ?? guard.dismiss());
  return held.signal.aborted ? EXIT_CODES.lost : code;
}

function startGuard(): ProcessGuard {
  try {
    return new ProcessGuard();
  } catch (error) {
    throw new UsageError(
      `cannot start the guard process: ${reasonOf(error)}; lock and elect need to run ${SHELL}`,
    );
  }
}

function start({ program, args }: CommandLine, token: string, guard: ProcessGuard): Deno.ChildProcess {
  try {
    return new Deno.Command(program, {
      args: [...args],
      env: { [guard.marker]: "1", DRAFTY_LOCK_TOKEN: token },
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
  } catch (error) {
    void guard.dismiss();
    throw new UsageError(`${program} cannot be run: ${reasonOf(error)}; give a program that can, after --`);
  }
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message.replace(/ \(os error \d+\).*$/s, "") : String(error);
}
