/**
 * A program that runs under a lock, with all that it has started. A shell that a signal ends leaves its commands
 * behind, and they must not work on when another has the lock.
 *
 * @module
 */
import type { ProcessGuard } from "./process_guard.ts";
import { killAll, processTree, survivorsOf } from "./process_tree.ts";

/** How often to look whether the processes that a program has left behind have ended. */
const LOOK_MS = 100;
/** After so many looks, people are told what is waited for. */
const QUIET_LOOKS = 10;
/** An older list of pids is not carried over to the next signal: the pids may have been reused. */
const MAX_PID_AGE_MS = 5_000;

export class RunningProgram {
  readonly #child: Deno.ChildProcess;
  readonly #guard: ProcessGuard;
  /** The processes that get signals: the program, and after its death those that it has left behind. */
  #heads: readonly number[];
  /** The signals that were passed on, and the processes that there were just before any of them. */
  readonly #passed = new Set<Deno.Signal>();
  #known: readonly number[] = [];
  #knownAtMs = 0;
  /** The processes that got SIGTERM when the lock was lost. */
  #terminating: readonly number[] = [];
  #passing = Promise.resolve();

  constructor(child: Deno.ChildProcess, guard: ProcessGuard) {
    this.#guard = guard;
    this.#child = child;
    this.#heads = [child.pid];
    this.#updateGuard();
  }

  /** Passes a signal on. A program that handles it decides itself what becomes of its processes. */
  pass(signal: Deno.Signal): void {
    this.#passing = this.#passing.then(async () => {
      if (performance.now() - this.#knownAtMs > MAX_PID_AGE_MS) this.#known = [];
      this.#knownAtMs = performance.now();
      this.#known = await survivorsOf([...this.#heads, ...this.#known]);
      this.#passed.add(signal);
      killAll(this.#heads, signal);
    });
  }

  /**
   * Waits for the program. If a signal has killed it, its processes are asked to end, and are waited for.
   *
   * @param waitsFor hears of those processes
   */
  async exitCode(waitsFor: (pids: readonly number[]) => void): Promise<number> {
    const { code, signal } = await this.#child.status;
    await this.#passing;
    if (signal === null || (this.#terminating.length > 0 && !this.#passed.has(signal))) return code;
    // A signal to the process group (Ctrl-C) kills the program before we can list its children; the marker finds them.
    this.#heads = await survivorsOf(this.#passed.has(signal) ? this.#known : [], this.#guard.marker);
    killAll(this.#heads, "SIGTERM"); // the background jobs of a shell ignore SIGINT
    for (let looks = 1; this.#heads.length > 0; looks++) {
      this.#updateGuard();
      if (looks === QUIET_LOOKS) waitsFor(this.#heads);
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
      this.#heads = await survivorsOf(this.#heads);
    }
    return code;
  }

  /** Ends the program and all its processes. Those that do not react are killed after `graceMs`. */
  async end(graceMs: number): Promise<void> {
    const deadline = new Promise((resolve) => setTimeout(resolve, graceMs));
    this.#terminating = await processTree(...this.#heads);
    this.#updateGuard();
    killAll(this.#terminating, "SIGTERM");
    await deadline;
    const known = [...this.#terminating, ...this.#heads];
    killAll(known, "SIGSTOP"); // they may have started more meanwhile, and must not while those are listed
    await this.#guard.kill();
    killAll(await processTree(...known), "SIGKILL"); // in case the guard itself was killed
  }

  #updateGuard(): void {
    this.#guard.track([...this.#heads, ...this.#terminating]);
  }
}
