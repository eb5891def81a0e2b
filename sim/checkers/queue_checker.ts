/**
 * Checks one queue after every log entry: that each job starts only when its group, its tenant and the queue
 * allow it, and in its turn, and that a claim leaves no job that could start.
 *
 * An entry has two **steps**, which are checked separately: its expiries, and its command. Together they can
 * hide each other, as when a claim lapses and is then extended.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteReader,
  type Consume,
  DUPLICATES,
  type Entry,
  type JobClaim,
  LEVEL,
  MAX_LAPSES,
  NO_JOB_RESULT,
  QUEUE_RESULT,
  type QueueName,
  type QueueResult,
  type Schema,
  type Settings,
  STORE_COMMANDS,
} from "../../packraft/mod.ts";
import { checkQuotaResult, type Store } from "../../src/kv/mod.ts";
import { LoggedCommand, type WriteResult } from "../../src/state_machine/mod.ts";
import { formatId, isChecked, type Job, JobsModel } from "./queue_jobs.ts";
import { LimitsModel } from "./queue_limits.ts";
import { OutcomesModel } from "./queue_outcomes.ts";
import { SweepsModel } from "./queue_sweeps.ts";
import { WaitsModel } from "./queue_waits.ts";

/**
 * The key in which a fenced transaction can store the claim with which its delivery began. Its fence may be a
 * later claim of the same worker, so the log alone does not tell.
 */
export const DELIVERY_KEY = "delivery";

const decoder = new TextDecoder();
const TENANT_FULL = { status: "rejected", rejection: "tenantFull" } as const;

