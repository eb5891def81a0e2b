/**
 * Delayed jobs that become ready early, once none of their outcome keys is pending.
 *
 * A job's "after" key lists those keys, and a "waiter" key indexes the job under one of them. When a job ends
 * whose outcome key has waiters, that key gets an "ended" key, which expires at once. `releases.ts` then
 * moves the waiters on to other pending keys, or releases them. So the end of a job takes constant work, and
 * never opens a queue that its command has open already.
 *
 * When its wait is over, the job keeps the list in an "again" key. If it then fails for good and an operator
 * retries it, it waits again.
 *
 * The keys are not part of the job's own entry, so workers read it like any other.
 *
 * @module
 */
import {
  ByteReader,
  compareBytes,
  LEVEL,
  MAX_AFTER_KEY_BYTES,
  type MessageId,
  nextKey,
  QUEUE_DATABASE,
} from "../../../packraft/mod.ts";
import { QueueKeys, type Sliced } from "../../encodings/mod.ts";
import { QueueEntries } from "./entries.ts";
import { isPending } from "./outcomes.ts";
import { AFTER, type After } from "./records.ts";
import type { State } from "./space.ts";
import { defined } from "./invariants.ts";

const EMPTY: Uint8Array = new Uint8Array();

/** Returns the waiter index of a queue's database. */
function openIndex(entries: QueueEntries): QueueEntries {
  return new QueueEntries(entries.store, QueueKeys.ofWaiterIndex(entries.keys.database), entries);
}

/** Returns a copy of what a job waits for, if it does. */
export function readAfter(entries: QueueEntries, id: MessageId): After | undefined {
  const value = entries.summary.afterCount > 0 ? entries.get(entries.keys.after(id)) : undefined;
  return value && AFTER.read(new ByteReader(value.slice()));
}

/** Returns a copy of what a job has waited for, if it can wait again. */
export function readAgain(entries: QueueEntries, id: MessageId): After | undefined {
  const value = entries.summary.againCount > 0 ? entries.get(entries.keys.again(id)) : undefined;
  return value && AFTER.read(new ByteReader(value.slice()));
}

/** Called when a job is deleted, or waits again. */
export function deleteAgain(entries: QueueEntries, id: MessageId): void {
  if (entries.summary.againCount > 0) entries.delete(entries.keys.again(id));
}

function findAwaitedKey({ keys, position }: After): Uint8Array {
  return defined(keys[position], "a job is indexed under one of the keys that it waits for");
}

/** Indexes a delayed job under the key at `after.position`. It must have no other "waiter" key. */
export function startWaiting(state: State, entries: QueueEntries, id: MessageId, after: After): void {
  const [index, key] = [openIndex(entries), findAwaitedKey(after)];
  entries.write(entries.keys.after(id), AFTER, after);
  index.put(index.keys.waiter(key, id), entries.keys.queue);
  notifyWaiters(state, entries, key);
}

/** Called when a job leaves the delayed state, for whatever reason. */
export function stopWaiting(entries: QueueEntries, id: MessageId, isDeleted: boolean): void {
  const after = readAfter(entries, id);
  if (after === undefined) return;
  const index = openIndex(entries);
  entries.delete(entries.keys.after(id));
  index.delete(index.keys.waiter(findAwaitedKey(after), id));
  if (!isDeleted && after.timeoutMs > 0) entries.write(entries.keys.again(id), AFTER, after);
}

/** Writes an outcome key's "ended" key, if it has waiters and is not pending. See `releases.ts`. */
export function notifyWaiters(state: State, entries: QueueEntries, key: Uint8Array): void {
  if (entries.usage.waitCounts.waiter === 0 || key.length > MAX_AFTER_KEY_BYTES) return;
  const index = openIndex(entries);
  if (!index.hasAny(index.keys.waiters(key)) || isPending(state, index.keys.database, key)) return;
  index.put(index.keys.ended(key), EMPTY, index.expireAfter(0));
}

/**
 * Whether the index has entries without a job. Each waiting job has one "after" key and at most one "waiter"
 * key, but dropping a database deletes its queues as a range, which leaves out the index.
 */
export function hasOrphanedWaiters(state: State): boolean {
  const counts = state.databases.get(QUEUE_DATABASE)?.entries.queueUsage?.waitCounts;
  return counts !== undefined && counts.waiter > counts.after && state.featureLevel >= LEVEL.orphanedWaiters;
}

/**
 * Deletes the "waiter" keys that have no job. It visits the databases from the key `from` until none is left.
 */
export function* deleteOrphanedWaiters(state: State, from = EMPTY): Sliced {
  const queues = state.databases.get(QUEUE_DATABASE);
  if (queues === undefined) return;
  const { entries: store } = queues;
  for (let first; hasOrphanedWaiters(state) && (first = store.peekFirst({ from, before: EMPTY }));) {
    const key = first.key.slice();
    const index = QueueKeys.ofWaiterIndex(QueueKeys.parse(key).database);
    const waiters = index.range("waiter");
    if (index.contains(key) && index.isIn("waiter", key)) {
      const after = QueueKeys.of(index.database, first.value.rest()).after(QueueKeys.parseId(key));
      if (store.measureKey(after) === 0) store.delete(key, state.now);
      from = nextKey(key);
    } else from = compareBytes(key, waiters.from) < 0 ? waiters.from : nextKey(key);
    yield;
  }
  state.databases.updateTotals(queues);
}
