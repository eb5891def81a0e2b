/**
 * On SIGUSR1, `deno run` starts its inspector at 127.0.0.1:9229 regardless of permissions, which lets any
 * local user run code in the process. Neither a flag nor a signal listener prevents that, so every command
 * closes it immediately. This is the fallback for when the signal is not blocked at launch (see
 * `tools/build.ts`).
 *
 * @module
 */
import { onSignal } from "../platform/operating_system.ts";

/**
 * The delays after SIGUSR1 at which the inspector is closed again, because Deno's handler, which opens it,
 * may run before or after ours.
 */
const RETRY_DELAYS_MS = [0, 20, 200];
/**
 * How long a process that runs as PID 1 waits before it listens for SIGUSR1. PID 1 must install its SIGTERM
 * listener before any other (see `stop_signals.ts`), and Deno arms its own SIGUSR1 handler only at 500 ms.
 */
const PID_1_DELAY_MS = 300;

export function closeInspectorOnSignal(): void {
  const listen = () => onSignal("SIGUSR1", closeInspector);
  if (Deno.pid === 1) setTimeout(listen, PID_1_DELAY_MS);
  else listen();
}

function closeInspector(): void {
  if (Deno.build.standalone) return; // a compiled executable opens no inspector
  // Load the module synchronously. Awaiting import() would let the event loop serve a debugger session before
  // the inspector is closed.
  const { close } = globalThis.process.getBuiltinModule("node:inspector");
  close();
  for (const delayMs of RETRY_DELAYS_MS) setTimeout(close, delayMs);
}
