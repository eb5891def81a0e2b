/**
 * The keys that record which runs of a schedule have been handled, that is, enqueued or reported as missed.
 * All times are ISO 8601 strings in UTC, so they compare as text.
 *
 * ```
 * cron/NAME/since/ZONE PATTERN   when that pattern was first deployed
 * cron/NAME/patterns             the progress of each pattern: `State`
 * cron/NAME/last                 the progress of the pattern that wrote last
 * ```
 *
 * Every process, including one of drafty 0.2.0, writes with a compare-and-swap of `last`, so no two enqueue
 * the same run.
 *
 * @module
 */
import { Cron } from "croner";
import type { AtomicOperation, Client, EnqueueOptions, Entry } from "../client/public.ts";

/** The first and the last of some consecutive runs that were not enqueued. */
export type Missed = readonly [first: string, last: string];

/** A run to enqueue. */
export interface Run {
  readonly dueAt: string;
  /** The current time if the run is late, because of a restart or an outage. */
  readonly lateAt: string | undefined;
  readonly options: EnqueueOptions;
}

interface PatternProgress {
  readonly timeZone: string;
  readonly pattern: string;
  /** The runs after `since` and up to `upTo` have been handled. */
  readonly since: string;
  readonly upTo: string;
  /** The latest of those that were missed. */
  readonly missed?: Missed | undefined;
  /** The latest run that was enqueued punctually, or "". drafty 0.2.0 does not record it. */
  readonly punctual?: string | undefined;
  /** The last time that it fell behind: its punctual run before that, and when it enqueued a late one. */
  readonly outage?: readonly [after: string, upTo: string] | undefined;
}

interface State {
  /** The value that was written to `last` with this state. Any other value was stored by 0.1.0. */
  readonly last: string;
  /** The latest time that drafty 0.1.0 handled. Its pattern is unknown, so it counts for all. */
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
    this.#own = {
      ...own,
      ...start,
      upTo: latest(start.upTo, own?.upTo, this.#floor),
      punctual: own === undefined ? "" : findPunctual(own),
    };
    this.#others = state?.patterns.filter((other) => other !== own) ?? [];
  }

  /** The time up to which this pattern's runs have been handled. */
  get upTo(): string {
    return this.#own.upTo;
  }

  /**
   * Returns the time before which a process that started at `startedAt` must not catch up, or "": the latest
   * run that another pattern has enqueued punctually. If that pattern was still catching up at this one's
   * latest run, both were down, and only its runs before that outage count.
   */
  findCatchUpLimit(startedAt: string): string {
    const cron = parsePattern(this.#own.timeZone, this.#own.pattern);
    const isLatest = (time: string) =>
      (cron.nextRun(new Date(time))?.getTime() ?? Infinity) > Date.parse(startedAt);
    const limits = this.#others.map((other) =>
      other.outage && isLatest(other.outage[1]) ? other.outage[0] : findPunctual(other)
    );
    return latest("", ...limits);
  }

  /** Returns the transaction that records the `missed` runs, if any, and enqueues the `run`, if any. */
  advance(missed: Missed | undefined, run: Run | undefined): AtomicOperation {
    const own = {
      ...this.#own,
      upTo: latest(this.upTo, missed?.[1], run?.dueAt),
      missed: missed ?? this.#own.missed,
      ...run &&
        (run.lateAt === undefined
          ? { punctual: run.dueAt }
          : { outage: [findPunctual(this.#own), run.lateAt] as const }),
    };
    const lastKey = `cron/${this.#name}/last`;
    const last = own.upTo;
    const state: State = { last, floor: this.#floor, patterns: [...this.#others, own] };
    const transaction = this.#client.atomic().check(lastKey, this.#last?.version ?? null)
      .set(lastKey, last).set(`cron/${this.#name}/patterns`, state);
    // A time that matches two patterns runs once.
    if (run === undefined || this.#others.some((other) => hasEnqueued(other, run.dueAt))) return transaction;
    return transaction.enqueue(this.#name, { dueAt: run.dueAt }, run.options);
  }
}

/** Returns a pattern's latest punctual run, or "". A run that 0.2.0 enqueued is taken to be punctual. */
function findPunctual({ punctual, upTo, missed }: PatternProgress): string {
  return punctual ?? (upTo === missed?.[1] ? "" : upTo);
}

function hasEnqueued({ timeZone, pattern, since, upTo, missed }: PatternProgress, dueAt: string): boolean {
  if (dueAt <= since || dueAt > upTo || (missed && missed[0] <= dueAt && dueAt <= missed[1])) return false;
  return parsePattern(timeZone, pattern).nextRun(new Date(Date.parse(dueAt) - 1))?.toISOString() === dueAt;
}

function latest(first: string, ...others: (string | undefined)[]): string {
  return others.reduce<string>((max, time = "") => time > max ? time : max, first);
}
