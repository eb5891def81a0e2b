/**
 * The queries that read one queue's jobs. `reports.ts` has those that count them.
 *
 * @module
 */
import {
  compareBytes,
  type GroupListing,
  MAX_CLAIMS,
  type MessageListing,
  type MessageQuery,
  QUEUE_DATABASE,
  type TenantListing,
  WAIT_REPORT,
} from "../../../packraft/mod.ts";
import { continueRange, QueueKeys, toQueueState } from "../../encodings/mod.ts";
import { MAX_SMALL_RESPONSE_BYTES, PAUSE } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import type { EntryStore, EntryView } from "../engine/entry_store.ts";
import { encodeRecord } from "../results.ts";
import { WHOLE_QUEUE } from "./purges.ts";
import type { State } from "./space.ts";
import { StoredQueue } from "./stored_queue.ts";
import { findRange } from "./sweeps.ts";
import { explainWait } from "./wait_reasons.ts";

/**
 * The largest total size of claimed jobs that is attached to the response to a claim. A larger claim is read
 * separately, because only a read waits until the node has memory for its response.
 */
const MAX_ATTACHED_BYTES = 64 * 1024;
/** How many entries a listing passes between pauses. About a millisecond of work. */
export const MAX_SKIPPED = 512;

/** Returns a queue for reading, or undefined if the store has no queues at all. */
export function findStoredQueue(state: State, keys: QueueKeys): StoredQueue | undefined {
  const entries = state.databases.get(QUEUE_DATABASE)?.entries;
  return entries && new StoredQueue(entries, keys, state);
}

/**
 * Looks up a job by id, and returns its encoded key and value and why it waits, or nothing. This is one query
 * because a job's key changes with each state, so a client that read the index and then the job could miss
 * the job.
 */
export function queryJob(query: MessageQuery, getState: () => State): Iterable<Uint8Array> {
  const results = findJob(getState(), query);
  const isSmall = results.reduce((sum, { length }) => sum + length, 0) <= MAX_SMALL_RESPONSE_BYTES;
  return isSmall ? results.map((result) => result.slice()) : queryLargeJob(query, getState);
}

/** Looks up a large job lazily, so that nothing is copied until the node has memory for the response. */
function* queryLargeJob(query: MessageQuery, getState: () => State): Generator<Uint8Array> {
  yield* findJob(getState(), query).map((result) => result.slice());
}

/** The results of a `queueMessage` query, valid until the next write. */
function findJob(state: State, { database, queue, id }: MessageQuery): Uint8Array[] {
  const stored = findStoredQueue(state, new QueueKeys(database, queue));
  const location = stored?.find(id);
  if (!stored || !location) return [];
  const { bytes } = stored.peekEntry(location);
  const wait = explainWait(state, stored, location);
  return wait === undefined ? [bytes] : [bytes, encodeRecord(WAIT_REPORT, wait)];
}

/**
 * The encoded keys and values of the jobs that a claim holds, valid until the next write. None if they are
 * large.
 */
export function readSmallClaim({ databases }: State, keys: QueueKeys, claim: number): Uint8Array[] {
  const entries = databases.get(QUEUE_DATABASE)?.entries;
  const found = entries?.firstIn(keys.range("claimed", claim), MAX_CLAIMS, MAX_ATTACHED_BYTES) ?? [];
  return found.map(({ bytes }) => bytes);
}

/**
 * Yields one page of a listing of the queue's jobs in one state. Pages leave out the jobs that entered the
 * state after `upToVersion`. Otherwise a loop that retries each delayed job that it lists might never end: a
 * job that fails again is delayed until later than before, and so would be listed again.
 *
 * The page comes from a read view, so it ends however fast producers add jobs.
 */
