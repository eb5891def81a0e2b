/**
 * What `client lock` does with signals that ask it to stop: they end its wait, or go on to its program.
 *
 * @module
 */

/** The signals, with their exit codes. */
const SIGNALS = { SIGHUP: 129, SIGINT: 130, SIGQUIT: 131, SIGTERM: 143 } as const;
type Signal = keyof typeof SIGNALS;
/** A terminal sends these to the program too, which should not get them twice. */
const FROM_KEYS: readonly Signal[] = ["SIGINT", "SIGQUIT"];

export class SignalRelay implements Disposable {
  readonly #asked = new AbortController();
  readonly #listeners: (readonly [Signal, () => void])[];
  #pass: ((signal: Signal) => void) | undefined;
  /** The exit code for the signal that has ended the wait. */
  exitCode: number | undefined;

  constructor() {
    this.#listeners = (Object.keys(SIGNALS) as Signal[])
      .map((signal) => [signal, () => this.#handleSignal(signal)] as const);
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Aborted by the first signal, as long as no program runs that could receive it. */
  get asked(): AbortSignal {
    return this.#asked.signal;
  }

  passOnTo(pass: (signal: Signal) => void): void {
    this.#pass = pass;
  }

  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #handleSignal(signal: Signal): void {
    if (this.#pass === undefined) {
      this.exitCode = SIGNALS[signal];
      this.#asked.abort();
    } else if (!FROM_KEYS.includes(signal) || !Deno.stdin.isTerminal()) this.#pass(signal);
  }
}
