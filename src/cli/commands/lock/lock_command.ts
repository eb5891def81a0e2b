/**
 * `drafty lock` and `drafty elect` run a program while holding a lock.
 *
 * @module
 */
import { type Lock, LockBusyError, type LockHolder } from "../../../client/mod.ts";
import { systemErrorMessage } from "../../../text/mod.ts";
import { flag, option } from "../../arguments.ts";
import { type ClientContext, defineClientCommand } from "../../command.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { printable } from "../../formats/render.ts";
import { isHangupIgnored } from "../../hangup.ts";
import { DATABASE } from "../../options.ts";
import type { CommandLine } from "../../self.ts";
import { duration, HOUR_MS } from "../../values.ts";
import { openDatabase } from "../client/connection.ts";
import { DescendantMarker } from "./descendant_marker.ts";
import { LockPipe } from "./lock_pipe.ts";
import { ProcessGuard } from "./process_guard.ts";
import { runShellSync, SHELL } from "./process_tree.ts";
import { type OrphanPolicy, type ProgramListener, RunningProgram } from "./running_program.ts";
import { SignalRelay } from "./signal_relay.ts";
import { requirePosix } from "../../../platform/operating_system.ts";

/** The default TTL of the lock's lease: roughly how long the lock stays held after this host fails. */
const DEFAULT_TTL_MS = 10_000;
/**
 * The grace period between SIGTERM and SIGKILL when the lock is lost, as a fraction of the TTL. It is short
 * because another client can acquire the lock soon after.
 */
const GRACE_FRACTION = 0.1;

const OPTIONS = {
  maxWait: option(
    "TIME",
    "exit with code 8 if not acquired in time; 0s tries once (default: --timeout if set, otherwise no limit)",
    duration(0, HOUR_MS),
  ),
  ttl: option(
    "TIME",
    "lease TTL: how long others wait if this host fails (default: 10s)",
    duration(1, HOUR_MS),
  ),
  leaveRunning: flag("release the lock when the program exits, and leave descendants such as pm2 running"),
  db: DATABASE,
};

const COMMON = {
  parameters: ["NAME", "COMMAND..."],
  handlesSignals: true,
  longRunning: true,
  unavailableInRepl: "the program it runs needs the terminal",
  options: OPTIONS,
};

const lock = defineClientCommand({
  ...COMMON,
  name: "lock",
  summary: "run a program while holding a distributed lock",
  usage: ["lock NAME [--max-wait TIME] [--ttl TIME] [--db NAME] -- COMMAND..."],
  details: `On Linux, descendants hold the lock too: those that keep the descriptor they inherit, as with
flock(1), and those in drafty's session. The rest are left running, unless a signal ends the program.

Exits with the program's exit code, 8 if the wait timed out, or 9 if the lock was lost. When the lock is
lost, the program and its descendants receive SIGTERM, then SIGKILL. If drafty dies, even by SIGKILL, a
guard process kills them. Other signals are forwarded, except a hangup under nohup.

The program can outlive the lock if drafty is stopped (SIGSTOP), or if the guard is killed too.

A paused program cannot notice that it has lost the lock. DRAFTY_FENCING_TOKEN therefore holds a fencing
token, which increases with each holder. The protected resource should reject a token lower than one it
has seen. For keys in drafty, pass it as the fence of drafty atomic.`,
  examples: ["drafty lock deploy -- ./deploy.sh", "drafty lock nightly --max-wait 0s -- make backup"],
  run: (context) => runLocked(context, "lock"),
});

const elect = defineClientCommand({
  ...COMMON,
  name: "elect",
  summary: "run a program on one host at a time, with failover",
  usage: ["elect NAME [--max-wait TIME] [--ttl TIME] [--db NAME] -- COMMAND..."],
  details:
    `Run it on several hosts: the next takes over when one exits or fails. It works like drafty lock, but
terminates the descendants that the program leaves behind, even daemons, with SIGTERM and, after the TTL, SIGKILL.`,
  examples: ["drafty elect scheduler -- ./scheduler"],
  run: (context) => runLocked(context, "elect"),
});

export default [lock, elect];

async function runLocked(context: ClientContext<typeof OPTIONS>, command: "lock" | "elect"): Promise<number> {
  requirePosix("running a program under a lock");
  const { io, words: [name = "", program = "", ...args] } = context;
  const { db, ttl: ttlMs = DEFAULT_TTL_MS, maxWait: timeoutMs = context.args.timeout } = context.args;
  // An election must fail over, so it cannot wait for a process that never exits.
  const policy: OrphanPolicy = command === "elect"
    ? { action: "terminate", killAfterMs: ttlMs }
    : { action: "wait" };
  const orphans: OrphanPolicy = context.args.leaveRunning ? { ...policy, action: "leave" } : policy;
  const store = openDatabase(context, db);
  const signals = new SignalRelay();
  try {
    // This lookup has a timeout even if the wait for the lock has none, so that a wrong address fails instead
    // of waiting forever.
    const holder = await store.lockHolder(name, {
      signal: signals.cancelled,
      timeoutMs: Math.max(timeoutMs ?? 0, context.timeoutMs),
    });
    if (holder !== undefined && timeoutMs !== 0) {
      io.err(
        `waiting for ${name}: held by ${
          printable(describeHolder(holder))
        } (fencing token ${holder.fencingToken})\n`,
      );
    }
    const held = await store.lock(name, {
      signal: signals.cancelled,
      value: `process ${Deno.pid}`,
      timeoutMs,
      ttlMs,
    });
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => release(context, held));
    return await runWhileHeld(
      context,
      { held, orphans, graceMs: ttlMs * GRACE_FRACTION },
      { program, args },
      signals,
    );
  } catch (error) {
    if (signals.exitCode !== undefined) return signals.exitCode;
    if (error instanceof LockBusyError) {
      const holder = await store.lockHolder(name).catch(() => undefined);
      if (holder !== undefined) {
        throw new LockBusyError(
          timeoutMs === 0
            ? `${name} is held by ${describeHolder(holder)}`
            : `timed out after ${timeoutMs} ms waiting for ${name}: held by ${describeHolder(holder)}`,
        );
      }
    }
    throw error;
  } finally {
    signals[Symbol.dispose]();
  }
}