export class QueueChecker {
  readonly #jobs = new JobsModel();
  readonly #limits = new LimitsModel();
  readonly #sweeps = new SweepsModel(this.#jobs);
  readonly #outcomes = new OutcomesModel(this.#jobs, this.#sweeps);
  readonly #waits = new WaitsModel(this.#jobs, this.#sweeps, this.#outcomes);
  readonly #counts = {
    starts: 0,
    heldByLimit: 0,
    heldByTenant: 0,
    heldByGroup: 0,
    suspectStarts: 0,
    passedSuspects: 0,
    contestedTurns: 0,
    fullTenants: 0,
    usedClaims: 0,
    lostClaims: 0,
    failedChecks: 0,
  };
  /** By tenant, the versions of its last start, and of its last start by a new claim. */
  readonly #lastStarts = new Map<string, number>();
  /** The elapsed time of each job's latest start. */
  readonly #startsMs = new WeakMap<Job, number>();
  readonly #lastTurns = new Map<string, number>();
  /** Whether the last job that was claimed was a suspect, so that ordinary ones go before the next. */
  #wasSuspectLast = false;
  /** The version of the last entry that has been checked, and of the one that is being checked. */
  #checkedVersion = 0;
  #version = 0;
  /** Of the state machine after the last step. */
  #digest = 0;
  /** A violation in an entry's expiries. Thrown there, it would look like a crash of the state machine. */
  #error: unknown;

  /** How often the rarer cases have happened, to show that a run has exercised them. */
  get counts() {
    const [jobs, sweeps, outcomes, waits] = [this.#jobs, this.#sweeps, this.#outcomes, this.#waits];
    return { ...this.#counts, ...jobs.counts, ...sweeps.counts, ...outcomes.counts, ...waits.counts };
  }

  /** Lets the checker see a store between an entry's expiries and its command. */
  attach(store: Store): void {
    const apply = store.machine.apply.bind(store.machine);
    store.machine.apply = (command, context) => {
      const version = store.versionAt(context.index);
      try {
        const hasExpiries = store.machine.digest !== this.#digest;
        if (version > this.#checkedVersion && hasExpiries) this.#checkStep(version, store);
      } catch (error) {
        this.#error ??= error;
      }
      return apply(command, context);
    };
  }

  /** Called whenever a node has applied an entry. Only the first node to do so is checked. */
  onApplied(entry: Entry, result: WriteResult | undefined, store: Store): void {
    if (entry.index <= this.#checkedVersion) return;
    this.#checkedVersion = entry.index;
    const error = this.#error;
    this.#error = undefined;
    if (error !== undefined) throw error;
    const isExecuted = result?.kind === "done" && result.index === entry.index;
    this.#checkStep(
      entry.index,
      store,
      isExecuted ? [new LoggedCommand(entry).command, result.result] : undefined,
    );
  }

  #checkStep(version: number, store: Store, executed?: [command: Uint8Array, result: Uint8Array]): void {
    this.#version = version;
    this.#digest = store.machine.digest;
    this.#limits.elapsedMs = store.time.elapsedMs;
    const jobs = this.#jobs;
    jobs.observe(version, store);
    this.#sweeps.observe(store);
    // Latest first, so that a job that has overtaken another is reported as such.
    const started = jobs.all.filter(({ before, now }) => now.claim !== 0 && now.claim !== before.claim)
      .reverse();
    if (executed) this.#takeBackStarts(executed[0]);
    for (const job of started) this.#checkStart(job);
    if (executed) this.#onCommand(...executed, started, store);
    jobs.verify();
    this.#sweeps.verify(store);
    this.#outcomes.verify(store);
    this.#waits.verify(store);
    for (const { tenant, now } of started) {
      this.#lastStarts.set(tenant, version);
      if (now.claim === version) this.#lastTurns.set(tenant, version);
    }
  }

  #onCommand(command: Uint8Array, result: Uint8Array, started: readonly Job[], store: Store): void {
    if (command[0] !== 0) return;
    const {
      atomic,
      changeMessages,
      configureQueue,
      configureTenant,
      consume,
      purge,
      purgeGroup,
      retryTenant,
    } = STORE_COMMANDS;
    const [fields, outcome] = [new ByteReader(command, 2), new ByteReader(result)];
    if (command[1] === atomic.number) return this.#onAtomic(atomic.schema.read(fields), result, store);
    const on = <T extends QueueName>(kind: { number: number; schema: Schema<T> }, act: (each: T) => void) => {
      if (command[1] !== kind.number || checkQuotaResult(result) !== undefined) return;
      const decoded = kind.schema.read(fields);
      if (isChecked(decoded) && ATOMIC_RESULT.read(outcome).status === "done") act(decoded);
    };
    const jobs = this.#jobs;
    on(configureQueue, ({ changes }) => {
      const old = this.#limits.settings;
      this.#limits.configure("", changes);
      this.#sweeps.configure(old, this.#limits.settings, store);
    });
    on(configureTenant, ({ tenant, changes }) => {
      this.#limits.configure(decoder.decode(tenant), changes);
      this.#sweeps.addNames(decoder.decode(tenant));
    });
    on(consume, (command) => this.#onConsume(command, QUEUE_RESULT.read(outcome), started));
    on(purge, (command) => {
      const purged = QUEUE_RESULT.read(outcome);
      this.#sweeps.purge(command, purged, jobs.purge(command, purged), store);
    });
    on(changeMessages, (command) => jobs.change(command));
    on(retryTenant, () => jobs.retryFailed());
    on(purgeGroup, ({ group }) => {
      jobs.allowDeletion((job) => job.tenant === "" && job.group === decoder.decode(group));
    });
  }

  #onAtomic(atomic: Atomic, result: Uint8Array, store: Store): void {
    const { database, mutations } = atomic;
    const claims = atomic.claims?.filter(({ queue }) => isChecked({ database, queue })) ?? [];
    const enqueues = mutations.filter(({ kind }) => kind === "enqueue").entries()
      .filter(([, { key }]) => isChecked({ database, queue: key })).toArray();
    const isFull = isTenantFull(result);
    if (!isFull && checkQuotaResult(result)) return;
    const reader = new ByteReader(result);
    const { status, rejection } = isFull ? TENANT_FULL : ATOMIC_RESULT.read(reader);
    if (status === "done") this.#outcomes.onWrites(atomic);
    if (claims.length + enqueues.length === 0) return;
    this.#checkClaims(atomic, claims, rejection === "claimLost", store);
    this.#checkCompletions(atomic, claims, status, store);
    if (status === "done") this.#checkDelivery(atomic, claims);
    if (status !== "done" && rejection !== "otherOutcome" && rejection !== "notOutcome" && !isFull) return;
    const jobs = this.#jobs;
    const completed = new Map(
      claims.filter(({ completes }) => completes).map((each) => [jobs.find(each.id)!, each]),
    );
    const existing = [...jobs.all, ...jobs.gone].filter((job) => !completed.has(job));
    const plan = jobs.plan(new Map(enqueues), existing);
    const mismatch = plan.some(({ outcome, job }) =>
      outcome && outcome.key.toHex() !== job.outcome?.key.toHex()
    );
    if (mismatch !== (rejection === "otherOutcome")) {
      jobs.fail("queue-outcomes", `${mismatch ? "accepted" : "rejected"} a duplicate for its outcome key`);
    }
    if (mismatch) return;
    const added = plan.filter(({ kind }) => kind === "add").map(({ job }) => job);
    this.#waits.checkKeys(added, rejection === "notOutcome", store);
    if (rejection === "notOutcome") return;
    this.#checkTenantSizes(existing, added, [...completed.keys()], isFull);
    if (isFull) return;
    jobs.enqueue(plan, reader.remaining > 0 ? DUPLICATES.read(reader) : [], store);
    for (const [job, claim] of completed) jobs.complete(job, claim);
    this.#outcomes.add(added, [...completed.keys()]);
    for (const job of added) this.#sweeps.addNames(job.tenant, job);
  }

  /** Checks that a transaction is rejected exactly if one of its claims is lost, and then writes nothing. */
  #checkClaims(atomic: Atomic, claims: readonly JobClaim[], isRejected: boolean, store: Store): void {
    const jobs = this.#jobs;
    if (claims.length > 0) this.#counts[isRejected ? "lostClaims" : "usedClaims"]++;
    const lost = claims.find((claim) => jobs.findLoss(claim));
    if (lost === undefined) {
      if (isRejected) jobs.fail("queue-claims", "rejected a transaction that has its claims");
      return;
    }
    const hasWritten = atomic.mutations.some(({ key }) =>
      store.machine.view(atomic.database, key)?.version === this.#version
    );
    if (isRejected && !hasWritten) return;
    const action = lost.completes ? "completes" : "is fenced by";
    jobs.fail(
      "queue-claims",
      `made a write that ${action} job ${formatId(lost.id)}, which ${jobs.findLoss(lost)}`,
    );
  }

  /** Checks that a transaction completes its jobs only with all its writes. */
  #checkCompletions(
    atomic: Atomic,
    claims: readonly JobClaim[],
    status: AtomicResult["status"],
    store: Store,
  ): void {
    if (status === "checkFailed") this.#counts.failedChecks += Math.sign(claims.length);
    const hasWrites = status === "done" &&
      atomic.mutations.every(({ kind, key }) =>
        kind !== "set" || store.machine.view(atomic.database, key)?.version === this.#version
      );
    const ended = claims.find(({ id }) => this.#jobs.find(id)?.isGone);
    if (ended === undefined || hasWrites) return;
    this.#jobs.fail("queue-claims", `completed job ${formatId(ended.id)} without its transaction's writes`);
  }

  /** Checks that no other worker has claimed a job since the delivery began that has made a fenced write. */
  #checkDelivery({ mutations }: Atomic, claims: readonly JobClaim[]): void {
    const named = mutations.find(({ key }) => decoder.decode(key) === DELIVERY_KEY);
    const fence = claims.find(({ completes }) => !completes);
    if (named === undefined || fence === undefined) return;
    const firstClaim = Number(decoder.decode(named.value));
    if (firstClaim >= this.#jobs.find(fence.id)!.holder!.sinceClaim) return;
    this.#jobs.fail(
      "queue-claims",
      `made a fenced write for the delivery ${firstClaim} of job ${
        formatId(fence.id)
      }, which another worker has claimed since`,
    );
  }

  /** A job that a transaction completes frees capacity for one that it adds, even in a tenant that is overfull. */
  #checkTenantSizes(
    others: readonly Job[],
    added: readonly Job[],
    completed: readonly Job[],
    isFull: boolean,
  ): void {
    const overflows = added.some(({ tenant }) => {
      const count = (jobs: readonly Job[]) => jobs.filter((job) => job.tenant === tenant).length;
      return count(added) > count(completed) &&
        count(others) + count(added) > this.#limits.findMaxJobs(tenant);
    });
    if (isFull) this.#counts.fullTenants++;
    if (isFull === overflows) return;
    this.#jobs.fail(
      "queue-limits",
      isFull ? "rejected jobs that their tenant has capacity for" : "overfilled a tenant",
    );
  }

  /** A job on its last lapse that a command returns has not run, so that command may use its start again. */
  #takeBackStarts(command: Uint8Array): void {
    const { number, schema } = STORE_COMMANDS.consume;
    if (command[0] !== 0 || command[1] !== number || this.#jobs.featureLevel < LEVEL.suspectPrecedence) {
      return;
    }
    const consume = schema.read(new ByteReader(command, 2));
    for (const { action, id, claim } of isChecked(consume) ? consume.updates : []) {
      const job = action === "releaseToFront" ? this.#jobs.find(id) : undefined;
      if (!job || job.before.claim !== claim || job.before.lapsedClaims.length < MAX_LAPSES - 1) continue;
      for (const tenant of new Set(["", job.tenant])) this.#limits.takeBack(tenant, this.#startsMs.get(job)!);
    }
  }

  #checkStart(job: Job): void {
    const fail = (invariant: "queue-order" | "queue-limits", problem: string): never =>
      this.#jobs.fail(invariant, `started job ${formatId(job.id)}, ${problem}`);
    this.#counts.starts++;
    this.#startsMs.set(job, this.#limits.elapsedMs);
    for (const tenant of new Set(["", job.tenant])) {
      const limit = this.#limits.start(tenant, this.#countClaimedIn(tenant));
      if (limit) fail("queue-limits", `but ${tenant ? `its tenant "${tenant}"` : "the queue"} ${limit}`);
    }
    const { groupConcurrency } = this.#limits;
    const group = this.#jobs.findGroup(job);
    const ahead = group.find((other) =>
      other.place < job.place && (groupConcurrency === 1 || (isLeftReady(other) && !other.waitsAsSuspect))
    );
    // A late extension of a lapsed claim continues a job that has started in its turn.
    if (ahead !== undefined && job.now.claim === this.#version) {
      fail("queue-order", `before the ${ahead.now.state} job ${formatId(ahead.id)} of its group`);
    }
    if (countClaimed(group) > groupConcurrency) {
      fail("queue-limits", `more than ${groupConcurrency} of its group at a time`);
    }
  }

  #onConsume(command: Consume, result: QueueResult, started: readonly Job[]): void {
    const jobs = this.#jobs;
    for (const [at, update] of command.updates.entries()) {
      const returned = command.results?.find(({ position }) => position === at) ?? NO_JOB_RESULT;
      jobs.update(update, result.lost.includes(at), command.ttlMs, returned);
    }
    const claimed = started.filter(({ now }) => now.claim === this.#version);
    if (result.count !== claimed.length) jobs.fail("queue-contents", "started a job that had been deleted");
    for (const job of claimed) {
      const { consumer, ttlMs } = command;
      job.claimEndMs = this.#limits.elapsedMs + ttlMs;
      if (job.holder?.consumer !== consumer) job.holder = { consumer, sinceClaim: this.#version };
    }
    const ready = jobs.all.filter(isLeftReady);
    const isReportable = (job: Job) =>
      job.waitsAsSuspect && this.#allows("") !== "no" &&
      (job.tenant === "" || this.#allows(job.tenant) !== "no");
    // A suspect keeps its turn until a lower limit has reached its tenant.
    const outdated = this.#sweeps.outdatedSettings;
    if (
      result.hasSuspects &&
      !ready.some((job) => isReportable(job) || (job.waitsAsSuspect && outdated.length > 0))
    ) {
      jobs.fail("queue-order", "told its worker to make room for a suspect, but none can start");
    }
    this.#counts.suspectStarts += result.suspects.length;
    const passesSuspect = this.#wasSuspectLast && claimed.length > 0;
    if (claimed.length > 0) this.#wasSuspectLast = result.suspects.length > 0;
    if (command.limit === 0 || result.suspects.length > 0) return;
    const [current, ...others] = [this.#limits.settings, ...outdated].map((each) =>
      this.#findStartable(ready, each)
    );
    const startable = current!.filter((job) =>
      others.every((each) => each.includes(job)) && !this.#sweeps.mayStartLate(job)
    );
    const [ordinary, suspects] = [false, true].map((kind) =>
      startable.filter(({ now }) => now.isSuspect === kind)
    ) as [Job[], Job[]];
    for (const job of ordinary) this.#checkPassedOver(job, claimed, started);
    if (result.hasSuspects && claimed.length > 0) this.#counts.passedSuspects++;
    if (this.#allows("") !== "yes") return void (this.#counts.heldByLimit += Math.sign(startable.length));
    // A worker that waits for jobs may get none until it knows of a suspect.
    const isTold = result.hasSuspects && command.idleMs > 0 && result.count === 0;
    // A suspect may have come to the front of its group only with this claim.
    const suspect = suspects.find((job) => !claimed.some(({ tenant }) => tenant === job.tenant));
    const left = (command.acceptsSuspect && !passesSuspect ? suspect : undefined) ??
      (result.count < command.limit && !isTold ? ordinary[0] : undefined);
    if (left !== undefined) jobs.fail("queue-order", `left job ${formatId(left.id)}, which could start`);
  }

  /** Checks that the jobs that a claim has taken come before one that it has left, which could start. */
  #checkPassedOver(job: Job, claimed: readonly Job[], started: readonly Job[]): void {
    const jobs = this.#jobs;
    // With a higher limit, this job may have come to the front of its group with the claim's last start.
    if (jobs.findGroup(job).some((other) => started.includes(other))) return;
    // If a job ahead of it no longer waits as a suspect, that one gives the group its priority.
    const mayBeNext = ({ place, waitsAsSuspect, now }: Job) =>
      place < job.place && waitsAsSuspect && !now.isSuspect;
    if (jobs.findGroup(job).some(mayBeNext)) return;
    const lower = claimed.find(({ priority }) => priority < job.priority);
    if (lower !== undefined) {
      jobs.fail(
        "queue-order",
        `started job ${formatId(lower.id)} before ${formatId(job.id)}, whose priority is higher`,
      );
    }
    if (started.some(({ tenant }) => tenant === job.tenant)) return;
    const waitingSince = Math.max(job.id.version, this.#lastStarts.get(job.tenant) ?? 0);
    const rivals = claimed.filter(({ priority }) => priority === job.priority);
    for (const [tenant, { length }] of Map.groupBy(rivals, ({ tenant }) => tenant)) {
      this.#counts.contestedTurns++;
      if (length === 1 && (this.#lastTurns.get(tenant) ?? 0) <= waitingSince) continue;
      jobs.fail(
        "queue-turns",
        `gave tenant "${tenant}" a second turn while job ${
          formatId(job.id)
        } of "${job.tenant}" waited for one`,
      );
    }
  }

  /** The ready jobs that their groups and tenants certainly let start, if the queue has these settings. */
  #findStartable(ready: readonly Job[], settings: Settings): Job[] {
    const groupConcurrency = settings.groupConcurrency || 1;
    // Jobs without a group wait in one line for each priority.
    const lines = Map.groupBy(
      ready,
      ({ tenant, group, priority }) => JSON.stringify([tenant, group || priority]),
    );
    return lines.values().flatMap((line) => {
      const first = line.sort((a, b) => a.place - b.place)[0]!;
      const group = this.#jobs.findGroup(first);
      const isOrdered = group.length > 0 && groupConcurrency === 1;
      const holds = (job: Job) => job.hasJoined && !isLeftReady(job);
      const isHeld = isOrdered ? group.some(holds) : countClaimed(group) >= groupConcurrency;
      if (isHeld) return (this.#counts.heldByGroup++, []);
      if (first.tenant !== "" && this.#allows(first.tenant, settings) !== "yes") {
        return (this.#counts.heldByTenant++, []);
      }
      // A suspect holds back only an ordered group. Without a group, a job's place changes with each retry.
      const isFirstKnown = group.length > 0 || line.every(({ now }) => now.isSuspect);
      return [
        ...first.now.isSuspect && isFirstKnown ? [first] : [],
        ...(isOrdered ? [first] : line).filter(({ waitsAsSuspect }) => !waitsAsSuspect).slice(0, 1),
      ];
    }).toArray();
  }

  /** @param tenant empty for the whole queue */
  #allows(tenant: string, settings?: Settings): ReturnType<LimitsModel["allows"]> {
    return this.#limits.allows(tenant, this.#countClaimedIn(tenant), settings);
  }

  #countClaimedIn(tenant: string): number {
    return countClaimed(this.#jobs.all.filter((job) => tenant === "" || job.tenant === tenant));
  }
}

/** Whether a transaction was rejected for a reason that only this checker can judge. */
export function isQueueRejection(result: Uint8Array): boolean {
  if (isTenantFull(result)) return true;
  if (checkQuotaResult(result)) return false;
  return ["claimLost", "otherOutcome", "notOutcome"].includes(
    ATOMIC_RESULT.read(new ByteReader(result)).rejection,
  );
}

/** Whether a command was rejected because of a tenant's `maxJobs`. */
function isTenantFull(result: Uint8Array): boolean {
  const response = checkQuotaResult(result);
  return response?.type === "ErrorResponse" && response.reason === "tenantFull";
}

/**
 * Whether a job was ready when this step's claim ended. A command releases the jobs that wait for outcomes only
 * after its claim, and the model clears their `after` only at the end of the step.
 */
function isLeftReady({ now, after }: Job): boolean {
  return now.state === "ready" && after === undefined;
}

function countClaimed(jobs: readonly Job[]): number {
  return jobs.filter(({ now }) => now.claim > 0).length;
}
