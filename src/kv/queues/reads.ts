/**
 * The queries on one queue.
 *
 * @module
 */
import {
  compareBytes,
  CONTROL_REPORT,
  type ControlReport,
  DEFAULT_SETTINGS,
  GROUP_REPORT,
  type GroupListing,
  type GroupQuery,
  type GroupReport,
  MAX_CLAIMS,
  type MessageListing,
  type MessageQuery,
  QUEUE_DATABASE,
  QUEUE_REPORT,
  type QueueName,
  type QueueReport,
  STORED_SETTINGS,
} from "../../../packraft/mod.ts";
import {
  continueRange,
  encodeSubqueueName,
  NO_ACTIVITY,
  QueueKeys,
  toQueueState,
} from "../../encodings/mod.ts";
import { MAX_SMALL_RESPONSE_BYTES, PAUSE } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import { type EntryStore, type EntryView, splitEntry } from "../engine/entry_store.ts";
import { encodeRecord } from "../results.ts";
import { measureSpace, type State } from "./space.ts";
import { StoredQueue } from "./stored_queue.ts";
import { countMembers, reportGroup } from "./subqueues.ts";
import { findFailedRetentionMs } from "./transitions.ts";

/**
 * The largest total size of claimed messages that is attached to the response to a claim. A larger claim is
 * read separately, because only a read waits until the node has memory for its response.
 */
const MAX_ATTACHED_BYTES = 64 * 1024;
/** How many entries a listing passes between pauses. About a millisecond of work. */
const MAX_SKIPPED = 512;

export function openQueue({ databases, now }: State, keys: QueueKeys): StoredQueue | undefined {
  const entries = databases.get(QUEUE_DATABASE)?.entries;
  return entries && new StoredQueue(entries, keys, now);
}

/**
 * Looks up a queue message by id, and returns its encoded key and value, or nothing. This is one query
 * because a message's key changes with each state, so a client that read the index and then the message could
 * miss the message.
 */
export function queryMessage(query: MessageQuery, getState: () => State): Iterable<Uint8Array> {
  const entry = findEntry(getState(), query);
  if (entry === undefined) return [];
  return entry.length <= MAX_SMALL_RESPONSE_BYTES ? [entry.slice()] : queryLargeMessage(query, getState);
}

/**
 * Looks up a large queue message lazily, so that nothing is copied until the node has memory for the
 * response.
 */
function* queryLargeMessage(query: MessageQuery, getState: () => State): Generator<Uint8Array> {
  const entry = findEntry(getState(), query)?.slice();
  if (entry !== undefined) yield entry;
}

/** A message's encoded key and value, valid until the next write. */
function findEntry(state: State, { database, queue, id }: MessageQuery): Uint8Array | undefined {
  const keys = new QueueKeys(database, queue);
  const location = openQueue(state, keys)?.find(id);
  return location && state.databases.get(QUEUE_DATABASE)?.entries.peek(keys.message(location))?.bytes;
}

/**
 * The encoded keys and values of the messages that a claim holds, valid until the next write. None if they
 * are large.
 */
export function readSmallClaim({ databases }: State, keys: QueueKeys, claim: number): Uint8Array[] {
  const entries = databases.get(QUEUE_DATABASE)?.entries;
  const found = entries?.firstIn(keys.range("claimed", claim), MAX_CLAIMS, MAX_ATTACHED_BYTES) ?? [];
  return found.map(({ bytes }) => bytes);
}

/**
 * Yields one page of a listing of the queue's messages in one state. Pages leave out the messages that
 * entered the state after `upToVersion`. Otherwise a loop that retries each delayed job that it lists might
 * never end: a job that fails again is delayed until later than before, and so would be listed again.
 *
 * The page comes from a read view, so it ends however fast producers add messages.
 */
