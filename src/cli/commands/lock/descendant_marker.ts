/**
 * What a program's descendants inherit, so that they can be found after their parent has exited: a descriptor
 * and a soft resource limit with a random value, both on Linux only, and an environment variable.
 *
 * No one of them is enough. Python closes the descriptor in its children, a process loses the variable if it
 * sets its title or is given another environment, and a new login resets both the variable and the limit.
 *
 * @module
 */
import type { LockPipe } from "./lock_pipe.ts";
import { type Marks, runShellSync } from "./process_tree.ts";

/**
 * The limits that can carry a mark, one for each level of nested locks. Linux does not enforce the first two,
 * and as the third, a mark allows a real-time thread 3,000 years of CPU time.
 */
const RESOURCES = ["locks", "rss", "rttime"] as const;
/** The smallest mark. With 18 random digits, it matches neither another mark nor a user's limit. */
const MIN_MARK = 10n ** 17n;

interface SoftLimit {
  readonly resource: string;
  readonly value: string;
}

export class DescendantMarker implements Marks {
  /** The variable's name. It is unique, so that nested locks don't overwrite it. */
  readonly variable: string = `DRAFTY_GUARD_${crypto.randomUUID().replaceAll("-", "")}`;
  /** The limit that the mark replaces, if there is one. */
  readonly #original = Deno.build.os === "linux" ? findSpareLimit() : undefined;
  #limit = this.#original &&
    `${MIN_MARK + crypto.getRandomValues(new BigUint64Array(1))[0]! % (9n * MIN_MARK)}`;

  /** @param pipe the descriptor to pass on, if this system has one */
  constructor(readonly pipe: LockPipe | undefined) {}

  get limit(): string | undefined {
    return this.#limit;
  }

  get pipeInode(): string | undefined {
    return this.pipe?.isOpen ? this.pipe.inode : undefined;
  }

  /**
   * Starts a program with the marks. This process takes the limit for that moment, because a shell that set
   * it for the program would drop variables with names such as `log.level`.
   */
  spawn(program: string, options: Deno.CommandOptions): Deno.ChildProcess {
    const env = { ...options.env, [this.variable]: "1" };
    const command = new Deno.Command(program, { ...options, ...this.pipe?.programOptions, env });
    using cleanup = new DisposableStack();
    cleanup.defer(() => this.pipe?.closeOwnEnd());
    if (this.#original === undefined || this.#limit === undefined) return command.spawn();
    setSoftLimit({ ...this.#original, value: this.#limit });
    try {
      return command.spawn();
    } finally {
      // If this process keeps the mark, a search for it would find this process too.
      if (!setSoftLimit(this.#original)) this.#limit = undefined;
    }
  }
}

/**
 * Returns a limit of this process that restricts nothing. If outer locks have marked them all, it is the
 * innermost one's: a daemon passes its marks on long after their locks were released.
 */
function findSpareLimit(): SoftLimit | undefined {
  const rows = RESOURCES.map((resource) => `--${resource}`);
  const table = runPrlimit("--raw", "--noheadings", "--output=RESOURCE,SOFT,HARD", ...rows) ?? "";
  const limits = [...table.toLowerCase().matchAll(/^(\w+) (unlimited|\d{18}) unlimited$/gm)]
    .map(([, resource = "", value = ""]) => ({ resource, value }));
  return limits.find(({ value }) => value === "unlimited") ?? limits.at(-1);
}

/** Changes a limit of this process. Returns whether that succeeded. */
function setSoftLimit({ resource, value }: SoftLimit): boolean {
  return runPrlimit(`--${resource}=${value}:`) !== undefined;
}

/** Runs util-linux's `prlimit` on this process. Returns its output, or undefined if it fails. */
function runPrlimit(...args: string[]): string | undefined {
  return runShellSync('exec prlimit "$@"', [`--pid=${Deno.pid}`, ...args]);
}
