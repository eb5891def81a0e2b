/**
 * The queries on one queue.
 *
 * @module
 */
import {
  MAX_CLAIMS,
  type MessageListing,
  type MessageQuery,
  QUEUE_DATABASE,
  QUEUE_REPORT,
  type QueueName,
  type QueueReport,
} from "../../../packraft/mod.ts";
import { NO_ACTIVITY, QueueKeys } from "../../encodings/mod.ts";
import { MAX_SMALL_RESPONSE_BYTES, PAUSE } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import type { EntryView } from "../engine/entry_store.ts";
import { measureSpace, type State } from "./transitions.ts";
import { encodeRecord } from "../results.ts";
import { StoredQueue } from "./stored_queue.ts";

/**
 * The largest total size of claimed messages that is attached to the response to a claim. A larger claim is
 * read separately, because only a read waits until the node has memory for its response.
 */
const MAX_ATTACHED_BYTES = 64 * 1024;
/** How many new messages a listing skips between pauses. About a millisecond of work. */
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
  const { database, queue, state, start, reverse, limit, upToVersion } = listing;
  const keys = new QueueKeys(database, queue);
  const range = { ...keys.rangeFrom(state, start, reverse), isReverse: reverse };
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
  for (const entry of getState().databases.get(QUEUE_DATABASE)?.entries.scan(range) ?? []) {
    if (listedCount === limit) return;
    if (isListed(entry)) {
      listedCount++;
      yield entry.bytes.slice();
    } else if (++skippedCount % MAX_SKIPPED === 0) yield PAUSE;
  }
}

export function queryStats({ database, queue }: QueueName, getState: () => State): Uint8Array[] {
  return [encodeRecord(QUEUE_REPORT, reportQueue(getState(), new QueueKeys(database, queue)))];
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
