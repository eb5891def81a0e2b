/**
 * A program that runs under a lock, with all that it has started. A shell that a signal ends leaves its commands
 * behind, and they must not work on when another has the lock.
 *
 * A process is found through its parent. One whose parent has ended before is not found: a process group would keep
 * it, but would take the terminal away from the program.
 *
 * @module
 */
import { killAll, processTree, survivorsOf } from "./process_tree.ts";

/** How often to look whether the processes that a program has left behind have ended. */
const LOOK_MS = 100;
/** After so many looks, people are told what is waited for. */
const QUIET_LOOKS = 10;

export class RunningProgram {
  readonly #child: Deno.ChildProcess;
  /** The processes that get signals: the program, and after its death those that it has left behind. */
  #heads: readonly number[];
  /** The signals that were passed on, and the processes that there were just before any of them. */
  readonly #passed = new Set<Deno.Signal>();
  #known: readonly number[] = [];
  #passing = Promise.resolve();

  constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#heads = [child.pid];
  }

  /** Passes a signal on. A program that handles it decides itself what becomes of its processes. */
  pass(signal: Deno.Signal): void {
    this.#passing = this.#passing.then(async () => {
      this.#known = await survivorsOf([...this.#heads, ...this.#known]);
      this.#passed.add(signal);
      killAll(this.#heads, signal);
    });
  }

  /**
   * Waits for the program. If a signal from here has killed it, its processes are asked to end, and are waited for.
   *
   * @param waitsFor hears of those processes
   */
  async exitCode(waitsFor: (pids: readonly number[]) => void): Promise<number> {
    const { code, signal } = await this.#child.status;
    await this.#passing;
    if (signal === null || !this.#passed.has(signal)) return code;
    this.#heads = await survivorsOf(this.#known);
    killAll(this.#heads, "SIGTERM"); // the background jobs of a shell ignore SIGINT
    for (let looks = 1; this.#heads.length > 0; looks++) {
      if (looks === QUIET_LOOKS) waitsFor(this.#heads);
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
      this.#heads = await survivorsOf(this.#heads);
    }
    return code;
  }

  /** Ends the program and all its processes. Those that do not react are killed after `graceMs`. */
  async end(graceMs: number): Promise<void> {
    const deadline = new Promise((resolve) => setTimeout(resolve, graceMs));
    const all = await processTree(...this.#heads);
    killAll(all, "SIGTERM");
    await deadline;
    const known = [...all, ...this.#heads];
    killAll(known, "SIGSTOP"); // they may have started more meanwhile, and must not while those are listed
    killAll(await processTree(...known), "SIGKILL");
  }
}
