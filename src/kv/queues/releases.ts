/**
 * Examines the jobs that wait for an outcome key which has ended (see `waits.ts`), a bounded number in each
 * log entry.
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { QueueKeys } from "../../encodings/mod.ts";
import { QueueEntries } from "./entries.ts";
import { isPending } from "./outcomes.ts";
import type { State } from "./space.ts";
import { QueueTransitions } from "./transitions.ts";
import { notifyWaiters, readAfter, startWaiting } from "./waits.ts";

/** How many outcome keys, and how many bytes that are copied, are as much work as one expired key. */
const KEYS_PER_STEP = 8, BYTES_PER_STEP = 8_192;
/** The most work that a command does for waiters, in expired keys. The expiry does the rest. */
const STEPS_PER_COMMAND = 100;
/** The same for each job that a transaction names, since one log entry can have many small transactions. */
const STEPS_PER_JOB = 4;

/**
 * Releases waiters at the end of a command, which saves them the wait for another log entry.
 *
 * @param jobCount for a transaction, the number of its claims and of the queues that it adds to
 */
export function releaseWaiters(state: State, database: string, jobCount = Infinity): void {
  const store = state.databases.get(QUEUE_DATABASE)?.entries;
  if (!store?.queueUsage?.waitCounts.ended) return;
  const index = new QueueEntries(store, QueueKeys.ofWaiterIndex(database), state);
  let steps = Math.min(STEPS_PER_COMMAND, jobCount * STEPS_PER_JOB);
  for (let ended; steps > 0 && (ended = index.peekFirst(index.keys.range("ended")));) {
    steps -= examineWaiter(state, index, index.keys.parseEnded(ended.key), steps);
  }
  state.databases.updateTotals({ name: QUEUE_DATABASE });
}

/**
 * Handles the "ended" key of an outcome key: its first waiter goes on to a key that is pending, or else is
 * released. Returns how many expired keys that work counts as.
 *
 * @param maxSteps if the waiter's keys alone count as more, nothing is done
 */
export function examineWaiter(
  state: State,
  index: QueueEntries,
  key: Uint8Array,
  maxSteps = Infinity,
): number {
  const { database } = index.keys;
  const waiter = index.peekFirst(index.keys.waiters(key));
  if (waiter === undefined || isPending(state, database, key)) {
    index.delete(index.keys.ended(key));
    return 1;
  }
  const id = QueueKeys.parseId(waiter.key);
  const transitions = new QueueTransitions(state, index.store, QueueKeys.of(database, waiter.value.rest()));
  const { entries } = transitions.queue;
  const { keys = [], timeoutMs = 0 } = readAfter(entries, id) ?? {};
  if (keys.length / KEYS_PER_STEP > maxSteps) return Infinity;
  index.delete(index.keys.ended(key));
  index.delete(index.keys.waiter(key, id));
  // Every key is checked, because a failed job may have been retried. Whether the jobs end in order or in
  // reverse, half of them will have ended with the middle one, so the waiter moves only a few times.
  const pending = keys.flatMap((each, at) => isPending(state, database, each) ? [at] : []);
  const position = pending[pending.length >> 1];
  let copiedBytes = keys.reduce((sum, { length }) => sum + length, 0);
  if (position !== undefined) startWaiting(state, entries, id, { keys, position, timeoutMs });
  else copiedBytes += transitions.release(id);
  // The next waiter comes after whatever has expired so far, such as lapsed claims and other "ended" keys.
  notifyWaiters(state, index, key);
  return 1 + Math.floor(keys.length / KEYS_PER_STEP + copiedBytes / BYTES_PER_STEP);
}
