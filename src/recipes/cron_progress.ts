/**
 * The keys that record which runs of a schedule have been handled, that is, enqueued or reported as missed.
 * All times are ISO 8601 strings in UTC, so they compare as text.
 *
 * ```
 * cron/NAME/since/ZONE PATTERN   when that pattern was first deployed
 * cron/NAME/patterns             the progress of each pattern, and which ones run side by side: `State`
 * cron/NAME/last                 the progress of the pattern that wrote last
 * ```
 *
 * Every process, of any release, writes with a compare-and-swap of `last`, so no two enqueue the same run.
 *
 * @module
 */
import { Cron } from "croner";
import type { AtomicOperation, Client, EnqueueOptions, Entry } from "../client/public.ts";

export interface Pattern {
  readonly timeZone: string;
  readonly pattern: string;
}

/** Where a schedule's jobs go. */
export interface Destination extends Pick<EnqueueOptions, "tenant" | "group"> {
  readonly queue: string;
}

/** The first and the last of some consecutive runs that were not enqueued. */
export type Missed = readonly [first: string, last: string];

/** A run to enqueue. */
export interface Run {
  readonly dueAt: string;
  readonly queue: string;
  readonly options: EnqueueOptions;
}

interface PatternProgress extends Pattern {
  /** The runs after `since` and up to `upTo` have been handled. */
  readonly since: string;
  readonly upTo: string;
  /** The latest of those that were missed. */
  readonly missed?: Missed | undefined;
  /** The latest that was enqueued, and where it went. Releases before 0.4.0 do not update it. */
  readonly enqueued?: Destination & { readonly dueAt: string } | undefined;
  /**
   * When the pattern last came back after it was replaced. It has reported the runs until then as missed.
   * `upTo` stays behind, because a process that was up when one fell due may still be trying to enqueue it.
   */
  readonly returnedAt?: string | undefined;
}

/** The patterns that a client ran side by side at the latest run that fell due while it was up. */
interface Deployment {
  readonly dueAt: string;
  readonly patternIds: readonly string[];
}

interface State {
  /** The value that was written to `last` with this state. Any other value was stored by 0.1.0. */
  readonly last: string;
  readonly patterns: readonly PatternProgress[];
  /** Null until there has been such a run. */
  readonly deployment: Deployment | null;
}

/** What 0.2.0 and 0.3.0 store. `floor` is the latest time that 0.1.0 handled, for an unknown pattern. */
type OldState = Omit<State, "deployment"> & { readonly floor: string };

export function parsePattern({ timeZone, pattern }: Pattern): Cron {
  // With this rule, each time in a list such as "0 2,14 * * *" runs once when the clocks change.
  return new Cron(pattern, { timezone: timeZone, fixedTimeRule: "no-wildcard" });
}

export function toSinceKey(schedule: Pattern & { readonly name: string }): string {
  return `cron/${schedule.name}/since/${toId(schedule)}`;
}

/** One pattern's progress as it was read. Its transactions fail if another process has written since. */
export class CronProgress {
  /** The time after which this process looks for its next run. */
  readonly upTo: string;
  readonly #client: Client;
  readonly #name: string;
  readonly #last: Entry | undefined;
  readonly #own: PatternProgress;
  readonly #others: readonly PatternProgress[];
  readonly #deployment: Deployment | null;

  /** Reads the progress. A pattern that has never been deployed starts at `startedAt`. */
  static async load(
    client: Client,
    schedule: Pattern & { readonly name: string },
    startedAt: string,
    signal: AbortSignal,
  ): Promise<CronProgress> {
    const { name, timeZone, pattern } = schedule;
    const sinceKey = toSinceKey(schedule);
    for (;;) {
      const keys = [sinceKey, `cron/${name}/last`, `cron/${name}/patterns`];
      const [since, last, stored] = await client.getMany(keys, { signal });
      if (since !== undefined) {
        const state = await upgradeState(client, name, last?.text ?? "", stored?.json(), signal);
        const start = { timeZone, pattern, since: since.text, upTo: since.text };
        return new CronProgress(client, name, start, startedAt, last, state);
      }
      await client.atomic().check(sinceKey, null).set(sinceKey, startedAt).commit({ signal });
    }
  }

