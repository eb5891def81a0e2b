/**
 * The console that a node opens on its own terminal. It is a separate process, and uses the node like any other
 * visitor.
 *
 * A terminal can stand still (Ctrl-S, or a window that nobody scrolls), hang up, or stop a process that reads from it
 * in the background. Whatever writes to the terminal then waits, and that must not be the node.
 *
 * @module
 */
import type { MemberAddress } from "../../../client/mod.ts";
import { isAnyAddress, type Log } from "../../../node/mod.ts";
import { EXIT_CODES } from "../../errors.ts";
import { pauseSync } from "../../terminal/pause.ts";
import { selfCommand } from "../../self.ts";

/**
 * After the end of the node, the console gets this time to give the terminal back. It needs more than a second to be
 * sure of that end (`console_command.ts`). If it is killed, the shell is left without echo and Ctrl-C.
 */
const CLOSING_MS = 3_000;
/** The time that it gets for that if this process ends at once. */
const SIGNAL_MS = 300;

export class AttachedConsole {
  readonly #process: Deno.ChildProcess;
  /** Resolves when the console has ended: to whether the person wants to stop the node. */
  readonly ended: Promise<boolean>;

  /** Opens a console for the node at `address`. `options` are those of `drafty console`. */
  constructor({ host, clientPort }: MemberAddress, options: readonly string[], env: Record<string, string>) {
    const reachable = isAnyAddress(host) ? "127.0.0.1" : host;
    const server = reachable.includes(":") ? `[${reachable}]:${clientPort}` : `${reachable}:${clientPort}`;
    const { program, args } = selfCommand(["console", "--attached", "--server", server, ...options]);
    this.#process = new Deno.Command(program, {
      args: [...args],
      env,
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
    this.ended = this.#process.status.then(({ code, signal }) => signal === null && code === EXIT_CODES.done);
    addEventListener("unload", this.#endAtOnce);
    void this.ended.then(() => removeEventListener("unload", this.#endAtOnce));
  }

  /** For an uncaught error or a second signal. The shell keeps the modes that it finds when the node has gone. */
  readonly #endAtOnce = (): void => {
    try {
      this.#process.kill("SIGTERM");
      pauseSync(SIGNAL_MS);
    } catch {
      // It has just ended. An error here would change the exit code.
    }
  };

  /** Call this after the end of the node. The console notices that end by itself, and restores the terminal. */
  async close(): Promise<void> {
    const timer = setTimeout(() => this.#process.kill("SIGKILL"), CLOSING_MS);
    await this.ended;
    clearTimeout(timer);
  }
}

/**
 * The log of a node with an attached console. While the console shows the events, the log does not repeat them on the
 * same terminal. Lines from the end of the node wait until the console has gone.
 */
export class LogBesideConsole {
  readonly #log: Log;
  #isShownThere = () => false;
  #kept: Parameters<Log>[] | undefined;

  constructor(log: Log) {
    this.#log = log;
  }

  readonly say: Log = (...line) => {
    if (this.#kept !== undefined) this.#kept.push(line);
    else if (!this.#isShownThere()) this.#log(...line);
  };

  /** A console is attached. `isOpen` returns whether it listens. */
  leaveTo(isOpen: () => boolean): void {
    if (Deno.stderr.isTerminal()) this.#isShownThere = isOpen;
  }

  /** The node is about to end, so the console will not fetch all of its news. */
  keep(): void {
    if (this.#isShownThere()) this.#kept = [];
  }

  /** The console has gone. The log shows everything again. */
  showAllAgain(): void {
    this.#isShownThere = () => false;
    for (const line of this.#kept ?? []) this.#log(...line);
    this.#kept = undefined;
  }
}
