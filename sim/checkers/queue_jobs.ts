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
  type ChangeMessages,
  type ClaimUpdate,
  compareBytes,
  computePayloadChecksum,
  decodeQueueMessage,
  DELIVERIES,
  type Duplicate,
  JOB_TRAILER,
  type JobClaim,
  type JobResult,
  KEY_VALUE_PAIR,
  type KeyValue,
  LEVEL,
  MAX_PRIORITY,
  type MessageId,
  type Mutation,
  type OutcomeKey,
  type Purge,
  QUEUE_DATABASE,
  QUEUE_MESSAGE,
  type QueueName,
  type QueueResult,
  type Schema,
  STORE_QUERIES,
  SUSPECT_LAPSES,
} from "../../packraft/mod.ts";
import type { JobRecord } from "../../src/calls/mod.ts";
import { formatJobId, isSameId, QueueKeys, type QueueState, toQueueState } from "../../src/encodings/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import type { InvariantName } from "./invariants.ts";
import { Violation } from "./violation.ts";

/** The name of the queue that is checked. */
export const CHECKED_QUEUE = "ordered";
export const CHECKED_KEYS = new QueueKeys("", new TextEncoder().encode(CHECKED_QUEUE));
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** What the store has for a job. */
interface Stored {
  /** Its key in the queue database. */
  readonly key: Uint8Array;
  readonly state: QueueState;
  /** The version of its claim, or 0 if it is not claimed. */
  readonly claim: number;
  /** The Unix time at which its delay ends, or Infinity if it is not delayed. */
  readonly dueMs: number;
  /** The lapsed claim that the record names as the last one before `claim`, or 0. */
  readonly lateClaim: number;
  /** Its position in its group, or 0 until it has joined that. */
  readonly sequence: number;
  readonly attempts: number;
  readonly lapsedClaims: readonly number[];
  readonly isSuspect: boolean;
  readonly payload: Uint8Array;
}

export interface Wait {
  readonly keys: readonly Uint8Array[];
  /** The elapsed time at which its timeout ends. */
  readonly deadlineMs: number;
}

