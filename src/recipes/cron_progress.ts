/**
 * The keys that record which runs of a schedule have been handled, that is, enqueued or reported as missed.
 *
 * ```
 * cron/NAME/since/ZONE PATTERN   when that pattern was first deployed
 * cron/NAME/patterns             the progress of each pattern, and the deployments: `State`
 * cron/NAME/last                 the progress of the pattern that wrote last
 * ```
 *
 * Every process writes with a compare-and-swap of `last`, so no two enqueue the same run.
 *
 * A deployment is the patterns that a client runs side by side. A start adds its deployment, and a run
 * removes the older ones, though a late run keeps those that have its pattern. A pattern that is left in none
 * has been replaced, and does not catch up.
 *
 * @module
 */
import type { AtomicOperation, Client, EnqueueOptions, Entry } from "../client/public.ts";
import { addMs, findNextRun, findRuns, latest, type Pattern, type Runs, toId } from "./cron_pattern.ts";

/** Where a schedule's jobs go. */
export interface Destination extends Pick<EnqueueOptions, "tenant" | "group"> {
  readonly queue: string;
}

/** A call of `runCron()`. */
export interface Call extends Pattern, Destination {
  readonly name: string;
  readonly startedAt: string;
  readonly signal: AbortSignal;
}

interface PatternProgress extends Pattern {
  /** The runs after `since` and up to `upTo` have been handled. */
  readonly since: string;
  readonly upTo: string;
  /** The latest of those that were missed. Another pattern with the same times may still enqueue them. */
  readonly missed?: Runs | undefined;
  /** The latest that was enqueued, and where it went. Releases before 0.4.0 do not update it. */
  readonly enqueued?: Destination & { readonly dueAt: string } | undefined;
  /** When it last came back from being replaced. An earlier run needs a process that was up for that run. */
  readonly returnedAt?: string | undefined;
}

interface Deployment {
  readonly patternIds: string[];
  /** A time at which it was up: its last start, or its last punctual run. */
  readonly seenAt: string;
}

interface State {
  /** The value that was written to `last` with this state. Any other value was stored by 0.1.0. */
  readonly last: string;
  readonly patterns: readonly PatternProgress[];
  /** `all` has the deployments. 0.4.0 stored only one, as its `patternIds`. */
  readonly deployment?: { readonly all: Deployment[] } | { readonly patternIds: string[] } | null;
  /** The latest time that 0.1.0 handled, for an unknown pattern. Only 0.2.0 and 0.3.0 store it. */
  readonly floor?: string;
}

export function toSinceKey(schedule: Pattern & { readonly name: string }): string {
  return `cron/${schedule.name}/since/${toId(schedule)}`;
}

/** One call's progress as it was read. Its transactions fail if another process has written since. */
export class CronProgress {
  static async load(client: Client, call: Call): Promise<CronProgress> {
    const { name, timeZone, pattern, signal } = call;
    const keys = [toSinceKey(call), `cron/${name}/last`, `cron/${name}/patterns`];
    const [first, last, stored] = await client.getMany(keys, { signal });
    const state = stored?.json<State>();
    const floor = (state?.last === last?.text ? state?.floor : last?.text) ?? "";
    const { patterns, deployments } = await upgradeState(client, call, state, floor);
    const since = first?.text ?? call.startedAt;
    const known = patterns.find((each) => toId(each) === toId(call));
    const own = { ...known, timeZone, pattern, since, upTo: latest(since, known?.upTo, floor) };
    const others = patterns.filter((each) => each !== known);
    return new CronProgress(client, call, { first, last }, own, others, deployments);
  }

  private constructor(
    private readonly client: Client,
    private readonly call: Call,
    private readonly entries: Record<"first" | "last", Entry | undefined>,
    readonly own: PatternProgress,
    private readonly others: readonly PatternProgress[],
    private readonly deployments: Deployment[],
  ) {}

  /**
   * The time after which this call looks for its next run. It does not catch up from before a return. The
   * stored `upTo` stays behind, because a process that was up for an earlier run may still enqueue it.
   */
  get resumeAfter(): string {
    const { own: { upTo, returnedAt = "" }, call: { startedAt } } = this;
    return latest(upTo, returnedAt < startedAt ? returnedAt : startedAt);
  }

  /** Whether a pattern is in a deployment. If not, it is new or has been replaced. */
  isDeployed(pattern: Pattern): boolean {
    return this.deployments.some(({ patternIds }) => patternIds.includes(toId(pattern)));
  }

  /** Returns the transaction that adds the call's deployment. A replaced pattern gives up its past runs. */
  start(patternIds: string[]): AtomicOperation {
    const { own, call: { startedAt } } = this;
    const returnedAt = this.isDeployed(own) ? own.returnedAt : latest(own.returnedAt, startedAt);
    const deployments = addDeployment(this.deployments, { patternIds, seenAt: startedAt });
    return this.#write({ ...own, returnedAt }, deployments);
  }

