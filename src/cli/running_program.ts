/**
 * A program that runs under a lock, with all that it has started. A shell that a signal ends leaves its commands
 * behind, and they must not work on when another has the lock.
 *
 * A process is found through its parent. One whose parent has ended before is not found: a process group would keep
 * it, but would take the terminal away from the program.
 *
 * @module
 */
import { killAll, survivorsOf } from "./process_tree.ts";

/** How often to look whether the processes that a program has left behind have ended. */
const LOOK_MS = 100;

export class RunningProgram {
  readonly #child: Deno.ChildProcess;
  /** The processes that get signals: the program, and after its death those that it has left behind. */
  #heads: readonly number[];
  /** The last signal that was passed on, and the processes that there were just before. */
  #passed: Promise<{ readonly signal: Deno.Signal; readonly all: readonly number[] }> | undefined;

  constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#heads = [child.pid];
  }

  /** Passes a signal on. A program that handles it decides itself what becomes of its processes. */
  pass(signal: Deno.Signal): void {
    this.#passed = this.#all().then((all) => {
      killAll(this.#heads, signal);
      return { signal, all };
    });
  }

  /** Waits for the program. If a signal from here has killed it, its processes get that too, and are waited for. */
  async exitCode(): Promise<number> {
    const { code, signal } = await this.#child.status;
    const passed = await this.#passed;
    if (passed?.signal !== signal) return code;
    this.#heads = await survivorsOf(passed.all);
    killAll(this.#heads, passed.signal);
    while (this.#heads.length > 0) {
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
      this.#heads = await survivorsOf(this.#heads);
    }
    return code;
  }

  /** Ends the program and all its processes. Those that do not react are killed after `graceMs`. */
  async end(graceMs: number): Promise<void> {
    const deadline = new Promise((resolve) => setTimeout(resolve, graceMs));
    const all = await this.#all();
    killAll(all, "SIGTERM");
    await deadline;
    const known = [...all, ...this.#heads];
    killAll(known, "SIGSTOP"); // they may have started more meanwhile, and must not while those are listed
    killAll([...known, ...await survivorsOf(known)], "SIGKILL");
  }

  async #all(): Promise<number[]> {
    return [...new Set([...this.#heads, ...await survivorsOf(this.#heads)])];
  }
}