export interface Job {
  readonly id: MessageId;
  /** Empty for none, like the group. */
  readonly tenant: string;
  readonly group: string;
  readonly priority: number;
  readonly until: "started" | "finished";
  /** The whole key, even if its enqueue gave a prefix. */
  readonly outcome: OutcomeKey | undefined;
  readonly hasDeadLetters: boolean;
  /** What it waits for, until it stops waiting. */
  after: Wait | undefined;
  /** What it waits for again if it is retried after it has failed, from `LEVEL.repeatedWaits`. */
  readonly again: { readonly keys: readonly Uint8Array[]; readonly timeoutMs: number } | undefined;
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
  /** The consumer of its last claim, and the first claim since which no other consumer has had it. */
  holder: { readonly consumer: number; readonly sinceClaim: number } | undefined;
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
  /** If a worker's report has made it fail, the error for its outcome. Undefined if its lapses have. */
  reportedError: string | undefined;
  /** Whether an operator has retried it in the current step. */
  isRetried: boolean;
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
  readonly counts = {
    duplicates: 0,
    changes: 0,
    superseded: 0,
    putBehindDue: 0,
    purged: 0,
    finalFailures: 0,
  };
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
    const hasPurged = store.machine.view(QUEUE_DATABASE, CHECKED_KEYS.single("purged")) !== undefined;
    this.all = this.all.filter((job) => {
      // A lookup by id is slow, because it also works out what the job waits for. Only it hides a purged job.
      const unmoved = hasPurged ? undefined : store.machine.view(QUEUE_DATABASE, job.now.key);
      const found = unmoved ? decodeStored(unmoved) : findMessage(store, job.id);
      job.before = job.now;
      job.isRetried = false;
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
    // Jobs that stop waiting for outcomes in one step may join their groups in any order.
    const released = this.all.filter(({ after, now }) => after && now.state !== "delayed");
    const joining = this.all.filter((job) => !job.after && job.now.state !== "delayed");
    released.sort((a, b) => a.now.sequence - b.now.sequence);
    for (const job of [...joining, ...released]) this.#givePlace(job);
    for (const job of this.all) {
      if (compareBytes(job.payload, job.now.payload) !== 0) {
        this.fail("queue-contents", `left job ${formatId(job.id)} with the wrong message`);
      }
      this.#followClaim(job);
      if (job.now.dueMs !== job.before.dueMs) job.delayedAt = this.#version;
      if (job.hasJoined || job.now.state === "delayed") continue;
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
    if (this.#hasFailedForGood(job) && now.state !== "failed" && !job.isRetried) {
      this.fail("queue-claims", `revived the failed job ${formatId(job.id)} without a retry`);
    }
    if (now.state !== "failed") job.reportedError = undefined;
    // A worker moves a stalled handler's fence to its new claim if the record names the old one.
    const isNewClaim = now.claim === this.#version && before.claim !== now.claim;
    if (isNewClaim && this.featureLevel >= LEVEL.claimSuccession && now.lateClaim !== job.fencingClaim) {
      this.fail(
        "queue-claims",
        `told a worker that job ${
          formatId(job.id)
        } comes from the lapsed claim ${now.lateClaim}; expected ${job.fencingClaim}`,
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

  /** Whether only an operator's retry could bring a job back, as of before this step. */
  #hasFailedForGood({ before, reportedError, outcome, hasDeadLetters }: Job): boolean {
    return before.state === "failed" && this.featureLevel >= LEVEL.finalFailures &&
      (reportedError !== undefined || outcome !== undefined || hasDeadLetters);
  }

  /** Finds a job that existed before this step. */
  find(id: MessageId): Job | undefined {
    const hasId = (job: Job) => isSameId(job.id, id);
    return this.all.find(hasId) ?? this.gone.find(hasId);
  }

  /** Follows a worker's update. `isLost` is the store's result. */
  update({ action, id, claim, error }: ClaimUpdate, isLost: boolean, ttlMs: number, result: JobResult): void {
    const job = this.find(id);
    if (!job?.claims.includes(claim)) return;
    if (this.#hasFailedForGood(job)) {
      if (isLost) return void this.counts.finalFailures++;
      this.fail("queue-claims", `accepted a late "${action}" for job ${formatId(id)}, which has failed`);
    }
    if (isLost && action === "acknowledge") {
      this.fail("queue-claims", `rejected the success of job ${formatId(id)} with the claim ${claim}`);
    }
    if (isLost && !action.startsWith("release")) return;
    if (action.startsWith("fail") && job.now.state === "failed") {
      job.reportedError = result.json.length > 0 ? JSON.parse(decoder.decode(result.json)) : error;
    }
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
    const mayComeBack = completes && this.featureLevel >= LEVEL.finalFailures && !this.#hasFailedForGood(job);
    if (job.before.state === "failed" && !mayComeBack) return "has failed";
    const isValid = completes ? job.claims.includes(claim) : job.fencingClaim === claim;
    return isValid ? undefined : `no longer has the claim ${claim}`;
  }

  complete(job: Job, { json }: JobResult): void {
    if (!job.isGone) this.fail("queue-claims", `completed job ${formatId(job.id)}, but kept it`);
    job.result ??= decoder.decode(json);
    this.allowDeletion((each) => each === job);
  }

  /** Follows an operator's retry of failed jobs, after which no earlier claim counts. */
  retryFailed(): void {
    for (const job of this.all) {
      if (job.before.state !== "failed" || job.now.state === "failed") continue;
      Object.assign(job, { claims: [], isRetried: true });
    }
  }

  /** Follows an operator's deletion or retry of one job, or of several in a state. */
  change({ action, state, ids: [id] }: ChangeMessages): void {
    const isCovered = (job: Job) =>
      (id === undefined || isSameId(job.id, id)) && (state === "any" || state === job.before.state);
    if (action === "delete") return this.allowDeletion(isCovered);
    this.retryFailed();
    const job = id && this.find(id);
    if (job?.before.state !== "delayed" || !isCovered(job)) return;
    job.isRetried = true;
    if (this.#isDue(job.now)) return;
    this.fail("queue-contents", `retried job ${formatId(job.id)}, but left it delayed`);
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
      const { controls, replacement, after, keysIfUndelivered, value: payload, encoding } =
        decodeQueueMessage(value)!;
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
        replaces: !!replacement && !target,
      };
      // All payloads of the workload have one encoding.
      const isChanged = holder && replacement?.checksum !== undefined &&
        replacement.checksum !== computePayloadChecksum({ value: holder.payload, encoding });
      if (holder && !yields && !(replacement && holder.before.claim > 0) && !isChanged) {
        const kind = target ? "update" : replacement ? "replace" : "duplicate";
        plan.push({ ...common, kind, job: holder, outcome: resolveOutcome(controls?.outcome, holder.id) });
      } else if (target === undefined) {
        const id = { version: this.#version, position };
        const outcome = resolveOutcome(controls?.outcome, id);
        const keys = after?.map((key) => key.slice());
        const job: Job = {
          ...NEW_JOB,
          id,
          tenant,
          group,
          priority: MAX_PRIORITY - (controls?.rank ?? MAX_PRIORITY),
          until: controls?.until ?? "finished",
          outcome,
          hasDeadLetters: keysIfUndelivered.length > 0,
          after: keys && { keys, deadlineMs: this.#elapsedMs + ttlMs },
          again: keys && this.featureLevel >= LEVEL.repeatedWaits ? { keys, timeoutMs: ttlMs } : undefined,
          deduplicationId,
        };
        plan.push({ ...common, kind: "add", job, outcome, ...holder && { oldHolder: holder } });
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
      // A job that waits for outcomes gets only the new payload, even from a debounce.
      if (kind !== "add" && job.after) continue;
      const debounces = replaces && this.featureLevel >= LEVEL.debouncedRetries;
      if (debounces) Object.assign(job, { isDebounced: true, hasStarted: false });
      if (oldHolder) Object.assign(oldHolder, { deduplicationId: "", isSuperseded: debounces });
      if (oldHolder && debounces) this.counts.superseded++;
      if (kind === "add") {
        job.before = job.now = findMessage(store, job.id) ??
          this.fail("queue-contents", `did not add job ${formatId(job.id)}`);
        // A job may stop waiting in the transaction that adds it.
        if (job.after && this.#isDue(job.now)) job.before = UNSTORED;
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
  #checkState({ id, before, now, isDebounced, after }: Job, delayMs: number | undefined): void {
    const isDue = this.#isDue(now);
    if (after && isDue) return; // `WaitsModel` checks whether it may be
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

  /** Whether a job is ready, or only waits for its turn among those that are due. */
  #isDue({ state, dueMs }: Stored): boolean {
    return state === "ready" || dueMs <= this.#timeMs;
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
  key: new Uint8Array(),
  state: "ready",
  claim: 0,
  dueMs: Infinity,
  lateClaim: 0,
  sequence: 0,
  attempts: 0,
  lapsedClaims: [],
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
  holder: undefined,
  claimEndMs: 0,
  delayedAt: 0,
  place: Infinity,
  hasJoined: false,
  waitsAsSuspect: false,
  reportedError: undefined,
  isRetried: false,
  isGone: false,
  before: UNSTORED,
  now: UNSTORED,
};

/** Returns a copy of an enqueue's outcome, with the key that it names for the job `id`. */
function resolveOutcome(outcome: OutcomeKey | undefined, id: MessageId): OutcomeKey | undefined {
  if (outcome === undefined) return undefined;
  const suffix = outcome.isPrefix ? formatJobId(id) : "";
  return { key: Uint8Array.of(...outcome.key, ...encoder.encode(suffix)), ttlMs: outcome.ttlMs };
}

export function isInScope(job: Job, purge: Purge): boolean {
  const [tenant, group] = [decoder.decode(purge.tenant), decoder.decode(purge.group)];
  return group === "" ? tenant === "" || job.tenant === tenant : job.tenant === tenant && job.group === group;
}

export function isChecked({ database, queue }: QueueName): boolean {
  return database === CHECKED_KEYS.database && compareBytes(queue, CHECKED_KEYS.queue) === 0;
}

export function runQuery<T>(
  store: Pick<Store, "machine">,
  { number, schema }: { readonly number: number; readonly schema: Schema<T> },
  fields: T,
): Iterable<Uint8Array> {
  const query = new ByteWriter(64);
  query.raw(Uint8Array.of(0, number));
  schema.write(query, fields);
  return store.machine.query(query.finish());
}

/** Looks up a job of the checked queue. */
export function findMessage(store: Pick<Store, "machine">, id: MessageId): Stored | undefined {
  const { database, queue } = CHECKED_KEYS;
  const [found] = runQuery(store, STORE_QUERIES.queueMessage, { database, queue, id });
  return found && decodeStored(KEY_VALUE_PAIR.read(new ByteReader(found)));
}

function decodeStored({ key, value }: KeyValue): Stored {
  const { section, order } = CHECKED_KEYS.parseLocation(key)!;
  const { deliveries: { attempts, lapsedClaims, lateClaim }, message, controls } = decodeRecord(value);
  return {
    key: key.slice(),
    state: toQueueState(section),
    claim: section === "claimed" ? order : 0,
    dueMs: section === "delayed" ? order : Infinity,
    lateClaim,
    sequence: controls?.sequence ?? 0,
    attempts,
    lapsedClaims,
    isSuspect: lapsedClaims.length >= SUSPECT_LAPSES,
    payload: message.value.slice(),
  };
}

/** Decodes the value under which the store keeps a job. */
export function decodeRecord(value: Uint8Array): Omit<JobRecord, "key" | "id"> {
  const reader = new ByteReader(value);
  return {
    deliveries: DELIVERIES.read(reader),
    message: QUEUE_MESSAGE.read(reader),
    ...JOB_TRAILER.read(reader),
  };
}

export function formatId({ version, position }: MessageId): string {
  return `${version}/${position}`;
}