/**
 * Releases the lock. If that fails, prints why the lock stays taken, since the next holder then has to wait.
 */
async function release({ io, calls, showClientWarnings }: ClientContext, held: Lock): Promise<void> {
  // Show the client's warnings, which is how it reports that the cluster rejected the release.
  showClientWarnings((line) => io.err(`${line}\n`));
  await held.release();
  // A lease that is still listed could not be revoked. The client would keep retrying, but this process is
  // about to exit, so tell the user.
  if (calls.leasesToRevokeOnClose.size > 0) {
    io.err(
      `drafty: gave up releasing ${held.name}: the cluster is unavailable, so the lock is left to expire\n`,
    );
  }
}

/** Names a lock's holder for a message. The holder's `text` is empty unless it passed the `value` option. */
function describeHolder({ text }: LockHolder): string {
  return text === "" ? "another client" : text;
}

async function runWhileHeld(
  { io }: ClientContext,
  { held, orphans, graceMs }: {
    readonly held: Lock;
    readonly orphans: OrphanPolicy;
    readonly graceMs: number;
  },
  { program, args }: CommandLine,
  signals: SignalRelay,
): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const guard = startGuard(cleanup);
  const { pipe } = guard.marker;
  if (pipe !== undefined && pipe.inode === undefined) {
    io.err(
      `drafty: /proc does not show drafty's descriptors, so children of ${program} may outlive the lock\n`,
    );
  }
  const child = start({ program, args }, held.fencingToken, guard);
  const running = new RunningProgram(child, guard, createListener(io, program, held));
  signals.forwardTo((signal, isFromTerminal) => running.forward(signal, isFromTerminal));
  let termination: Promise<void> | undefined;
  const terminate = () => {
    io.err(`drafty: ${systemErrorMessage(held.signal.reason)}; terminating ${program}\n`);
    termination = running.terminate(graceMs);
  };
  if (held.signal.aborted) terminate();
  else held.signal.addEventListener("abort", terminate);
  const code = await running.exitCode(orphans);
  held.signal.removeEventListener("abort", terminate);
  await (termination ?? guard.dismiss());
  return held.signal.aborted ? EXIT_CODES.lockLost : code;
}

/** Returns a listener that reports on standard error. */
function createListener(io: ClientContext["io"], program: string, held: Lock): ProgramListener {
  const runsOn = () => held.signal.aborted ? "runs on without the lock" : "runs on";
  const fix = "run drafty lock as the same user as its program";
  return {
    onWaiting(holders, isEnding) {
      const list = holders.map(({ pid, name }) => name === "" ? pid : `${pid} (${printable(name)})`).join(
        ", ",
      );
      const subject = holders.length > 0
        ? `these child processes of ${program} exit: ${list}`
        : `a child process of ${program} exits, which this user cannot see`;
      io.err(`holding the lock until ${subject}${isEnding ? "" : "; --leave-running would not wait"}\n`);
    },
    onDenied(signal, pids) {
      io.err(
        `drafty: not permitted to send ${signal} to pid ${
          pids.join(", ")
        }, so ${program} ${runsOn()}; ${fix}\n`,
      );
    },
    onNotFound() {
      io.err(
        `drafty: cannot find a process that has the lock's descriptor, so ${program} ${runsOn()}; ${fix}\n`,
      );
    },
  };
}

/** Starts the helper processes. `cleanup` stops the one that reads the lock's pipe. */
function startGuard(cleanup: AsyncDisposableStack): ProcessGuard {
  try {
    const pipe = Deno.build.os === "linux" ? cleanup.use(new LockPipe()) : undefined;
    return new ProcessGuard(new DescendantMarker(pipe));
  } catch (error) {
    throw new UsageError(
      `cannot start the guard process: ${systemErrorMessage(error)}; lock needs to run ${SHELL}`,
    );
  }
}

/** Prints the path of nohup, if the program $1 exists. */
const FIND_NOHUP = `case $1 in */*) [ -f "$1" ] && [ -x "$1" ] ;; *) command -v -- "$1" >/dev/null ;; esac &&
  command -v nohup`;

/**
 * Returns the words that make `program` ignore SIGHUP, which it no longer inherits once Deno listens for
 * that. There are none for a program that cannot run, so that starting it fails as usual.
 */
function findHangupWrapper(program: string): string[] {
  const nohup = runShellSync(FIND_NOHUP, [program])?.trim();
  if (!nohup) return [];
  // A shell drops variables with names such as `log.level`, but nohup would redirect a terminal.
  const hasTerminal = [Deno.stdin, Deno.stdout, Deno.stderr].some((stream) => stream.isTerminal());
  return hasTerminal ? [SHELL, "-c", `trap '' HUP; exec "$@"`, "drafty"] : [nohup];
}

function start({ program, args }: CommandLine, token: string, guard: ProcessGuard): Deno.ChildProcess {
  const [executable = "", ...rest] = [...isHangupIgnored ? findHangupWrapper(program) : [], program, ...args];
  try {
    return guard.marker.spawn(executable, {
      args: rest,
      env: { DRAFTY_FENCING_TOKEN: token },
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    });
  } catch (error) {
    void guard.dismiss();
    throw new UsageError(
      `cannot run ${program}: ${systemErrorMessage(error)}; specify an executable after --`,
    );
  }
}
