/**
 * Leases, locks and queues as JSON.
 *
 * @module
 */
import {
  compareBytes,
  ETCD_DATABASE,
  formatVersionstamp,
  type LeaseReport,
  QUEUE_DATABASE,
  type StoredEntry,
} from "../../packraft/mod.ts";
import {
  type CallOptions,
  decodeContender,
  decodeLockKey,
  describeMessage,
  type MessageRecord,
  QueueCalls,
  type StoreCalls,
} from "../calls/mod.ts";
import { QueueKeys, type QueueState, type Sliced } from "./deno_kv/mod.ts";
import { formatWithValue } from "./values.ts";

const UNBOUNDED: Uint8Array = new Uint8Array();
const decoder = new TextDecoder();

/** As etcdctl prints it. Null for a native lease. */
function formatEtcdLeaseId(alias: bigint): string | null {
  if (alias === 0n) return null;
  return alias < 0n ? `-${(-alias).toString(16).padStart(15, "0")}` : alias.toString(16).padStart(16, "0");
}

export function leaseToJson({ id, alias, owner, ttlMs, remainingMs, keyCount }: LeaseReport) {
  const etcdIds = { etcd_id: formatEtcdLeaseId(alias), etcd_id_decimal: alias === 0n ? null : `${alias}` };
  return { id, ...etcdIds, owner, ttl_ms: ttlMs, remaining_ms: remainingMs, keys: keyCount };
}

/** @param entries of the lock database, in key order */
export function locksToJson(entries: readonly StoredEntry[], leases: readonly LeaseReport[]) {
  const owners = new Map(leases.map(({ id, owner }) => [id, owner]));
  const entriesByName = Map.groupBy(entries, ({ key }) => JSON.stringify(decodeLockKey(key)));
  return [...entriesByName.values()].flatMap((queue) => {
    const { database, name } = decodeLockKey(queue[0]!.key);
    const [holder, ...waiters] = queue.map(({ lease, version, value }) => ({
      lease,
      etcd_lease: null as string | null,
      owner: owners.get(lease) ?? null,
      ...decodeContender(value),
      fencing_token: formatVersionstamp(version),
    }));
    return holder === undefined ? [] : [{ db: database || null, name, holder, waiters }];
  });
}

/** etcd's locks and elections are ordinary keys that end in the id of their own lease, so finding them takes a scan. */
export async function readEtcdLocks(
  calls: StoreCalls,
  leases: readonly LeaseReport[],
  options?: CallOptions,
): Promise<ReturnType<typeof locksToJson>> {
  const byId = new Map(
    leases.filter(({ alias, keyCount }) => alias !== 0n && keyCount > 0).map((lease) => [lease.id, lease]),
  );
  if (byId.size === 0) return [];
  const ranges = [{ from: UNBOUNDED, before: UNBOUNDED, limit: 0, reverse: false, select: "keys" } as const];
  const contenders = [];
  for await (const { entries } of calls.readStream({ database: ETCD_DATABASE, ranges }, options)) {
    for (const { key, lease: id, createRevision = 0 } of entries) {
      const lease = byId.get(id);
      if (lease === undefined) continue;
      const [text, suffix] = [decoder.decode(key), `/${lease.alias.toString(16)}`];
      if (text.endsWith(suffix)) {
        contenders.push({ name: text.slice(0, -suffix.length), lease, createRevision });
      }
    }
  }
  return [...Map.groupBy(contenders, ({ name }) => name)].map(([name, queue]) => {
    const [holder, ...waiters] = queue.sort((a, b) => a.createRevision - b.createRevision).map((
      { lease, createRevision },
    ) => ({
      lease: lease.id,
      etcd_lease: formatEtcdLeaseId(lease.alias),
      owner: lease.owner,
      value: "",
      host: null,
      pid: null,
      fencing_token: `${createRevision}`,
    }));
    return { db: ETCD_DATABASE, name, holder: holder!, waiters };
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
