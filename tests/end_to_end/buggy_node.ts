/**
 * Runs drafty with injected bugs, each triggered by a signal.
 *
 * @module
 */
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

export const BUGS = {
  SIGVTALRM: () =>
    setTimeout(() => {
      throw new Error("thrown in a timer");
    }),
  SIGURG: () => void Promise.reject(new Error("rejected")),
} satisfies Partial<Record<Deno.Signal, () => unknown>>;

/** Fills the stderr pipe, then triggers an unhandled rejection. */
export const FLOODING_SIGNAL = "SIGXCPU";

if (import.meta.main) {
  Deno.addSignalListener(FLOODING_SIGNAL, () => {
    const flood = async () => {
      for (;;) await Deno.stderr.write(new Uint8Array(64 * 1024));
    };
    void flood();
    setTimeout(BUGS.SIGURG, 2_000);
  });
  for (const [signal, bug] of Object.entries(BUGS)) Deno.addSignalListener(signal as Deno.Signal, bug);
  Deno.exit(await main(Deno.args, processIo()));
}
