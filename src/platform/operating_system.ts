/**
 * What differs on Windows, where drafty runs for development only. Windows has few signals, no file modes, no
 * directory fsync and no POSIX shell. Its path syntax is in `src/config/paths.ts`.
 *
 * @module
 */
import { DraftyError } from "../../packraft/drafty_error.ts";

export const IS_WINDOWS: boolean = Deno.build.os === "windows";

/** Whether one process can ask another to stop. On Windows, sending SIGTERM kills it outright. */
export const CAN_SEND_SIGNALS = !IS_WINDOWS;

/** What a node logs at start-up if its durability guarantees do not hold on this system. */
export const DEVELOPMENT_ONLY_WARNING: string | undefined = IS_WINDOWS
  ? "runs on Windows, which is for development only: a power cut can lose acknowledged writes; use Linux in production"
  : undefined;

/** The only signals that `onSignal` listens for on Windows, where Deno derives them from console events. */
const WINDOWS_SIGNALS: readonly Deno.Signal[] = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGWINCH"];

/** Listens until the result is disposed of. Does nothing if this system lacks the signal. */
export function onSignal(signal: Deno.Signal, listener: () => void): Disposable {
  if (IS_WINDOWS && !WINDOWS_SIGNALS.includes(signal)) return { [Symbol.dispose]() {} };
  Deno.addSignalListener(signal, listener);
  return { [Symbol.dispose]: () => Deno.removeSignalListener(signal, listener) };
}

/** A file's permission bits. Undefined on Windows, which reports the same ones for every file. */
export function readMode({ mode }: Pick<Deno.FileInfo, "mode">): number | undefined {
  return mode === null || IS_WINDOWS ? undefined : mode & 0o7777;
}

export class UnsupportedSystemError extends DraftyError {
  override readonly name = "UnsupportedSystemError";
  override readonly code = "unsupportedSystem";
  override readonly fault = "operator";
}

/** Throws on Windows. `feature` is the subject of the message. */
export function requirePosix(feature: string): void {
  if (!IS_WINDOWS) return;
  throw new UnsupportedSystemError(
    `${feature} does not work on Windows; run it in WSL`,
  );
}
