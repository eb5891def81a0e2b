/**
 * On SIGUSR1 Deno opens its debugger at 127.0.0.1:9229, whatever the permissions are, and with `--quiet` without a word.
 * Every user of the machine could run code in the node through it. Nothing prevents that, so the node closes it again.
 *
 * @module
 */

/** Nothing says when the debugger has opened. So it is closed after each of these pauses. */
const PAUSES_MS = [0, 20, 200] as const;

export async function closeDebugger(): Promise<void> {
  const { close } = await import("node:inspector");
  for (const pauseMs of PAUSES_MS) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    close();
  }
}
