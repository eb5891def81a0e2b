/**
 * Supervises the process tree of a program that runs under a lock. A shell can leave orphans, which must not
 * keep running once another client holds the lock.
 *
 * @module
 */
import type { ProcessGuard } from "./process_guard.ts";
import { findLiveProcesses, killAll, processTree } from "./process_tree.ts";

/** Polling interval while waiting for orphans to exit. */
const POLL_MS = 100;
/** The number of polls after which the user is told about orphaned processes that have not exited yet. */
const QUIET_POLLS = 3;
/**
 * How long the pids that were listed for one forwarded signal are carried over to the next signal. Older pids
 * may have been reused.
 */
const MAX_PID_AGE_MS = 5_000;

/** Receives the processes that this user was not permitted to signal. They keep running. */
type DeniedListener = (signal: Deno.Signal, pids: readonly number[]) => void;

/** What happens to the processes that a program leaves behind, before the lock is released. */
export interface OrphanPolicy {
  /** What to do after a normal exit. If a signal killed the program, they are always terminated. */
  readonly action: "wait" | "terminate" | "leave";
  /** The time after which those that are still running get SIGKILL, if any. */
  readonly killAfterMs?: number;
}

export class RunningProgram {
  readonly #child: Deno.ChildProcess;
  readonly #guard: ProcessGuard;
  readonly #onDenied: DeniedListener;
  /** The processes to signal: the program or, after it dies, its orphans. */
  #roots: readonly number[];
  /** The signals forwarded so far. `#knownPids` holds the process tree from just before they were sent. */
  readonly #forwarded = new Set<Deno.Signal>();
  #knownPids: readonly number[] = [];
  #knownAtMs = 0;
  /** The processes that got SIGTERM when the lock was lost. */
  #terminating: readonly number[] = [];
  #forwarding = Promise.resolve();
  #hasExited = false;

  constructor(child: Deno.ChildProcess, guard: ProcessGuard, onDenied: DeniedListener) {
    this.#onDenied = onDenied;
    this.#guard = guard;
    this.#child = child;
    this.#roots = [child.pid];
    this.#updateGuard();
  }

  /**
   * Forwards a signal to the program or, after it has died, to its orphans. Their descendants are not
   * signalled: a program that handles the signal is responsible for its children.
   *
   * @param isFromTerminal whether the terminal has sent the signal to the program too
   */
  forward(signal: Deno.Signal, isFromTerminal = false): void {
    // The background jobs of a shell ignore SIGINT and SIGQUIT, so Ctrl-C could not end the wait for them.
    if (this.#hasExited && (signal === "SIGINT" || signal === "SIGQUIT")) signal = "SIGTERM";
    else if (isFromTerminal) return;
    this.#forwarding = this.#forwarding.then(async () => {
      if (performance.now() - this.#knownAtMs > MAX_PID_AGE_MS) this.#knownPids = [];
      this.#knownAtMs = performance.now();
      this.#knownPids = await findLiveProcesses([...this.#roots, ...this.#knownPids]);
      this.#forwarded.add(signal);
      this.#signal(this.#roots, signal);
    });
  }

  /**
   * Waits for the program to exit, and then for its orphans.
   *
   * @param onWaiting called with the orphans that are slow to exit
   */
  async exitCode(
    { action, killAfterMs = Infinity }: OrphanPolicy,
    onWaiting: (pids: readonly number[]) => void,
  ): Promise<number> {
    const { code, signal } = await this.#child.status;
    await this.#forwarding;
    const wasForwarded = signal !== null && this.#forwarded.has(signal);
    if ((this.#terminating.length > 0 && !wasForwarded) || (signal === null && action === "leave")) {
      return code;
    }
    // `#knownPids` was listed before the signal was forwarded, so it includes orphans without the marker.
    this.#roots = await this.#findOrphans(wasForwarded ? this.#knownPids : []);
    this.#hasExited = true;
    // Always send SIGTERM, whichever signal killed the program: the background jobs of a shell ignore SIGINT.
    if (signal !== null || action === "terminate" || this.#forwarded.has("SIGTERM")) {
      this.#signal(this.#roots, "SIGTERM");
    }
    const killAtMs = performance.now() + killAfterMs;
    for (let polls = 1; this.#roots.length > 0; polls++) {
      this.#updateGuard();
      if (polls === QUIET_POLLS) onWaiting(this.#roots);
      if (performance.now() >= killAtMs) killAll(this.#roots, "SIGKILL");
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      const live = await findLiveProcesses(this.#roots);
      // The last orphan may have left orphans of its own.
      this.#roots = live.length > 0 ? live : await this.#findOrphans([]);
    }
    return code;
  }

  /** Returns the live `known` processes and those with the guard's marker, and their descendants. */
  async #findOrphans(known: readonly number[]): Promise<number[]> {
    const found = await findLiveProcesses(known, this.#guard.marker);
    // Look again, because a search misses a process that is in exec(), or that forks and exits meanwhile.
    return found.length > 0 ? found : await findLiveProcesses([], this.#guard.marker);
  }

  /** Sends SIGTERM to the process tree, then SIGKILL after `graceMs`. */
  async terminate(graceMs: number): Promise<void> {
    const deadline = new Promise((resolve) => setTimeout(resolve, graceMs));
    this.#terminating = await processTree(...this.#roots);
    this.#updateGuard();
    this.#signal(this.#terminating, "SIGTERM");
    await deadline;
    const known = [...this.#terminating, ...this.#roots];
    // Freeze the processes, so that they cannot fork while their descendants are being listed and killed.
    killAll(known, "SIGSTOP");
    await this.#guard.kill();
    // `kill()` above has the guard process kill the tree. Kill it from here too, in case the guard is dead.
    killAll(await processTree(...known), "SIGKILL");
  }

  #signal(pids: readonly number[], signal: Deno.Signal): void {
    const denied = killAll(pids, signal);
    if (denied.length > 0) this.#onDenied(signal, denied);
  }

  #updateGuard(): void {
    this.#guard.track([...this.#roots, ...this.#terminating]);
  }
}
