/**
 * Signal handling for nodes and other commands.
 *
 * PID 1 in a container ignores signals that have no handler, so `docker stop` would wait ten seconds and then
 * kill it. A node therefore installs its handlers before loading anything else, and remembers early signals.
 *
 * @module
 */
import { onSignal } from "../../../platform/operating_system.ts";

/**
 * The stop signals, with the exit codes used when a second signal forces an immediate exit.
 *
 * SIGTERM, which stops containers, must be registered first. Deno takes over both signals with the first
 * listener and re-raises one that has no listener yet. PID 1 survives that, so Deno aborts with exit code
 * 139.
 */
const STOP_EXIT_CODES = { SIGTERM: 143, SIGINT: 130 } as const;
/**
 * Signals that must not terminate or suspend a node:
 *
 * - SIGXFSZ: the file size limit (`ulimit -f`) is handled like a full disk.
 * - SIGTTIN: a background read by the attached console would also suspend the node.
 * - SIGUSR2: toggles debug logging (`node_command.ts`), and may arrive before that handler is installed.
 *
 * SIGTTOU (a background write after `stty tostop`) is excluded, because with a handler the write would
 * restart forever. Only the launcher can ignore it (`tools/build.ts`).
 */
const IGNORED_SIGNALS = ["SIGXFSZ", "SIGTTIN", "SIGUSR2"] as const;

export type StopSignal = keyof typeof STOP_EXIT_CODES | "SIGHUP";

/**
 * Makes SIGINT and SIGTERM end the process when it runs as PID 1, which would otherwise ignore them. For
 * commands that need no cleanup.
 */
export function exitOnSignals(): void {
  if (Deno.pid !== 1) return;
  for (const [signal, exitCode] of Object.entries(STOP_EXIT_CODES)) {
    Deno.addSignalListener(signal as StopSignal, () => Deno.exit(exitCode));
  }
}

/** On SIGINT or SIGTERM, calls `run` to clean up and then exits. */
export function onExitSignal(run: () => void): Disposable {
  const listeners = new DisposableStack();
  for (const [signal, exitCode] of Object.entries(STOP_EXIT_CODES)) {
    listeners.use(onSignal(signal as StopSignal, () => {
      run();
      Deno.exit(exitCode);
    }));
  }
  return listeners;
}

export class StopSignals implements Disposable {
  readonly #received = Promise.withResolvers<StopSignal>();
  readonly #listeners = new DisposableStack();
  #isStopping = false;
  /** Called on SIGUSR1, for logging; `inspector.ts` closes the inspector. */
  onDebuggerSignal: () => void = () => {};

  constructor() {
    const listen = (signal: Deno.Signal, listener: () => void) =>
      this.#listeners.use(onSignal(signal, listener));
    listen("SIGTERM", () => this.#handleSignal("SIGTERM"));
    listen("SIGINT", () => this.#handleSignal("SIGINT"));
    // A node that logs to a terminal stops on SIGHUP, so that it does not hold its ports unseen after its
    // window has closed. Under `nohup` or a service manager it logs elsewhere, and ignores SIGHUP. Unlike a
    // second SIGTERM, a second SIGHUP does not force an exit, because the kernel and the shell may each send
    // one.
    const logsToTerminal = Deno.stderr.isTerminal();
    listen("SIGHUP", () => {
      if (logsToTerminal) this.#received.resolve("SIGHUP");
    });
    listen("SIGUSR1", () => this.onDebuggerSignal());
    for (const signal of IGNORED_SIGNALS) listen(signal, () => {});
  }

  /** Resolves to the first stop signal, even if it has already arrived. */
  get received(): Promise<StopSignal> {
    return this.#received.promise;
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }

  #handleSignal(signal: keyof typeof STOP_EXIT_CODES): void {
    // A second signal skips the graceful shutdown.
    if (this.#isStopping) Deno.exit(STOP_EXIT_CODES[signal]);
    this.#isStopping = true;
    this.#received.resolve(signal);
  }
}
