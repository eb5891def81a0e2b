/**
 * Supervises the process tree of a program that runs under a lock. A killed shell leaves orphans, which must
 * not keep running once another client holds the lock.
 *
 * @module
 */
import type { ProcessGuard } from "./process_guard.ts";
import { findLiveProcesses, killAll, processTree } from "./process_tree.ts";

/** Polling interval while waiting for orphans to exit. */
const POLL_MS = 100;
/** The number of polls after which the user is told about orphaned processes that have not exited yet. */
const QUIET_POLLS = 10;
/**
 * How long the pids that were listed for one forwarded signal are carried over to the next signal. Older pids
 * may have been reused.
 */
const MAX_PID_AGE_MS = 5_000;

/** Receives the processes that this user was not permitted to signal. They keep running. */
type DeniedListener = (signal: Deno.Signal, pids: readonly number[]) => void;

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
   */
  forward(signal: Deno.Signal): void {
    this.#forwarding = this.#forwarding.then(async () => {
      if (performance.now() - this.#knownAtMs > MAX_PID_AGE_MS) this.#knownPids = [];
      this.#knownAtMs = performance.now();
      this.#knownPids = await findLiveProcesses([...this.#roots, ...this.#knownPids]);
      this.#forwarded.add(signal);
      this.#signal(this.#roots, signal);
    });
  }

  /**
   * Waits for the program to exit. If it was killed by a signal, also sends SIGTERM to its orphans and waits
   * for them.
   *
   * @param onWaiting called with the orphans that are slow to exit
   */
  async exitCode(onWaiting: (pids: readonly number[]) => void): Promise<number> {
    const { code, signal } = await this.#child.status;
    await this.#forwarding;
    if (signal === null || (this.#terminating.length > 0 && !this.#forwarded.has(signal))) return code;
    // Find the program's orphans. `#knownPids` was listed just before a signal was forwarded, but Ctrl-C
    // reaches the program directly and may kill it before that listing. So also search for processes that
    // have inherited the guard's marker variable in their environment.
    this.#roots = await findLiveProcesses(
      this.#forwarded.has(signal) ? this.#knownPids : [],
      this.#guard.marker,
    );
    // Always send SIGTERM, whichever signal killed the program: the background jobs of a shell ignore SIGINT.
    this.#signal(this.#roots, "SIGTERM");
    for (let polls = 1; this.#roots.length > 0; polls++) {
      this.#updateGuard();
      if (polls === QUIET_POLLS) onWaiting(this.#roots);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      this.#roots = await findLiveProcesses(this.#roots);
    }
    return code;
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
