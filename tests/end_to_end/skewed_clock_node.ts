/**
 * Runs drafty with a skewed wall clock that jumps repeatedly, differently on each node. Only node 2's clock
 * is correct.
 *
 * @module
 */
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

const HOUR_MS = 3_600_000;
const YEAR_2100_MS = Date.UTC(2100, 0);
const JUMP_INTERVAL_MS = 700;

const realNow = Date.now.bind(Date);
const skewedClocks: Readonly<Record<string, readonly (() => number)[]>> = {
  "1": [() => realNow() + HOUR_MS, () => YEAR_2100_MS, () => realNow() - HOUR_MS],
  "3": [() => realNow() - HOUR_MS, () => realNow() - HOUR_MS / 2, () => 0],
};

if (import.meta.main) {
  const clocks = skewedClocks[Deno.args[Deno.args.indexOf("--node") + 1] ?? ""] ?? [realNow];
  Date.now = () => {
    const clock = clocks[Math.floor(performance.now() / JUMP_INTERVAL_MS) % clocks.length] ?? realNow;
    return clock();
  };
  Deno.exit(await main(Deno.args, processIo()));
}
