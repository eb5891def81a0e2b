/**
 * Leases, locks and queues as JSON.
 *
 * @module
 */
import {
  compareBytes,
  formatVersionstamp,
  type LeaseReport,
  QUEUE_DATABASE,
  type StoredEntry,
} from "../../packraft/mod.ts";
import {
  decodeContender,
  decodeLockKey,
  describeMessage,
  type MessageRecord,
  QueueCalls,
  type StoreCalls,
} from "../client/mod.ts";
import { QueueKeys, type QueueState, type Sliced } from "../encodings/mod.ts";
import { formatWithValue } from "./values.ts";

const UNBOUNDED: Uint8Array = new Uint8Array();

export function leaseToJson({ id, owner, ttlMs, remainingMs, keyCount }: LeaseReport) {
  return { id, owner, ttl_ms: ttlMs, remaining_ms: remainingMs, keys: keyCount };
}

/** @param entries of the lock database, in key order */
export function locksToJson(entries: readonly StoredEntry[], leases: readonly LeaseReport[]) {
  const owners = new Map(leases.map(({ id, owner }) => [id, owner]));
  const entriesByName = Map.groupBy(entries, ({ key }) => JSON.stringify(decodeLockKey(key)));
  return [...entriesByName.values()].flatMap((queue) => {
    const { database, name } = decodeLockKey(queue[0]!.key);
    const [holder, ...waiters] = queue.map(({ lease, version, value }) => ({
      lease,
      owner: owners.get(lease) ?? null,
      ...decodeContender(value),
      fencing_token: formatVersionstamp(version),
    }));
    return holder === undefined ? [] : [{ db: database || null, name, holder, waiters }];
  });
}

export async function readQueueJson(queue: QueueCalls, wallMs: () => number) {
  const { keys } = queue;
  const { readySince, ...counts } = await queue.stats();
  const ageMs = readySince === undefined ? null : Math.max(0, wallMs() - readySince.getTime());
  return { db: keys.database || null, name: keys.name, ...counts, age_ms: ageMs };
}

/** A listed message as JSON text. @param previewLength replaces the payload with a preview */
export function formatQueuedMessage(
  state: QueueState,
  record: MessageRecord,
  previewLength?: number,
): Sliced<string> {
  const { error = null, time = null, ...fields } = describeMessage(state, record);
  return formatWithValue({ ...fields, error, time }, record.message, previewLength);
}

/** Yields the queues that have keys in a range of the queue database. */
export async function* findQueues(
  calls: StoreCalls,
  from = UNBOUNDED,
  before = UNBOUNDED,
): AsyncGenerator<QueueCalls> {
  while (before.length === 0 || compareBytes(from, before) < 0) {
    const range = { from, before, limit: 1, reverse: false, select: "keys" } as const;
    const { ranges } = await calls.read({ database: QUEUE_DATABASE, ranges: [range] });
    const first = ranges[0]?.entries[0];
    if (first === undefined) return;
    const keys = QueueKeys.parse(first.key);
    yield new QueueCalls(calls, keys);
    from = keys.end;
  }
}
