/**
 * Work on a queue that is too much for one entry: deleting the jobs of a purge, and bringing every group and
 * tenant in line with new settings. Either has taken effect before this work is done.
 *
 * While there is more to do, the queue has a "sweep" key that expires at once. Each expiry does one step, so
 * the work goes on without a client, and at the same entries on every node.
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { LEVEL, nextKey } from "../../../packraft/mod.ts";
import {
  continueRange,
  encodeSubqueueName,
  QUEUE_STATES,
  QueueKeys,
  type QueueState,
} from "../../encodings/mod.ts";
import { PURGE_PROGRESS, type Scope } from "./purges.ts";
import { REFRESH, sumCounts } from "./records.ts";
import type { StoredQueue } from "./stored_queue.ts";
import { parseGroup } from "./subqueues.ts";
import { defined } from "./invariants.ts";

/** How many jobs, groups or tenants a step visits, which takes a few milliseconds. */
export const STEP_SIZE = 250;
/** How many groups or tenants a change of settings visits in its own entry. */
const FIRST_REFRESH_SIZE = 64;
/** The jobs that can hold a group back go first. */
const DELETION_ORDER: readonly QueueState[] = ["claimed", "failed", "delayed", "ready"];
const EMPTY: Uint8Array = new Uint8Array();

/** Does one step of the queue's outstanding work, and schedules the next. Purges take turns. */
export function sweep(queue: StoredQueue, refreshSize = STEP_SIZE): void {
  const { entries, keys } = queue;
  refreshSome(queue, refreshSize);
  // The value of the "sweep" key is where the search for the next purge starts.
  let start = entries.get(keys.single("sweep"))?.slice() ?? EMPTY;
  for (let left = STEP_SIZE; left > 0 && queue.purges.hasAny;) {
    const all = keys.range("purge");
    const next = entries.peekFirst(continueRange(all, start, false)) ?? entries.peekFirst(all);
    const key = defined(next, "`purgeCount` counts the purges' keys").key.slice();
    left -= 1 + deleteSome(queue, key, left);
    if (entries.featureLevel >= LEVEL.fairSweeps) start = nextKey(key);
  }
  scheduleSweep(queue, start);
}

/**
 * Does one step of a scope's purge, for a command of the client that waits for it. Returns how many of its
 * jobs still use space.
 */
export function sweepScope(queue: StoredQueue, scope: Scope): number {
  const { entries, keys } = queue;
  if (entries.featureLevel < LEVEL.fairSweeps) {
    sweep(queue);
    return sumCounts(queue.purges.counts);
  }
  const key = keys.purge(scope.tenant, scope.group);
  for (let left = STEP_SIZE; left > 0 && entries.peek(key);) left -= 1 + deleteSome(queue, key, left);
  // Leave a step that is scheduled alone, or a stream of purges could keep postponing it.
  if (!queue.purges.hasAny || !entries.peek(keys.single("sweep"))) scheduleSweep(queue, EMPTY);
  const progress = entries.read(key, PURGE_PROGRESS);
  if (progress === undefined) return 0;
  const live = queue.countIn(scope);
  return QUEUE_STATES.filter((state) => progress[state] > 0)
    .reduce((sum, state) => sum + Math.max(0, entries.count(findRange(keys, scope, state)) - live[state]), 0);
}

function scheduleSweep({ entries, keys, purges, refresh }: StoredQueue, start: Uint8Array): void {
  if (refresh === undefined && !purges.hasAny) entries.delete(keys.single("sweep"));
  else entries.put(keys.single("sweep"), start, entries.expireAfter(1));
}

/**
 * Starts to apply new settings to every tenant, and to every group if `groupConcurrency` has changed. Until a
 * group or a tenant is reached, a claim checks it before it starts any of its jobs.
 */
export function startRefresh(queue: StoredQueue, oldGroupConcurrency: number): void {
  const { entries, limits, refresh } = queue;
  // A pass that has begun goes on and is then repeated, or frequent changes would never reach the last names.
  const current = entries.featureLevel >= LEVEL.fairSweeps ? refresh : undefined;
  entries.write(entries.keys.single("refresh"), REFRESH, {
    oldGroupConcurrency: refresh?.oldGroupConcurrency ?? oldGroupConcurrency,
    visitsGroups: refresh?.visitsGroups || limits.groupConcurrency !== oldGroupConcurrency,
    tenant: current?.tenant ?? EMPTY,
    start: current?.start ?? EMPTY,
    repeats: current !== undefined,
  });
  sweep(queue, FIRST_REFRESH_SIZE);
}

function refreshSome(queue: StoredQueue, limit: number): void {
  const { entries, keys, refresh } = queue;
  if (refresh === undefined) return;
  let tenant: Uint8Array = refresh.tenant.slice();
  let start: Uint8Array = refresh.start.slice();
  let { repeats } = refresh;
  for (let count = 0; count < limit; count++) {
    const ownKeys = keys.forTenant(tenant);
    const [subqueue] = refresh.visitsGroups
      ? entries.first(continueRange(ownKeys.range("subqueue"), start, false), 1)
      : [];
    if (subqueue !== undefined) {
      start = nextKey(subqueue.key);
      const group = parseGroup(ownKeys, subqueue.key);
      if (group !== undefined) queue.refreshSubqueue({ tenant, group, rank: 0 });
      continue;
    }
    if (tenant.length > 0) queue.tenants.open(tenant).onLimitsChanged();
    const [next] = entries.first({ ...keys.range("tenant"), from: nextKey(keys.tenantCounts(tenant)) }, 1);
    if (next === undefined) {
      if (!repeats) return void entries.delete(keys.single("refresh"));
      repeats = false;
    }
    [tenant, start] = [next === undefined ? EMPTY : keys.parseNames(next.key).tenant, EMPTY];
  }
  entries.write(keys.single("refresh"), REFRESH, { ...refresh, tenant, start, repeats });
}

/** Visits up to `limit` jobs in one state for the purge with this key. Returns how many it visited. */
function deleteSome(queue: StoredQueue, key: Uint8Array, limit: number): number {
  const { entries, keys, purges } = queue;
  const progress = { ...defined(entries.read(key, PURGE_PROGRESS), "only a stored purge is swept") };
  const state = DELETION_ORDER.find((each) => progress[each] > 0) ?? "ready";
  const range = continueRange(findRange(keys, keys.parseNames(key), state), progress.start, false);
  const found = purges.counts[state] > 0 ? entries.first(range, limit).map(({ key }) => key.slice()) : [];
  for (const key of found) queue.deleteIfPurged(QueueKeys.parseId(key));
  const last = found[limit - 1];
  if (last !== undefined) progress.start = nextKey(last);
  else Object.assign(progress, { [state]: 0, start: EMPTY });
  if (sumCounts(progress) > 0) entries.write(key, PURGE_PROGRESS, progress);
  else purges.remove(key);
  return found.length;
}

/** The range that has a key for each of a scope's jobs in a state. */
export function findRange(
  queueKeys: QueueKeys,
  { tenant, group }: Scope,
  state: QueueState,
): ReturnType<QueueKeys["range"]> {
  const keys = queueKeys.forTenant(tenant);
  return group.length > 0 ? keys.members(encodeSubqueueName({ group, rank: 0 }), state) : keys.range(state);
}