  /** Returns the transaction that records the runs up to `upTo` as missed. */
  miss(upTo: string): AtomicOperation {
    return this.#write({ ...this.own, upTo, missed: this.#findMissed(upTo) }, this.deployments);
  }

  /** Returns the transaction that enqueues a run of the deployment `patternIds`, and misses those before. */
  enqueue(dueAt: string, options: EnqueueOptions, patternIds: string[]): AtomicOperation {
    const { queue, tenant, group } = this.call;
    const deployments = recordRun(this.deployments, this.call, dueAt, patternIds);
    const own = { ...this.own, upTo: dueAt, missed: this.#findMissed(addMs(dueAt, -1)) };
    // A time that matches two patterns runs once.
    const twin = this.others.find((other) => hasEnqueued(other, dueAt));
    if (twin !== undefined) {
      // Keep where the twin sent this run, if that is known, so that another destination can be reported.
      const enqueued = twin.enqueued && twin.enqueued.dueAt >= dueAt
        ? { ...twin.enqueued, dueAt }
        : undefined;
      return this.#write({ ...own, enqueued }, deployments);
    }
    return this.#write({ ...own, enqueued: { dueAt, queue, tenant, group } }, deployments)
      .enqueue(queue, { dueAt }, options);
  }

  /** Returns the new value of `missed`, once the runs that are still unhandled up to `upTo` are given up. */
  #findMissed(upTo: string): Runs | undefined {
    return findRuns(this.own, this.own.upTo, upTo) ?? this.own.missed;
  }

  #write(own: PatternProgress, all: Deployment[]): AtomicOperation {
    const { call, others, entries: { first, last } } = this;
    const state: State = { last: own.upTo, patterns: [...others, own], deployment: { all } };
    const transaction = this.client.atomic().check(`cron/${call.name}/last`, last?.version ?? null)
      .set(`cron/${call.name}/last`, state.last).set(`cron/${call.name}/patterns`, state);
    return first ? transaction : transaction.check(toSinceKey(call), null).set(toSinceKey(call), own.since);
  }
}

/** Returns the deployments after the call's run at `dueAt`, while its client runs `patternIds`. */
function recordRun(all: Deployment[], call: Call, dueAt: string, patternIds: string[]): Deployment[] {
  // An outage can deliver the writes in any order, so a run replaces only what is older than itself.
  const newer = all.filter(({ seenAt }) => seenAt >= dueAt);
  if (dueAt <= call.startedAt) {
    // The call is catching up, so the patterns that were deployed with it may be just about to start.
    const kept = all.filter((each) => newer.includes(each) || each.patternIds.includes(toId(call)));
    return addDeployment(kept, { patternIds, seenAt: call.startedAt });
  }
  // Clients that were up for the same run are one deployment.
  const shared = newer.flatMap((each) => each.seenAt === dueAt ? each.patternIds : []);
  return addDeployment(newer, { patternIds: [...new Set([...patternIds, ...shared])], seenAt: dueAt });
}

/** Adds a deployment, in place of those that have no other patterns. */
function addDeployment(deployments: Deployment[], added: Deployment): Deployment[] {
  const hasOthers = ({ patternIds }: Deployment) => patternIds.some((id) => !added.patternIds.includes(id));
  return [...deployments.filter(hasOthers), added];
}

function hasEnqueued(progress: PatternProgress, dueAt: string): boolean {
  const { since, upTo, missed } = progress;
  if (dueAt <= since || dueAt > upTo || (missed && missed[0] <= dueAt && dueAt <= missed[1])) return false;
  return findNextRun(progress, addMs(dueAt, -1)) === dueAt;
}

/** Returns the stored state in today's form. A process of an earlier release may have written it last. */
async function upgradeState(client: Client, { name, signal }: Call, state: State | undefined, floor: string) {
  if (state?.deployment && floor === "") {
    const { patterns, deployment, last } = state;
    if ("all" in deployment) return { patterns, deployments: deployment.all };
    return { patterns, deployments: [{ patternIds: deployment.patternIds, seenAt: last }] };
  }
  // A pattern that has not run yet has only its `since` key.
  const byId = new Map(state?.patterns.map((each) => [toId(each), each]));
  const prefix = `cron/${name}/since/`;
  for await (const entry of client.list({ prefix }, { signal })) {
    const id = (client.databaseName ? entry.keyTuple.join("/") : entry.keyText).slice(prefix.length);
    const [timeZone = "", ...fields] = id.split(" ");
    const progress = byId.get(id) ?? { timeZone, pattern: fields.join(" "), since: entry.text, upTo: "" };
    byId.set(id, { ...progress, upTo: latest(progress.since, progress.upTo, floor) });
  }
  // No deployment is recorded. It had the patterns that were not behind at the latest run.
  const patterns = [...byId.values()];
  const seenAt = latest(...patterns.map((each) => hasEnqueued(each, each.upTo) ? each.upTo : ""));
  const patternIds = patterns.filter((each) => (findNextRun(each, each.upTo) ?? seenAt) >= seenAt).map(toId);
  return { patterns, deployments: [{ patternIds, seenAt }] };
}
