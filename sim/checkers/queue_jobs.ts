/**
 * A model of the jobs in one queue, for `QueueChecker`: which exist, what they contain, and their places in
 * their groups.
 *
 * It takes all that from the log, and asks the store only which state each job is in and when its delay
 * ends. A store that misreads or forgets a control is therefore caught.
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  type ClaimUpdate,
  compareBytes,
  computePayloadChecksum,
  decodeQueueMessage,
  DELIVERIES,
  type Duplicate,
  type JobClaim,
  type JobResult,
  KEY_VALUE_PAIR,
  LEVEL,
  MAX_PRIORITY,
  type MessageId,
  type Mutation,
  type OutcomeKey,
  type Purge,
  QUEUE_MESSAGE,
  type QueueName,
  type QueueResult,
  STORE_QUERIES,
  SUSPECT_LAPSES,
} from "../../packraft/mod.ts";
import { QueueKeys, type QueueState, toQueueState } from "../../src/encodings/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import type { InvariantName } from "./invariants.ts";
import { Violation } from "./violation.ts";

/** The name of the queue that is checked. */
export const CHECKED_QUEUE = "ordered";
export const CHECKED_KEYS = new QueueKeys("", new TextEncoder().encode(CHECKED_QUEUE));
const decoder = new TextDecoder();

/** What the store has for a job. */
interface Stored {
  readonly state: QueueState;
  /** The version of its claim, or 0 if it is not claimed. */
  readonly claim: number;
  /** The Unix time at which its delay ends, or Infinity if it is not delayed. */
  readonly dueMs: number;
  readonly attempts: number;
  readonly isSuspect: boolean;
  readonly payload: Uint8Array;
}

export interface Job {
  readonly id: MessageId;
  /** Empty for none, like the group. */
  readonly tenant: string;
  readonly group: string;
  readonly priority: number;
  readonly until: "started" | "finished";
  readonly outcome: OutcomeKey | undefined;
  /** Empty once the job has freed it. */
  deduplicationId: string;
  /** Whether an enqueue with `replace` has added or changed it, from `LEVEL.debouncedRetries`. */
  isDebounced: boolean;
  /** Whether it has been claimed since it was added or replaced. */
  hasStarted: boolean;
  /** Whether its successor was enqueued while it was claimed. */
  isSuperseded: boolean;
  payload: Uint8Array;
  /** The claims that may acknowledge it: the one that holds it, and those that have lapsed. */
  claims: readonly number[];
  /** The one of those that may fence a write, which is the last to have held it; or 0. */
  fencingClaim: number;
  /** The elapsed time at which its last claim lapses. */
  claimEndMs: number;
  /** The version at which it last got a delay. */
  delayedAt: number;
  /** Its place in its group. Infinity until it is due. */
  place: number;
  /** Whether the store has made it ready since it got that place. */
  hasJoined: boolean;
  /** Whether it has become ready as a suspect. It then waits as one, even if a lapse is withdrawn. */
  waitsAsSuspect: boolean;
  isGone: boolean;
  /** Once it is completed, its result as JSON text, which is empty for none. */
  result?: string;
  /** Before and after the current step. */
  before: Stored;
  now: Stored;
}

export class JobsModel {
  /** In the order of their ids. */
  all: Job[] = [];
  /** The jobs that the store had before this step, and has no longer. */
  gone: Job[] = [];
  readonly counts = { duplicates: 0, changes: 0, superseded: 0, putBehindDue: 0, purged: 0 };
  featureLevel = 0;
  #version = 0;
  #timeMs = 0;
  #elapsedMs = 0;
  #lastPlace = 0;

