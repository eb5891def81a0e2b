/**
 * Tells the user that a command is waiting for the cluster, with or without a terminal.
 *
 * @module
 */
import { runtimePlatform, WaitMonitor } from "../client/mod.ts";
import { printable } from "./formats/render.ts";
import { EXPLAIN_HINT } from "./hints.ts";
import type { CliIo } from "./terminal/io.ts";

/** Silent with `--json`, where standard error carries only the final error object. */
export function createWaitNotice(
  io: Pick<CliIo, "err">,
  args?: { readonly json?: boolean },
): (reason: string) => void {
  if (args?.json) return () => {};
  return (reason) => io.err(`waiting for the cluster: ${printable(reason)}; ${EXPLAIN_HINT}\n`);
}

/** For commands that poll the nodes: calls `notify` on the same schedule as a client does, until disposed. */
export function whileWaiting(notify: () => void): Disposable {
  const endWait = new WaitMonitor(runtimePlatform(), notify).start();
  return { [Symbol.dispose]: () => endWait(true) };
}
