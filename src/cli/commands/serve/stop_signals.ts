/**
 * Signal handling for nodes and other commands.
 *
 * PID 1 in a container ignores signals that have no handler, so `docker stop` would wait ten seconds and then
 * kill it. A node therefore installs its handlers before loading anything else, and remembers early signals.
 *
 * @module
 */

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
 * - SIGHUP: the node keeps serving after its terminal hangs up.
 * - SIGXFSZ: the file size limit (`ulimit -f`) is handled like a full disk.
 * - SIGTTIN: a background read by the attached console would also suspend the node.
 * - SIGUSR2: toggles debug logging (`node_command.ts`), and may arrive before that handler is installed.
 *
 * SIGTTOU (a background write after `stty tostop`) is excluded, because with a handler the write would
 * restart forever. Only the launcher can ignore it (`tools/build.ts`).
 */
const IGNORED_SIGNALS = ["SIGHUP", "SIGXFSZ", "SIGTTIN", "SIGUSR2"] as const;

export type StopSignal = keyof typeof STOP_EXIT_CODES;

/** Emulates the default signal behaviour when running as PID 1. For commands that need no cleanup. */
export function exitOnSignals(): void {
  if (Deno.pid !== 1) return;
  for (const [signal, exitCode] of Object.entries(STOP_EXIT_CODES)) {
    Deno.addSignalListener(signal as StopSignal, () => Deno.exit(exitCode));
  }
}

/** On SIGINT or SIGTERM, calls `run` to clean up and then exits. */
export function onExitSignal(run: () => void): Disposable {
  const listeners = Object.entries(STOP_EXIT_CODES).map(([signal, exitCode]) => {
    const exit = () => {
      run();
      Deno.exit(exitCode);
    };
    Deno.addSignalListener(signal as StopSignal, exit);
    return () => Deno.removeSignalListener(signal as StopSignal, exit);
  });
  return { [Symbol.dispose]: () => listeners.forEach((remove) => remove()) };
}

export class StopSignals implements Disposable {
  readonly #received = Promise.withResolvers<StopSignal>();
  readonly #listeners: (readonly [Deno.Signal, () => void])[];
  #isStopping = false;
  /** Called on SIGUSR1, for logging; `inspector.ts` closes the inspector. */
  onDebuggerClosed: () => void = () => {};

  constructor() {
    const stops = (Object.keys(STOP_EXIT_CODES) as StopSignal[]).map((signal) =>
      [signal, () => this.#handleSignal(signal)] as const
    );
    this.#listeners = [
      ...stops,
      ...IGNORED_SIGNALS.map((signal) => [signal, () => {}] as const),
      ["SIGUSR1", () => this.onDebuggerClosed()],
    ];
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Resolves to the first stop signal, even if it has already arrived. */
  get received(): Promise<StopSignal> {
    return this.#received.promise;
  }

  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #handleSignal(signal: StopSignal): void {
    // A second signal skips the graceful shutdown.
    if (this.#isStopping) Deno.exit(STOP_EXIT_CODES[signal]);
    this.#isStopping = true;
    this.#received.resolve(signal);
  }
}
