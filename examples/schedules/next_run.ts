/** The times at which a cron pattern is due. It needs the npm package `croner`, 11.1 or later. */
import { Cron } from "croner";

export interface Timing {
  /** A cron pattern, such as "30 3 * * *". If it has six fields, the first gives the seconds. */
  readonly pattern: string;
  /** Such as "Europe/Berlin" or "UTC". */
  readonly timeZone: string;
}

/** croner takes about 0.4 ms a call, and many schedules have the same pattern and fall due together. */
const cache = new Map<string, number | undefined>();

/** Returns the time of the first run after `afterMs`, if there is one. Throws if the timing is invalid. */
export function findNextRunMs({ pattern, timeZone }: Timing, afterMs: number): number | undefined {
  const id = `${Math.floor(afterMs / 1_000)} ${timeZone} ${pattern}`;
  if (!cache.has(id)) {
    if (cache.size >= 10_000) cache.clear();
    // With this rule, each time in a list such as "0 2,14 * * *" runs once when the clocks change.
    const cron = new Cron(pattern, { timezone: timeZone, fixedTimeRule: "no-wildcard" });
    cache.set(id, cron.nextRun(new Date(afterMs))?.getTime());
  }
  return cache.get(id);
}
