/**
 * The enqueues of a transaction. They are planned first (`queue_plan.ts`) and measured, and are executed
 * only if the whole transaction fits.
 *
 * @module
 */
import {
  type Atomic,
  compareBytes,
  DENO_QUEUE_LIMITS,
  type Duplicate,
  LEVEL,
  MAX_JOB_TIMES_BYTES,
  MAX_QUEUE_DELAY_MS,
  type MessageControls,
  type Mutation,
  QUEUE_DATABASE,
} from "../../../../packraft/mod.ts";
import { formatJobId, QueueKeys, type Sliced } from "../../../encodings/mod.ts";
import { computeEntryBytes, DATABASE_OVERHEAD_BYTES, encodeTenantFullResult } from "../../quota.ts";
import { encodeKeyRejection } from "../../results.ts";
import { findStoredQueue } from "../reads.ts";
import { sumCounts } from "../records.ts";
import { measureSpace, openQueues, type State } from "../space.ts";
import { JOB_HEADROOM_BYTES, measureJob } from "../usage/job_space.ts";
import type { Tenant } from "../tenants.ts";
import { UNDELIVERED } from "../transitions.ts";
import { findCompletions } from "../claims.ts";
import { decodeEnqueue, type Enqueue } from "./forms.ts";
import { QueuePlan } from "./queue_plan.ts";
import {
  createOutcome,
  measureOutcome,
  type NewOutcome,
  readOutcomeHead,
  writeOutcome,
} from "../outcomes.ts";
import { startWaiting } from "../waits.ts";
import { assertInTests, defined } from "../invariants.ts";

export interface EnqueuePlan {
  /** The queues that the transaction writes to, in the order of their names. */
  readonly queues: readonly QueuePlan[];
  readonly duplicates: readonly Duplicate[];
  /** In the order in which they are written. */
  readonly outcomes: readonly NewOutcome[];
  /** The quota usage that the `outcomes` add to the transaction's database. */
  readonly outcomeBytes: number;
  /** The transaction's result, if it would make a change that is not allowed. */
  readonly rejection?: Uint8Array;
}

const NO_ENQUEUES: EnqueuePlan = { queues: [], duplicates: [], outcomes: [], outcomeBytes: 0 };

export function planEnqueues(state: State, atomic: Atomic, mutations: readonly Mutation[]): EnqueuePlan {
  if (mutations.length === 0) return NO_ENQUEUES;
  const plans = planQueues(state, atomic, mutations);
  const duplicates: Duplicate[] = [];
  for (const plan of plans) {
    const { keys, added, rejection } = plan;
    if (rejection !== undefined) return { ...NO_ENQUEUES, rejection };
    duplicates.push(...plan.duplicates);
    if (added.length === 0) continue;
    plan.bytes += Math.max(0, measureJobs(state, keys, added) - measureCompleted(state, atomic, keys));
  }
  const queues = plans.filter(({ writes }) => writes.length > 0);
  const unknownKey = findUnknownAfterKey(state, atomic.database, queues);
  if (unknownKey) return { ...NO_ENQUEUES, rejection: encodeKeyRejection("notOutcome", unknownKey) };
  const outcomes = planOutcomes(state, atomic, queues);
  const outcomeBytes = outcomes.reduce((sum, each) => sum + measureOutcome(state, atomic.database, each), 0);
  return { queues, duplicates, outcomes, outcomeBytes };
}

/** Returns a plan for each queue that the mutations name. */
function planQueues(state: State, atomic: Atomic, mutations: readonly Mutation[]): QueuePlan[] {
  const plans: QueuePlan[] = [];
  const enqueues = mutations.map((each, position) =>
    decodeEnqueue(each, { version: state.now.index, position })
  );
  for (const enqueue of enqueues.sort((a, b) => compareBytes(a.mutation.key, b.mutation.key))) {
    const queue = enqueue.mutation.key;
    let last = plans.at(-1);
    if (last === undefined || compareBytes(last.keys.queue, queue) !== 0) {
      plans.push(last = new QueuePlan(state, atomic, QueueKeys.of(atomic.database, queue)));
    }
    last.plan(enqueue);
  }
  return plans;
}