  /** Starts a step: gives the jobs that are due their places, and reads each job's new state. */
  observe(version: number, store: Store): void {
    this.#version = version;
    this.#timeMs = store.time.timeMs;
    this.#elapsedMs = store.time.elapsedMs;
    this.featureLevel = store.configuration?.levels?.length ?? 0;
    const due = this.all.filter(({ now }) => now.dueMs <= this.#timeMs);
    due.sort((a, b) => a.now.dueMs - b.now.dueMs || a.delayedAt - b.delayedAt);
    for (const job of due) this.#givePlace(job);
    this.gone = [];
    this.all = this.all.filter((job) => {
      const found = findMessage(store, job.id);
      job.before = job.now;
      job.isGone = found === undefined;
      if (found === undefined) return void this.gone.push(job);
      job.now = found;
      job.waitsAsSuspect = found.state === "ready" && (job.waitsAsSuspect || found.isSuspect);
      return true;
    });
  }

  /** Ends a step, once its command has accounted for the jobs that it may delete. */
  verify(): void {
    this.allowDeletion((job) => job.isSuperseded && job.claimEndMs <= this.#elapsedMs);
    if (this.gone[0]) this.fail("queue-contents", `lost job ${formatId(this.gone[0].id)}`);
    for (const job of this.all) {
      if (compareBytes(job.payload, job.now.payload) !== 0) {
        this.fail("queue-contents", `left job ${formatId(job.id)} with the wrong message`);
      }
      this.#followClaim(job);
      if (job.hasJoined || job.now.state === "delayed") continue;
      this.#givePlace(job);
      job.hasJoined = true;
      const due = this.findGroup(job).find((other) =>
        !other.hasJoined && other.now.state === "delayed" && other.place < job.place
      );
      if (due) this.fail("queue-order", `put job ${formatId(job.id)} ahead of the due ${formatId(due.id)}`);
    }
  }

  #followClaim(job: Job): void {
    const { before, now } = job;
    if (job.isSuperseded && now.claim !== before.claim) {
      this.fail(
        "queue-deduplication",
        `kept job ${formatId(job.id)} for another attempt after its successor`,
      );
    }
    if (now.claim > 0) {
      job.hasStarted = true;
      job.fencingClaim = now.claim;
      if (!job.claims.includes(now.claim)) job.claims = [...job.claims, now.claim];
    }
    if (now.state === "failed") job.fencingClaim = 0;
    const freesId = now.claim > 0 && job.until === "started" && !job.isDebounced;
    if (freesId || now.state === "failed") job.deduplicationId = "";
  }

  /** Finds a job that existed before this step. */
  find(id: MessageId): Job | undefined {
    const hasId = (job: Job) => job.id.version === id.version && job.id.position === id.position;
    return this.all.find(hasId) ?? this.gone.find(hasId);
  }

  /** Follows a worker's update. `isLost` is the store's result. */
  update({ action, id, claim }: ClaimUpdate, isLost: boolean, ttlMs: number, result: JobResult): void {
    const job = this.find(id);
    if (!job?.claims.includes(claim) || (isLost && !action.startsWith("release"))) return;
    if (action === "extend") return void (job.claimEndMs = this.#elapsedMs + ttlMs);
    job.claims = job.claims.filter((each) => each !== claim);
    if (job.fencingClaim === claim) job.fencingClaim = 0;
    if (action === "acknowledge") this.complete(job, result);
    else if (!isLost && job.isSuperseded) this.allowDeletion((each) => each === job);
  }

  /** Why a transaction may not rely on a claim, or undefined if it may. */
  findLoss({ id, claim, completes }: JobClaim): string | undefined {
    const job = this.find(id);
    if (job === undefined) return "has ended";
    if (job.before.state === "failed") return "has failed";
    const isValid = completes ? job.claims.includes(claim) : job.fencingClaim === claim;
    return isValid ? undefined : `no longer has the claim ${claim}`;
  }

  complete(job: Job, { json }: JobResult): void {
    if (!job.isGone) this.fail("queue-claims", `completed job ${formatId(job.id)}, but kept it`);
    job.result ??= decoder.decode(json);
    this.allowDeletion((each) => each === job);
  }

  /** Follows an operator's retry, after which no earlier claim counts. */
  retry(): void {
    for (const job of this.all) {
      if (job.before.state === "failed" && job.now.state !== "failed") job.claims = [];
    }
  }

  fail(invariant: InvariantName, problem: string): never {
    throw new Violation(invariant, `entry ${this.#version} ${problem}`);
  }

  /** The jobs of a job's group, including itself. None if it has no group. */
  findGroup({ tenant, group }: Job): Job[] {
    return group === "" ? [] : this.all.filter((job) => job.group === group && job.tenant === tenant);
  }

  /** Accounts for the jobs that this step's command was allowed to delete. */
  allowDeletion(isAllowed: (job: Job) => boolean): void {
    this.gone = this.gone.filter((job) => !isAllowed(job));
  }

  /** Checks that a purge has deleted all that it covers, however little it has freed. Returns those jobs. */
  purge(command: Purge, { count }: QueueResult): Job[] {
    const isCovered = (state: QueueState) => command.state === "any" || command.state === state;
    const spared = this.all.find((job) => isInScope(job, command) && isCovered(job.now.state));
    if (spared) this.fail("queue-contents", `spared job ${formatId(spared.id)} in a purge`);
    if (count !== this.gone.length) {
      this.fail("queue-contents", `purged ${this.gone.length} jobs, but reported ${count}`);
    }
    const purged = this.gone;
    // A purge of the ready jobs first makes those ready that are due.
    this.allowDeletion((job) =>
      isInScope(job, command) &&
      (isCovered(job.now.state) || (job.now.state === "delayed" && isCovered("ready")))
    );
    this.counts.purged += count;
    return purged;
  }

  /**
   * For each enqueue of a transaction, the job that it adds, or else the one that it duplicates or changes.
   *
   * @param existing the jobs before the transaction, without those that it completes
   */
  plan(enqueues: ReadonlyMap<number, Mutation>, existing: readonly Job[]): Enqueue[] {
    const plan: Enqueue[] = [];
    for (const [position, { value, ttlMs }] of enqueues) {
      const { controls, replacement, value: payload, encoding } = decodeQueueMessage(value)!;
      const [tenant = "", group = "", deduplicationId = ""] = [
        controls?.tenant,
        controls?.group,
        controls?.deduplicationId,
      ].map((name) => decoder.decode(name));
      const target = replacement?.ids[0];
      const isOriginal = (job: Job) =>
        target
          ? formatId(job.id) === formatId(target)
          : deduplicationId !== "" && job.deduplicationId === deduplicationId && job.tenant === tenant;
      const holder = plan.find(({ job, kind }) => kind === "add" && isOriginal(job))?.job ??
        existing.find(isOriginal);
      // A debounced job that has started keeps its id only against the enqueues that would replace it.
      const yields = holder?.hasStarted && holder.until === "started" && !replacement &&
        !plan.some(({ job, kind }) => job === holder && kind === "replace");
      const common = {
        position,
        payload: payload.slice(),
        delayMs: ttlMs,
        outcome: controls?.outcome && { ...controls.outcome, key: controls.outcome.key.slice() },
        replaces: !!replacement && !target,
      };
      // All payloads of the workload have one encoding.
      const isChanged = holder && replacement?.checksum !== undefined &&
        replacement.checksum !== computePayloadChecksum({ value: holder.payload, encoding });
      if (holder && !yields && !(replacement && holder.before.claim > 0) && !isChanged) {
        const kind = target ? "update" : replacement ? "replace" : "duplicate";
        plan.push({ ...common, kind, job: holder });
      } else if (target === undefined) {
        const job: Job = {
          ...NEW_JOB,
          id: { version: this.#version, position },
          tenant,
          group,
          priority: MAX_PRIORITY - (controls?.rank ?? MAX_PRIORITY),
          until: controls?.until ?? "finished",
          outcome: common.outcome,
          deduplicationId,
        };
        plan.push({ ...common, kind: "add", job, ...holder && { oldHolder: holder } });
      }
    }
    return plan;
  }

  /** Carries out a plan, and checks that the store has done the same. */
  enqueue(plan: readonly Enqueue[], duplicates: readonly Duplicate[], store: Store): void {
    const [expected, actual] = [
      plan.filter(({ kind }) => kind !== "add").map(({ position, job: { id } }) => ({ position, id })),
      duplicates,
    ].map((list) => list.map(({ position, id }) => `${position} of ${formatId(id)}`).sort().join(", "));
    if (actual !== expected) {
      this.fail("queue-deduplication", `found the duplicates [${actual}]; expected [${expected}]`);
    }
    const lastDelaysMs = new Map<Job, number>();
    for (const { kind, job, payload, delayMs, replaces, oldHolder } of plan) {
      if (kind !== "add") this.counts[kind === "duplicate" ? "duplicates" : "changes"]++;
      if (kind === "duplicate") continue;
      Object.assign(job, { payload, claims: [], fencingClaim: 0 });
      const debounces = replaces && this.featureLevel >= LEVEL.debouncedRetries;
      if (debounces) Object.assign(job, { isDebounced: true, hasStarted: false });
      if (oldHolder) Object.assign(oldHolder, { deduplicationId: "", isSuperseded: debounces });
      if (oldHolder && debounces) this.counts.superseded++;
      if (kind === "add") {
        job.before = job.now = findMessage(store, job.id) ??
          this.fail("queue-contents", `did not add job ${formatId(job.id)}`);
        this.all.push(job);
      }
      if (kind === "update") continue;
      lastDelaysMs.set(job, delayMs);
      if (delayMs === 0) this.#givePlace(job);
      else Object.assign(job, { place: Infinity, hasJoined: false, delayedAt: this.#version });
    }
    for (const { kind, job } of plan) if (kind !== "duplicate") this.#checkState(job, lastDelaysMs.get(job));
  }

  /** @param delayMs undefined if the job has only got a new payload */
  #checkState({ id, before, now, isDebounced }: Job, delayMs: number | undefined): void {
    const isDue = now.state === "ready" || now.dueMs <= this.#timeMs;
    if (delayMs === 0 && isDue && now.state === "delayed") this.counts.putBehindDue++;
    const hasMoved = now.state !== before.state || now.dueMs !== before.dueMs;
    const isRightState = delayMs === undefined
      ? !hasMoved || (before.state === "delayed" && now.state === "ready")
      : delayMs === 0
      ? isDue
      : now.state === "delayed" && now.dueMs >= this.#timeMs + delayMs;
    const attempts = isDebounced && delayMs !== undefined ? 0 : before.attempts;
    if (isRightState && now.attempts === attempts) return;
    this.fail("queue-contents", `left job ${formatId(id)} with the wrong state, due time or attempts`);
  }

  #givePlace(job: Job): void {
    if (job.place === Infinity) job.place = ++this.#lastPlace;
  }
}

/** What one enqueue does. */
export interface Enqueue {
  readonly kind: "add" | "duplicate" | "update" | "replace";
  readonly job: Job;
  readonly position: number;
  readonly payload: Uint8Array;
  readonly delayMs: number;
  readonly outcome: OutcomeKey | undefined;
  /** Whether it has the option `replace`. */
  readonly replaces: boolean;
  /** The job that has started, and from which a new one takes its deduplication id. */
  readonly oldHolder?: Job;
}

const UNSTORED: Stored = {
  state: "ready",
  claim: 0,
  dueMs: Infinity,
  attempts: 0,
  isSuspect: false,
  payload: new Uint8Array(),
};
const NEW_JOB = {
  payload: UNSTORED.payload,
  isDebounced: false,
  hasStarted: false,
  isSuperseded: false,
  claims: [],
  fencingClaim: 0,
  claimEndMs: 0,
  delayedAt: 0,
  place: Infinity,
  hasJoined: false,
  waitsAsSuspect: false,
  isGone: false,
  before: UNSTORED,
  now: UNSTORED,
};

export function isInScope(job: Job, purge: Purge): boolean {
  const [tenant, group] = [decoder.decode(purge.tenant), decoder.decode(purge.group)];
  return group === "" ? tenant === "" || job.tenant === tenant : job.tenant === tenant && job.group === group;
}

export function isChecked({ database, queue }: QueueName): boolean {
  return database === CHECKED_KEYS.database && compareBytes(queue, CHECKED_KEYS.queue) === 0;
}

/** Looks up a message of the checked queue. */
export function findMessage(store: Store, id: MessageId): Stored | undefined {
  const { number, schema } = STORE_QUERIES.queueMessage;
  const query = new ByteWriter(64);
  query.raw(Uint8Array.of(0, number));
  schema.write(query, { database: CHECKED_KEYS.database, queue: CHECKED_KEYS.queue, id });
  const [found] = store.machine.query(query.finish());
  if (found === undefined) return undefined;
  const { key, value } = KEY_VALUE_PAIR.read(new ByteReader(found));
  const { section, order } = CHECKED_KEYS.parseLocation(key)!;
  const reader = new ByteReader(value);
  const { attempts, lapsedClaims } = DELIVERIES.read(reader);
  return {
    state: toQueueState(section),
    claim: section === "claimed" ? order : 0,
    dueMs: section === "delayed" ? order : Infinity,
    attempts,
    isSuspect: lapsedClaims.length >= SUSPECT_LAPSES,
    payload: QUEUE_MESSAGE.read(reader).value,
  };
}

export function formatId({ version, position }: MessageId): string {
  return `${version}/${position}`;
}
