/**
 * Handles the signals of a node.
 *
 * As the first process of a container (PID 1), a program loses every signal for which it has no handler: `docker stop`
 * then waits ten seconds and kills it. So a node installs its handlers before it loads anything else, and later asks
 * which signals came.
 *
 * @module
 */

/**
 * The signals that ask a node to stop, and the exit codes if a second one ends it at once.
 *
 * SIGTERM comes first, since containers are stopped with it. With its first listener Deno takes over both signals, and
 * it raises again one that has no listener yet. PID 1 survives that, so Deno aborts: the exit code is 139.
 */
const STOP_EXIT_CODES = { SIGTERM: 143, SIGINT: 130 } as const;
/**
 * These signals must not end or suspend a node. A terminal that hangs up is no reason to stop serving. A file at its
 * size limit (`ulimit -f`) is like a full disk, and the node waits until that is over. A terminal also suspends a
 * process that reads from it in the background, and with a console the node that has opened it. SIGUSR2 asks for a
 * fuller log (`node_command.ts`), and may come before the node is ready for it.
 *
 * SIGTTOU, which suspends a process that writes in the background after `stty tostop`, is not among them: with a
 * handler, such a write would begin again for ever. The signal can only be ignored, and only by the program that starts
 * the node (`tools/build.ts`).
 */
const BORNE_SIGNALS = ["SIGHUP", "SIGXFSZ", "SIGTTIN", "SIGUSR2"] as const;

export type StopSignal = keyof typeof STOP_EXIT_CODES;

/** Makes signals end the process where the system does not do so. For commands that leave nothing behind. */
export function endOnSignals(): void {
  if (Deno.pid !== 1) return;
  for (const [signal, exitCode] of Object.entries(STOP_EXIT_CODES)) {
    Deno.addSignalListener(signal as StopSignal, () => Deno.exit(exitCode));
  }
}

/** Calls `run` before a signal ends the process, to undo what would outlive it. */
export function beforeSignalsEnd(run: () => void): Disposable {
  const listeners = Object.entries(STOP_EXIT_CODES).map(([signal, exitCode]) => {
    const end = () => {
      run();
      Deno.exit(exitCode);
    };
    Deno.addSignalListener(signal as StopSignal, end);
    return () => Deno.removeSignalListener(signal as StopSignal, end);
  });
  return { [Symbol.dispose]: () => listeners.forEach((remove) => remove()) };
}

export class StopSignals implements Disposable {
  readonly #asked = Promise.withResolvers<StopSignal>();
  readonly #listeners: (readonly [Deno.Signal, () => void])[];
  #isAsked = false;
  /** Called on SIGUSR1, for logging; `inspector.ts` closes the inspector. */
  onDebuggerClosed: () => void = () => {};

  constructor() {
    const stops = (Object.keys(STOP_EXIT_CODES) as StopSignal[]).map((signal) =>
      [signal, () => this.#handleSignal(signal)] as const
    );
    this.#listeners = [
      ...stops,
      ...BORNE_SIGNALS.map((signal) => [signal, () => {}] as const),
      ["SIGUSR1", () => this.onDebuggerClosed()],
    ];
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Resolves to the first signal that asks to stop, even if it came earlier. */
  get asked(): Promise<StopSignal> {
    return this.#asked.promise;
  }

  /** Removes the handlers. */
  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #handleSignal(signal: StopSignal): void {
    // People who ask twice do not want to wait for a clean end.
    if (this.#isAsked) Deno.exit(STOP_EXIT_CODES[signal]);
    this.#isAsked = true;
    this.#asked.resolve(signal);
  }
}