/** Finds a key that a new job would wait for, which holds no outcome and gets none from an earlier one. */
function findUnknownAfterKey(
  state: State,
  database: string,
  queues: readonly QueuePlan[],
): Uint8Array | undefined {
  if (!queues.some(({ added }) => added.some(({ after }) => after))) return undefined;
  const enqueues = queues.flatMap(({ added }) => added).sort((a, b) => a.id.position - b.id.position);
  const started = new Set<string>();
  for (const { controls, after } of enqueues) {
    const unknown = after?.find((key) => !started.has(key.toHex()) && !readOutcomeHead(state, database, key));
    if (unknown !== undefined) return unknown;
    if (controls?.outcome) started.add(controls.outcome.key.toHex());
  }
}

/**
 * Returns the pending outcomes of the new jobs. A job that the transaction completes hands its key over to
 * the first of them that has the same key. A further one takes the key away, like any other job.
 */
function planOutcomes(
  state: State,
  { database, claims }: Atomic,
  queues: readonly QueuePlan[],
): NewOutcome[] {
  const owners = [];
  for (const { keys, added } of queues) {
    for (const { id, controls } of added) {
      if (controls?.outcome) owners.push({ keys, id, key: controls.outcome.key });
    }
  }
  if (state.featureLevel >= LEVEL.outcomeDetails) owners.sort((a, b) => a.id.position - b.id.position);
  const givers = claims &&
    new Set(claims.filter(({ completes }) => completes).map(({ id }) => formatJobId(id)));
  return owners.map(({ keys, id, key }) => {
    const old = givers && readOutcomeHead(state, database, key);
    return createOutcome(state, keys, id, key, old && givers?.delete(old.id) ? old : undefined);
  });
}

/** An upper bound for the quota usage of new jobs. */
function measureJobs(state: State, keys: QueueKeys, jobs: readonly Enqueue[]): number {
  const timesBytes = state.featureLevel < LEVEL.jobTimes ? 0 : MAX_JOB_TIMES_BYTES;
  let bytes = computeEntryBytes(keys.marker.length, false);
  for (const { mutation: { ttlMs, expiresAtMs }, sizeBytes, controls, after } of jobs) {
    bytes += measureJob(keys, sizeBytes + timesBytes, ttlMs + expiresAtMs > 0, controls, after);
  }
  return bytes;
}

/**
 * The same bound for the jobs that a transaction completes. They leave that space to their successors, or a
 * chain of jobs could not go on in a full queue.
 */
function measureCompleted(state: State, atomic: Atomic, keys: QueueKeys): number {
  let bytes = 0;
  for (const { id } of findCompletions(atomic, keys)) {
    const queue = defined(findStoredQueue(state, keys), "a transaction whose claim is lost has no plan");
    const location = queue.locate(id);
    bytes += measureJob(keys, queue.peekValue(location).length, true, queue.readControls(location));
  }
  return bytes;
}

/** The number of bytes that a transaction's enqueues add to the store's quota usage, at most. */
export function sumGrowths({ databases }: State, { queues }: EnqueuePlan): number {
  if (queues.length === 0) return 0;
  const overheadBytes = databases.queueBytes === 0 ? DATABASE_OVERHEAD_BYTES : 0;
  return queues.reduce((sum, { bytes }) => sum + bytes, overheadBytes);
}

/** Returns a "tenant full" result if a transaction would give a tenant more jobs than it may have. */
export function checkTenantSizes(
  state: State,
  atomic: Atomic,
  { queues }: EnqueuePlan,
): Uint8Array | undefined {
  for (const plan of queues) {
    const { keys, added } = plan;
    const ofTenants = added.filter(({ controls }) => controls?.tenant.length);
    const entries = ofTenants.length > 0 ? state.databases.get(QUEUE_DATABASE)?.entries : undefined;
    if (entries === undefined) continue;
    const { queue } = plan.open(entries);
    const addedCounts = new Map<Tenant, number>();
    const count = (controls: MessageControls | undefined, sign: 1 | -1) => {
      const tenant = controls?.tenant.length ? queue.tenants.open(controls.tenant) : undefined;
      if (tenant) addedCounts.set(tenant, (addedCounts.get(tenant) ?? 0) + sign);
    };
    for (const { controls } of ofTenants) count(controls, 1);
    // A completed job frees capacity for its successor, or a full tenant could never finish a chain.
    for (const { id } of findCompletions(atomic, keys)) count(queue.readControls(queue.locate(id)), -1);
    for (const [tenant, length] of addedCounts) {
      if (length <= Math.max(0, tenant.freeJobs)) continue;
      const { counts, limits, scope } = tenant;
      return encodeTenantFullResult(
        sumCounts(counts),
        length,
        limits.tenantLimits.tenantMaxJobs,
        keys,
        scope.tenant,
      );
    }
  }
}

