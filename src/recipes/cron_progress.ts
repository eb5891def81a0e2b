/**
 * The keys that record which runs of a schedule have been handled, that is, enqueued or reported as missed.
 * All times are ISO 8601 strings in UTC, so they compare as text.
 *
 * ```
 * cron/NAME/since/ZONE PATTERN   when that pattern was first deployed
 * cron/NAME/patterns             the progress of each pattern: `State`
 * cron/NAME/last                 the latest handled time of any pattern
 * ```
 *
 * A process of drafty 0.1.0 knows only `since` and `last`, and skips every run up to `last`. Every process
 * writes that key with compare-and-swap, so the two releases never enqueue the same run.
 *
 * @module
 */
import { Cron } from "croner";
import type { AtomicOperation, Client, Entry } from "../client/public.ts";

/** The first and the last of some consecutive runs that were not enqueued. */
export type Missed = readonly [first: string, last: string];

interface PatternProgress {
  readonly timeZone: string;
  readonly pattern: string;
  /** The runs after `since` and up to `upTo` have been handled. */
  readonly since: string;
  readonly upTo: string;
  /** The latest of those that were missed. */
  readonly missed?: Missed | undefined;
}

interface State {
  /** The value that was written to `last` with this state. Any other value is from a process of 0.1.0. */
  readonly last: string;
  /** The latest time that a process of 0.1.0 has handled. Its pattern is unknown, so it counts for all. */
  readonly floor: string;
  readonly patterns: readonly PatternProgress[];
}

export function parsePattern(timeZone: string, pattern: string): Cron {
  // With this rule, each time in a list such as "0 2,14 * * *" runs once when the clocks change.
  return new Cron(pattern, { timezone: timeZone, fixedTimeRule: "no-wildcard" });
}

/** One pattern's progress as it was read. Its transactions fail if another process has written since. */
export class CronProgress {
  readonly #client: Client;
  readonly #name: string;
  readonly #last: Entry | undefined;
  readonly #floor: string;
  readonly #own: PatternProgress;
  readonly #others: readonly PatternProgress[];

  /** Reads the progress. A pattern that has never been deployed starts at `startedAt`. */
  static async load(
    client: Client,
    schedule: { readonly name: string; readonly timeZone: string; readonly pattern: string },
    startedAt: string,
    signal: AbortSignal,
  ): Promise<CronProgress> {
    const { name, timeZone, pattern } = schedule;
    const sinceKey = `cron/${name}/since/${timeZone} ${pattern}`;
    for (;;) {
      const keys = [sinceKey, `cron/${name}/last`, `cron/${name}/patterns`];
      const [since, last, state] = await client.getMany(keys, { signal });
      if (since !== undefined) {
        const start = { timeZone, pattern, since: since.text, upTo: since.text };
        return new CronProgress(client, name, start, last, state?.json<State>());
      }
      await client.atomic().check(sinceKey, null).set(sinceKey, startedAt).commit({ signal });
    }
  }

  private constructor(client: Client, name: string, start: PatternProgress, last?: Entry, state?: State) {
    const isOwn = ({ timeZone, pattern }: PatternProgress) =>
      timeZone === start.timeZone && pattern === start.pattern;
    const own = state?.patterns.find(isOwn);
    this.#client = client;
    this.#name = name;
    this.#last = last;
    this.#floor = (last?.text === state?.last ? state?.floor : last?.text) ?? "";
    this.#own = { ...start, upTo: latest(start.upTo, own?.upTo, this.#floor), missed: own?.missed };
    this.#others = state?.patterns.filter((other) => other !== own) ?? [];
  }

  /** The time up to which this pattern's runs have been handled. */
  get upTo(): string {
    return this.#own.upTo;
  }

  /** Returns the transaction that records the `missed` runs, if any, and enqueues the run `dueAt`, if any. */
  advance(missed: Missed | undefined, dueAt: string | undefined): AtomicOperation {
    const own = {
      ...this.#own,
      upTo: latest(this.upTo, missed?.[1], dueAt),
      missed: missed ?? this.#own.missed,
    };
    const lastKey = `cron/${this.#name}/last`;
    const last = latest(own.upTo, this.#last?.text);
    const state: State = { last, floor: this.#floor, patterns: [...this.#others, own] };
    const transaction = this.#client.atomic().check(lastKey, this.#last?.version ?? null)
      .set(lastKey, last).set(`cron/${this.#name}/patterns`, state);
    // A time that matches two patterns runs once.
    if (dueAt === undefined || this.#others.some((other) => hasEnqueued(other, dueAt))) return transaction;
    return transaction.enqueue(this.#name, { dueAt });
  }
}

function hasEnqueued({ timeZone, pattern, since, upTo, missed }: PatternProgress, dueAt: string): boolean {
  if (dueAt <= since || dueAt > upTo || (missed && missed[0] <= dueAt && dueAt <= missed[1])) return false;
  return parsePattern(timeZone, pattern).nextRun(new Date(Date.parse(dueAt) - 1))?.toISOString() === dueAt;
}

function latest(first: string, ...others: (string | undefined)[]): string {
  return others.reduce<string>((max, time = "") => time > max ? time : max, first);
}