export function* listJobs(listing: MessageListing, getState: () => State): Generator<Uint8Array> {
  const { database, queue, state, limit, upToVersion } = listing;
  const keys = new QueueKeys(database, queue);
  const purges = findStoredQueue(getState(), keys)?.purges;
  const [isPurging, purgedVersion] = [purges?.hasAny, purges?.findVersion(state) ?? 0];
  const isListed = ({ bytes, version }: EntryView): boolean => {
    if (version <= purgedVersion) return false;
    const location = isPurging ? keys.parseLocation(entryKey(bytes)) : undefined;
    if (location && !findStoredQueue(getState(), keys)?.has(location)) return false;
    if (version <= upToVersion) return true;
    // The entry was written after `upToVersion`, but the job may have entered this state earlier, for example
    // if its claim was only renewed. A claimed job has the claim's version in its key. For other states, look
    // up when the job last moved.
    if (state === "claimed") return QueueKeys.parseOrder(entryKey(bytes)) <= upToVersion;
    const movedVersion = findStoredQueue(getState(), keys)?.findMovedVersion(
      QueueKeys.parseId(entryKey(bytes)),
    );
    return movedVersion !== undefined && movedVersion <= upToVersion;
  };
  let listedCount = 0;
  let skippedCount = 0;
  for (const entry of scanState(getState().databases.get(QUEUE_DATABASE)?.entries, keys, listing)) {
    if (listedCount === limit) return;
    if (isListed(entry)) {
      listedCount++;
      yield entry.bytes.slice();
    } else if (++skippedCount % MAX_SKIPPED === 0) yield PAUSE;
  }
}

/** Scans the jobs in a state, from the listing's start on. */
function scanState(
  store: EntryStore | undefined,
  keys: QueueKeys,
  { state, start, reverse }: MessageListing,
): Iterable<EntryView> {
  if (store === undefined) return [];
  const scan = (range: ReturnType<QueueKeys["range"]>, from: Uint8Array) =>
    store.scan({ ...continueRange(range, from, reverse), isReverse: reverse });
  if (state !== "ready") return scan(keys.range(state), start);
  // Ready jobs are listed by time, so the subqueued ones are merged with the ordinary ones. The suspects
  // precede both.
  const moveKey = (key: Uint8Array, section: "ordinary" | "subqueued") => {
    const location = keys.parseLocation(key);
    const isMerged = location?.section === "ordinary" || location?.section === "subqueued";
    return isMerged ? keys.job({ ...location, section }) : key;
  };
  const others = { from: keys.range("ready").from, before: keys.range("ordinary").before };
  return mergeScans(
    scan(others, moveKey(start, "ordinary")),
    scan(keys.range("subqueued"), moveKey(start, "subqueued")),
    (a, b) => compareBytes(entryKey(a.bytes), moveKey(entryKey(b.bytes), "ordinary")) < 0 !== reverse,
  );
}

/** Merges two sorted scans. `isBefore` tells whether an entry of the first precedes one of the second. */
function* mergeScans(
  first: Generator<EntryView>,
  second: Generator<EntryView>,
  isBefore: (a: EntryView, b: EntryView) => boolean,
): Generator<EntryView> {
  // Copy an entry that waits for its turn, since the store may be written meanwhile.
  const take = (scan: Generator<EntryView>): EntryView | undefined => {
    const { done, value } = scan.next();
    return done ? undefined : { ...value, bytes: value.bytes.slice() };
  };
  try {
    let b = take(second);
    let a = b && take(first);
    while (b !== undefined) {
      if (a !== undefined && isBefore(a, b)) {
        yield a;
        a = take(first);
      } else {
        yield b;
        b = take(second);
      }
    }
    if (a !== undefined) yield a;
    yield* first;
  } finally {
    first.return(undefined);
    second.return(undefined);
  }
}

/** Like {@linkcode listJobs} for one tenant, or for one group in the group's order. */
export function* listScopeJobs(
  listing: GroupListing | TenantListing,
  getState: () => State,
): Generator<Uint8Array> {
  const { database, queue, state, start, reverse, limit, upToVersion } = listing;
  const keys = new QueueKeys(database, queue);
  const scope = { ...WHOLE_QUEUE, ...listing };
  const range = { ...continueRange(findRange(keys, scope, state), start, reverse), isReverse: reverse };
  const purgedVersion = findStoredQueue(getState(), keys)?.purges.findVersion(state, scope) ?? 0;
  let listedCount = 0;
  let skippedCount = 0;
  for (const { bytes, version } of getState().databases.get(QUEUE_DATABASE)?.entries.scan(range) ?? []) {
    if (listedCount === limit) return;
    // Such a key is written when its job enters the state. The scan shows the past, so check that the key is
    // still the same.
    const key = entryKey(bytes);
    const current = version > purgedVersion && version <= upToVersion
      ? findStoredQueue(getState(), keys)
      : undefined;
    const location = current?.entries.peek(key)?.version === version
      ? current.find(QueueKeys.parseId(key))
      : undefined;
    if (current !== undefined && location !== undefined && toQueueState(location.section) === state) {
      listedCount++;
      yield current.peekEntry(location).bytes.slice();
    } else if (++skippedCount % MAX_SKIPPED === 0) yield PAUSE;
  }
}
