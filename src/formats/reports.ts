/**
 * Leases, locks and queues as JSON.
 *
 * @module
 */
import {
  formatVersionstamp,
  type LeaseReport,
  QUEUE_DATABASE,
  type StoredEntry,
} from "../../packraft/mod.ts";
import { decodeContender, readQueueStats, type StoreCalls } from "../client/mod.ts";
import { QueueKeys, tryDecodeTupleKey } from "../encodings/mod.ts";

const UNBOUNDED: Uint8Array = new Uint8Array();

export function leaseToJson({ id, owner, ttlMs, remainingMs, keyCount }: LeaseReport) {
  return { id, owner, ttl_ms: ttlMs, remaining_ms: remainingMs, keys: keyCount };
}

/** @param entries of the lock database, in key order */
export function locksToJson(entries: readonly StoredEntry[], leases: readonly LeaseReport[]) {
  const owners = new Map(leases.map(({ id, owner }) => [id, owner]));
  const entriesByName = Map.groupBy(entries, ({ key }) => String(tryDecodeTupleKey(key)?.[0]));
  return [...entriesByName].flatMap(([name, queue]) => {
    const [holder, ...waiters] = queue.map(({ lease, version, value }) => ({
      lease,
      owner: owners.get(lease) ?? null,
      ...decodeContender(value),
      fencing_token: formatVersionstamp(version),
    }));
    return holder === undefined ? [] : [{ name, holder, waiters }];
  });
}

export async function readQueueJson(calls: StoreCalls, keys: QueueKeys, wallMs: () => number) {
  const { readySince, ...counts } = await readQueueStats(calls, keys);
  const ageMs = readySince === undefined ? null : Math.max(0, wallMs() - readySince.getTime());
  return { db: keys.database || null, name: keys.name, ...counts, age_ms: ageMs };
}

/** Yields the queues that have messages, from a key of the queue database onwards. */
export async function* findQueues(calls: StoreCalls, from = UNBOUNDED): AsyncGenerator<QueueKeys> {
  for (;;) {
    const range = { from, before: UNBOUNDED, limit: 1, reverse: false, select: "keys" } as const;
    const { ranges } = await calls.read({ database: QUEUE_DATABASE, ranges: [range] });
    const first = ranges[0]?.entries[0];
    if (first === undefined) return;
    const keys = QueueKeys.parse(first.key);
    yield keys;
    from = keys.end;
  }
}