export function* listMessages(listing: MessageListing, getState: () => State): Generator<Uint8Array> {
  const { database, queue, state, limit, upToVersion } = listing;
  const keys = new QueueKeys(database, queue);
  const isListed = ({ bytes, version }: EntryView): boolean => {
    if (version <= upToVersion) return true;
    // The entry was written after `upToVersion`, but the message may have entered this state earlier, for
    // example if its claim was only renewed. A claimed message has the claim's version in its key. For other
    // states, look up when the message last moved.
    if (state === "claimed") return QueueKeys.parseOrder(entryKey(bytes)) <= upToVersion;
    const movedVersion = openQueue(getState(), keys)?.findMovedVersion(QueueKeys.parseId(entryKey(bytes)));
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

/** Scans the messages in a state, from the listing's start on. */
function scanState(
  store: EntryStore | undefined,
  keys: QueueKeys,
  { state, start, reverse }: MessageListing,
): Iterable<EntryView> {
  if (store === undefined) return [];
  const scan = (range: ReturnType<QueueKeys["range"]>, from: Uint8Array) =>
    store.scan({ ...continueRange(range, from, reverse), isReverse: reverse });
  if (state !== "ready") return scan(keys.range(state), start);
  // Ready messages are listed by time, so the subqueued ones are merged with the ordinary ones. The suspects
  // precede both.
  const moveKey = (key: Uint8Array, section: "ordinary" | "subqueued") => {
    const location = keys.parseLocation(key);
    const isMerged = location?.section === "ordinary" || location?.section === "subqueued";
    return isMerged ? keys.message({ ...location, section }) : key;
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
      const isFirst = a !== undefined && isBefore(a, b);
      yield isFirst ? a as EntryView : b;
      if (isFirst) a = take(first);
      else b = take(second);
    }
    if (a !== undefined) yield a;
    yield* first;
  } finally {
    first.return(undefined);
    second.return(undefined);
  }
}

/** Like {@linkcode listMessages} for one group, in the group's order. */
export function* listGroupMessages(listing: GroupListing, getState: () => State): Generator<Uint8Array> {
  const { database, queue, group, state, start, reverse, limit, upToVersion } = listing;
  const keys = new QueueKeys(database, queue);
  const members = continueRange(keys.members(encodeSubqueueName({ group, rank: 0 }), state), start, reverse);
  let listedCount = 0;
  let skippedCount = 0;
  for (
    const { bytes, version }
      of openQueue(getState(), keys)?.entries.store.scan({ ...members, isReverse: reverse }) ?? []
  ) {
    if (listedCount === limit) return;
    // A "member" key is written when its message enters the state. The scan shows the past, so check that the
    // key is still the same.
    const key = entryKey(bytes);
    const current = openQueue(getState(), keys);
    const isListed = version <= upToVersion && current?.entries.store.peek(key)?.version === version;
    const location = isListed ? current.find(QueueKeys.parseId(key)) : undefined;
    if (current !== undefined && location !== undefined && toQueueState(location.section) === state) {
      listedCount++;
      yield (current.entries.store.peek(keys.message(location)) as EntryView).bytes.slice();
    } else if (++skippedCount % MAX_SKIPPED === 0) yield PAUSE;
  }
}

/** Yields the largest groups. It reads the counts of every group, but no message. */
export function* listGroups(query: GroupQuery, getState: () => State): Generator<Uint8Array> {
  const keys = new QueueKeys(query.database, query.queue);
  const queue = openQueue(getState(), keys);
  if (queue === undefined) return;
  const { groupConcurrency } = queue.limits;
  const largest: GroupReport[] = [];
  const keepLargest = () => largest.sort((a, b) => countMembers(b) - countMembers(a)).splice(query.limit);
  let count = 0;
  for (const { bytes } of queue.entries.store.scan(keys.range("subqueue"))) {
    const group = reportGroup(keys, splitEntry(bytes), groupConcurrency);
    if (group !== undefined && (group.isBlocked || !query.onlyBlocked)) largest.push(group);
    if (++count % MAX_SKIPPED > 0) continue;
    keepLargest();
    yield PAUSE;
  }
  keepLargest();
  for (const group of largest) yield encodeRecord(GROUP_REPORT, group);
}

export function querySettings({ database, queue }: QueueName, getState: () => State): Uint8Array[] {
  const keys = new QueueKeys(database, queue);
  const settings = openQueue(getState(), keys)?.limits.settings ?? DEFAULT_SETTINGS;
  return [encodeRecord(STORED_SETTINGS, {
    ...settings,
    groupConcurrency: settings.groupConcurrency || 1,
    failedRetentionMs: findFailedRetentionMs(getState(), keys, settings),
  })];
}

/**
 * Returns a queue's statistics. Those of its controls are a second result, which 0.1.0's clients ignore and
 * 0.1.0's nodes do not send. One query therefore works with either version, and sees one point in time.
 */
export function queryStats({ database, queue }: QueueName, getState: () => State): Uint8Array[] {
  const keys = new QueueKeys(database, queue);
  const report = encodeRecord(QUEUE_REPORT, reportQueue(getState(), keys));
  const controls = reportControls(getState(), keys);
  return Object.values(controls).some(Boolean) ? [report, encodeRecord(CONTROL_REPORT, controls)] : [report];
}

export function reportControls(state: State, keys: QueueKeys): ControlReport {
  const queue = openQueue(state, keys);
  const { waiting = 0, blockedGroups = 0 } = queue?.subqueues.totals ?? {};
  const isPaused = queue?.limits.settings.isPaused ?? false;
  return { isPaused, isAtLimit: !isPaused && queue?.limits.capacity === 0, waiting, blockedGroups };
}

export function reportQueue(state: State, keys: QueueKeys): QueueReport {
  const queue = openQueue(state, keys);
  const space = measureSpace(state);
  const limitBytes = space.computeLimitBytes(keys);
  const readySinceMs = queue?.readySinceMs ?? Infinity;
  return {
    ready: queue?.count("ready") ?? 0,
    delayed: queue?.count("delayed") ?? 0,
    claimed: queue?.count("claimed") ?? 0,
    failed: queue?.count("failed") ?? 0,
    dropped: queue?.totals.droppedCount ?? 0,
    ...(queue?.activity ?? NO_ACTIVITY).total,
    readySinceMs: readySinceMs < Infinity ? [readySinceMs] : [],
    usedBytes: space.usage.measure(keys),
    limitBytes: limitBytes < Infinity ? [limitBytes] : [],
  };
}
