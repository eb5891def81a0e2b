/**
 * What a program's descendants inherit, so that they can be found after their parent has exited: an
 * environment variable and, on Linux, a soft resource limit with a random value. A process loses the variable
 * if it sets its title or is given another environment, but only a new login tends to reset limits.
 *
 * An open file, as with flock(1), would take one of the program's descriptors, and Python and Node close it
 * in their children.
 *
 * @module
 */
import { type Marks, shellCommand } from "./process_tree.ts";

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

  get limit(): string | undefined {
    return this.#limit;
  }

  /**
   * Starts a program with both marks. This process takes the limit for that moment, because a shell that set
   * it for the program would drop variables with names such as `log.level`.
   */
  spawn(program: string, options: Deno.CommandOptions): Deno.ChildProcess {
    const command = new Deno.Command(program, { ...options, env: { ...options.env, [this.variable]: "1" } });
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
  try {
    const { success, stdout } = shellCommand('exec prlimit "$@"', [`--pid=${Deno.pid}`, ...args])
      .outputSync();
    return success ? new TextDecoder().decode(stdout) : undefined;
  } catch {
    return undefined; // no shell, or the process limit is reached
  }
}
