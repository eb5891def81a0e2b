/**
 * Tells the user that a command is waiting for the cluster, with or without a terminal.
 *
 * @module
 */
import { runtimePlatform, WaitMonitor } from "../client/mod.ts";
import { printable } from "./formats/render.ts";
import { EXPLAIN_HINT } from "./hints.ts";
import type { CliIo } from "./terminal/io.ts";

/**
 * Returns a function that prints "waiting for the cluster" with a reason on standard error. It prints nothing
 * with `--json`, where standard error carries only JSON.
 */
export function createWaitNotice(
  io: Pick<CliIo, "err">,
  args?: { readonly json?: boolean },
): (reason: string) => void {
  if (args?.json) return () => {};
  return (reason) => io.err(`waiting for the cluster: ${printable(reason)}; ${EXPLAIN_HINT}\n`);
}

/**
 * Calls `notify` periodically until disposed, on the schedule of a client's "waiting for the cluster"
 * notices. For commands that poll the nodes themselves.
 */
export function whileWaiting(notify: () => void): Disposable {
  const endWait = new WaitMonitor(runtimePlatform(), notify).start();
  return { [Symbol.dispose]: () => endWait(true) };
}