  private constructor(
    client: Client,
    name: string,
    start: PatternProgress,
    startedAt: string,
    last: Entry | undefined,
    { patterns, deployment }: State,
  ) {
    const own = patterns.find((each) => toId(each) === toId(start));
    const { upTo, missed, enqueued, returnedAt = "" } = own ?? start;
    this.#client = client;
    this.#name = name;
    this.#last = last;
    this.#own = { ...start, upTo: latest(start.upTo, upTo), missed, enqueued, returnedAt };
    this.#others = patterns.filter((other) => other !== own);
    this.#deployment = deployment;
    this.upTo = latest(this.#own.upTo, returnedAt < startedAt ? returnedAt : startedAt);
  }

  /** This pattern's latest run that was enqueued, and where it went. */
  get enqueued(): PatternProgress["enqueued"] {
    return this.#own.enqueued;
  }

  /** Whether the latest deployment ran without this pattern. */
  isReplaced(pattern: Pattern): boolean {
    return this.#deployment?.patternIds.includes(toId(pattern)) === false;
  }

  /** Returns the transaction with which a replaced pattern gives up its runs until `returnedAt`. */
  skip(returnedAt: string): AtomicOperation {
    return this.#write({ ...this.#own, returnedAt }, this.#deployment);
  }

  /**
   * Returns the transaction that records the `missed` runs, if any, and enqueues the `run`, if any.
   *
   * @param running the client's patterns under this name, if the last of those runs fell due while it was up
   */
  advance(missed: Missed | undefined, run: Run | undefined, running?: readonly Pattern[]): AtomicOperation {
    const upTo = latest(this.upTo, missed?.[1], run?.dueAt);
    // The runs that `skip()` gave up count as missed, or another pattern would take them to be enqueued.
    const firstSkipped = findNextRun(this.#own, this.#own.upTo);
    if (firstSkipped !== undefined && firstSkipped <= this.upTo) {
      missed = [firstSkipped, missed?.[1] ?? this.upTo];
    }
    const own = { ...this.#own, upTo, missed: missed ?? this.#own.missed };
    const deployment = running ? recordDeployment(this.#deployment, upTo, running) : this.#deployment;
    if (run === undefined) return this.#write(own, deployment);
    const { dueAt, queue, options } = run;
    // A time that matches two patterns runs once.
    const first = this.#others.find((other) => hasEnqueued(other, dueAt));
    if (first !== undefined) {
      const enqueued = first.enqueued && first.enqueued.dueAt >= dueAt
        ? { ...first.enqueued, dueAt }
        : undefined;
      return this.#write({ ...own, enqueued }, deployment);
    }
    const enqueued = { dueAt, queue, tenant: options.tenant, group: options.group };
    return this.#write({ ...own, enqueued }, deployment).enqueue(queue, { dueAt }, options);
  }

  #write(own: PatternProgress, deployment: Deployment | null): AtomicOperation {
    const lastKey = `cron/${this.#name}/last`;
    const state: State = { last: own.upTo, patterns: [...this.#others, own], deployment };
    return this.#client.atomic().check(lastKey, this.#last?.version ?? null)
      .set(lastKey, state.last).set(`cron/${this.#name}/patterns`, state);
  }
}

/** Due times decide which deployment is the latest, since an outage can deliver the writes in any order. */
function recordDeployment(known: Deployment | null, dueAt: string, running: readonly Pattern[]): Deployment {
  if (known !== null && known.dueAt > dueAt) return known;
  const simultaneous = known?.dueAt === dueAt ? known.patternIds : [];
  return { dueAt, patternIds: [...new Set([...simultaneous, ...running.map(toId)])] };
}

/** Returns the stored state in today's form. A process of an earlier release may have written it last. */
async function upgradeState(
  client: Client,
  name: string,
  last: string,
  stored: State | OldState | undefined,
  signal: AbortSignal,
): Promise<State> {
  let floor = last;
  if (stored?.last === last) {
    if ("deployment" in stored) return stored;
    floor = stored.floor;
  }
  const patterns = new Map(stored?.patterns.map((each) => [toId(each), each]));
  const latestRuns = stored?.patterns.map(({ upTo, missed }) => upTo === missed?.[1] ? "" : upTo);
  const dueAt = latest("", ...latestRuns ?? []);
  if (floor !== "") {
    // It counts for every pattern that has been deployed, including those without any progress.
    const prefix = `cron/${name}/since/`;
    for await (const entry of client.list({ prefix }, { signal })) {
      const id = (client.databaseName ? entry.keyTuple.join("/") : entry.keyText).slice(prefix.length);
      const since = entry.text;
      const [timeZone = "", ...fields] = id.split(" ");
      const progress = patterns.get(id) ?? { timeZone, pattern: fields.join(" "), since, upTo: since };
      patterns.set(id, { ...progress, upTo: latest(progress.upTo, floor) });
    }
  }
  // Those releases record no deployment. It had the patterns that were not behind at their latest run.
  const running = [...patterns.values()].filter((each) => (findNextRun(each, each.upTo) ?? dueAt) >= dueAt);
  const deployment = dueAt === "" ? null : { dueAt, patternIds: running.map(toId) };
  return { last, patterns: [...patterns.values()], deployment };
}

function hasEnqueued(progress: PatternProgress, dueAt: string): boolean {
  const { since, upTo, missed } = progress;
  if (dueAt <= since || dueAt > upTo || (missed && missed[0] <= dueAt && dueAt <= missed[1])) return false;
  return findNextRun(progress, Date.parse(dueAt) - 1) === dueAt;
}

function findNextRun(pattern: Pattern, after: string | number): string | undefined {
  return parsePattern(pattern).nextRun(new Date(after))?.toISOString();
}

function toId({ timeZone, pattern }: Pattern): string {
  return `${timeZone} ${pattern}`;
}

function latest(first: string, ...others: (string | undefined)[]): string {
  return others.reduce<string>((max, time = "") => time > max ? time : max, first);
}
