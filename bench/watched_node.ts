/**
 * drafty, with a probe beside it that tells whenever the event loop stood still for more than 10 ms. The probe waits
 * for a timer and for a socket in turns: either can starve while the other is served.
 *
 * It tells two times. By the clock, a loop also stands still while the disk syncs or another process has the core. The
 * processor time of its thread shows what the node itself did meanwhile. Linux only, and it needs `--allow-all`.
 *
 * @module
 */
import { processIo } from "../src/cli/terminal/io.ts";
import { main } from "../src/cli/main.ts";
import { openThreadClock } from "./processor_time.ts";

export const LONG_MS = 10;
const LINE = /^stood still at (\d+) for ([\d.]+) ms, and worked for ([\d.]+) ms$/;

/** A time in which no timer rang, or no socket was asked for. */
export interface Standstill {
  readonly tookMs: number;
  readonly workedMs: number;
}

/** Those that ended between two times of day, from the lines that the node printed. */
export function standstillsIn(lines: readonly string[], fromMs: number, upToMs: number): Standstill[] {
  return lines.flatMap((line) => {
    const [, atMs = 0, tookMs = 0, workedMs = 0] = LINE.exec(line)?.map(Number) ?? [];
    return atMs >= fromMs && atMs <= upToMs ? [{ tookMs, workedMs }] : [];
  });
}

/** Calls `served` whenever the loop has got to the probe. */
async function beginProbe(served: () => void): Promise<void> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [near, far] = await Promise.all([Deno.connect({ port: listener.addr.port }), listener.accept()]);
  near.setNoDelay(true);
  const bytes = new Uint8Array(2);
  const probe = async () => {
    served();
    await Promise.all([far.read(bytes), near.write(bytes.subarray(1))]);
    served();
    setTimeout(probe, 1);
  };
  setTimeout(probe, 1);
}

export async function runWatched(): Promise<never> {
  const threadMs = openThreadClock();
  const look = () => ({ nowMs: performance.now(), workedMs: threadMs() });
  let before = look();
  await beginProbe(() => {
    const now = look();
    const [tookMs, workedMs] = [now.nowMs - before.nowMs, now.workedMs - before.workedMs];
    before = now;
    if (tookMs <= LONG_MS) return;
    console.log(
      `stood still at ${Date.now()} for ${tookMs.toFixed(1)} ms, and worked for ${workedMs.toFixed(1)} ms`,
    );
  });
  Deno.exit(await main(Deno.args, processIo()));
}

if (import.meta.main) await runWatched();
