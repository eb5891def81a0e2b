/**
 * Signal handling for `drafty lock`: a signal cancels the wait for the lock, or is forwarded to the program.
 *
 * @module
 */
import { isHangupIgnored } from "../../hangup.ts";

type Signal = Deno.Signal;

/** The signals that cancel the wait for the lock, with their exit codes. */
const EXIT_CODES: Partial<Record<Signal, number>> = {
  SIGHUP: 129,
  SIGINT: 130,
  SIGQUIT: 131,
  SIGTRAP: 133,
  SIGABRT: 134,
  SIGALRM: 142,
  SIGTERM: 143,
  SIGXCPU: 152,
  SIGVTALRM: 154,
  SIGPROF: 155,
  ...(Deno.build.os === "linux" ? { SIGSTKFLT: 144, SIGIO: 157, SIGPWR: 158, SIGSYS: 159 } : {}),
};
/**
 * Signals that do not cancel the wait for the lock. They are ignored until the program runs, because a
 * request to reopen log files must not terminate a standby.
 */
const NOTIFICATIONS: readonly Signal[] = ["SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGCONT", "SIGURG"];
/**
 * Signals that a terminal on standard input sends to the program too, which should not get them twice.
 */
const FROM_TERMINAL: readonly Signal[] = ["SIGINT", "SIGQUIT", "SIGWINCH"];

export class SignalRelay implements Disposable {
  readonly #cancelled = new AbortController();
  readonly #listeners: (readonly [Signal, () => void])[];
  #forward: ((signal: Signal, isFromTerminal: boolean) => void) | undefined;
  /** The exit code to use if a signal cancelled the wait for the lock; otherwise undefined. */
  exitCode: number | undefined;

  constructor() {
    this.#listeners = [...Object.keys(EXIT_CODES) as Signal[], ...NOTIFICATIONS]
      .map((signal) => [signal, () => this.#handleSignal(signal)] as const);
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Aborted by a terminating signal that arrives before the program starts. */
  get cancelled(): AbortSignal {
    return this.#cancelled.signal;
  }

  forwardTo(forward: (signal: Signal, isFromTerminal: boolean) => void): void {
    this.#forward = forward;
  }

  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #handleSignal(signal: Signal): void {
    if (signal === "SIGHUP" && isHangupIgnored) return;
    if (this.#forward === undefined) {
      if (NOTIFICATIONS.includes(signal)) return;
      this.exitCode = EXIT_CODES[signal];
      this.#cancelled.abort();
    } else this.#forward(signal, FROM_TERMINAL.includes(signal) && Deno.stdin.isTerminal());
  }
}
