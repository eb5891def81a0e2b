/**
 * drafty on a machine whose clock is wrong, and set anew again and again: each node in its own way. Node 2 alone has the
 * right time.
 *
 * @module
 */
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

const HOUR_MS = 3_600_000;
const YEAR_2100_MS = Date.UTC(2100, 0);
/** How long a clock keeps each of its settings. */
const SETTING_MS = 700;

const timeOfDay = Date.now.bind(Date);
const wrongTimes: Readonly<Record<string, readonly (() => number)[]>> = {
  "1": [() => timeOfDay() + HOUR_MS, () => YEAR_2100_MS, () => timeOfDay() - HOUR_MS],
  "3": [() => timeOfDay() - HOUR_MS, () => timeOfDay() - HOUR_MS / 2, () => 0],
};

if (import.meta.main) {
  const settings = wrongTimes[Deno.args[Deno.args.indexOf("--node") + 1] ?? ""] ?? [timeOfDay];
  Date.now = () => {
    const setting = settings[Math.floor(performance.now() / SETTING_MS) % settings.length] ?? timeOfDay;
    return setting();
  };
  Deno.exit(await main(Deno.args, processIo()));
}
