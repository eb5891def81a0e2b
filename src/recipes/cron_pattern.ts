/**
 * The times at which a cron pattern is due. Times are ISO 8601 strings in UTC, so they compare as text.
 *
 * @module
 */
import { Cron } from "croner";

export interface Pattern {
  readonly timeZone: string;
  readonly pattern: string;
}

/** The first and the last of some consecutive runs. */
export type Runs = readonly [first: string, last: string];

export function toId({ timeZone, pattern }: Pattern): string {
  return `${timeZone} ${pattern}`;
}

export function parsePattern({ timeZone, pattern }: Pattern): Cron {
  // With this rule, each time in a list such as "0 2,14 * * *" runs once when the clocks change.
  return new Cron(pattern, { timezone: timeZone, fixedTimeRule: "no-wildcard" });
}

export function findNextRun(pattern: Pattern, after: string): string | undefined {
  return parsePattern(pattern).nextRun(new Date(after))?.toISOString();
}

export function findRuns(pattern: Pattern, after: string, upTo: string): Runs | undefined {
  const first = findNextRun(pattern, after);
  if (first === undefined || first > upTo) return undefined;
  return [first, parsePattern(pattern).previousRuns(1, new Date(addMs(upTo, 1)))[0]?.toISOString() ?? first];
}

export function addMs(time: string, durationMs: number): string {
  return new Date(Date.parse(time) + durationMs).toISOString();
}

export function latest(...times: (string | undefined)[]): string {
  return times.reduce<string>((max, time = "") => time > max ? time : max, "");
}