/**
 * Returns a "queue full" result if a transaction would take one of its queues over its share of the quota.
 */
export function checkQueueSpace(state: State, { queues }: EnqueuePlan): Uint8Array | undefined {
  if (queues.length === 0) return undefined;
  const space = measureSpace(state);
  let totalBytes = 0;
  for (const { bytes, added } of queues) totalBytes += bytes + added.length * JOB_HEADROOM_BYTES;
  for (const { keys, bytes } of queues) {
    const rejection = bytes > 0 ? space.checkGrowth(keys, bytes, totalBytes - bytes) : undefined;
    if (rejection !== undefined) return rejection;
  }
}

/** Executes a plan. Returns the work that remains, if it has put jobs behind those that are due. */
export function enqueue(state: State, { queues: plans, outcomes }: EnqueuePlan): Sliced<number> | undefined {
  const [first] = plans;
  if (first === undefined) return undefined;
  let deferredCount = 0;
  const { databases, now, featureLevel } = state;
  const times = featureLevel < LEVEL.jobTimes
    ? undefined
    : { enqueuedAtMs: now.timeMs, startedAtMs: now.timeMs };
  for (const { key, value } of outcomes) writeOutcome(state, first.keys.database, key, value);
  const queues = openQueues(state);
  for (const plan of plans) {
    const { keys, writes, superseded, added } = plan;
    const queue = plan.open(queues.entries);
    const { usage } = queue.queue.entries;
    const oldBytes = usage.reservedBytes;
    for (const id of superseded) queue.supersede(id);
    for (const { id, mutation, message, body, controls, after, replacement, target } of writes) {
      const delayMs = findDelayMs(mutation, now.timeMs);
      if (target) queue.replace(target, message, replacement?.ids.length ? undefined : delayMs);
      else {
        const isDebounced = controls && replacement && featureLevel >= LEVEL.debouncedRetries;
        const stored = isDebounced ? { ...controls, debounce: "waiting" as const } : controls;
        queue.schedule(
          id,
          { deliveries: UNDELIVERED, body, controls: stored, times },
          delayMs,
          mutation.expiresAtMs > 0,
        );
        if (after === undefined) continue;
        const timeoutMs = featureLevel < LEVEL.repeatedWaits ? 0 : delayMs;
        startWaiting(state, queue.queue.entries, id, { keys: after, position: after.length - 1, timeoutMs });
      }
    }
    queue.finish();
    assertInTests(
      () =>
        added.length < writes.length ||
        usage.reservedBytes - oldBytes <=
          measureJobs(state, keys, added) + added.length * JOB_HEADROOM_BYTES,
      "new jobs take no more space than their enqueue was charged for",
    );
    deferredCount += queue.deferredCount;
  }
  databases.updateTotals(queues);
  // Make as many ready, so that fast producers cannot keep the backlog of due jobs growing.
  return deferredCount > 0 ? state.removeExpired(queues, deferredCount) : undefined;
}

/**
 * KV Connect requests give a due time (`expiresAtMs`), so Deno KV's limit on the delay applies. Other
 * requests give a delay (`ttlMs`).
 */
function findDelayMs({ ttlMs, expiresAtMs }: Mutation, timeMs: number): number {
  return expiresAtMs > 0
    ? Math.min(Math.max(0, expiresAtMs - timeMs), DENO_QUEUE_LIMITS.delayMs)
    : Math.min(ttlMs, MAX_QUEUE_DELAY_MS);
}
