/**
 * Reference model of a database with history. It keeps a full copy of every revision and evaluates etcd's requests
 * directly, so it shares no logic with the store or the client. A rejected request returns its reason.
 *
 * @module
 */
import { compareBytes, DEFAULT_RETENTION, type HistoryEntry } from "../../packraft/mod.ts";
import type {
  HistoryReason,
  KeySpan,
  RangeRequest,
  RangeResponse,
  RevisionEvent,
  WatchRequest,
} from "../../src/calls/mod.ts";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseResponse,
  PutRequest,
  PutResponse,
  RequestOp,
  TimeToLiveResponse,
  TxnRequest,
  TxnResponse,
} from "../../src/service/mod.ts";

const EMPTY: Uint8Array = new Uint8Array();
const MAX_GRACE_MS = 150_000;
const TOMBSTONE = { value: EMPTY, createRevision: 0, writeCount: 0, lease: 0n };

interface Revision {
  readonly revision: number;
  readonly entries: readonly HistoryEntry[];
  readonly events: readonly RevisionEvent[];
  readonly elapsedMs: number;
}

export class HistoryModel {
  revision = 1;
  compactedRevision = 0;
  retention = DEFAULT_RETENTION;
  /** The revisions between `after` and `before` were skipped, because the cluster was resumed. */
  gaps: readonly { readonly after: number; readonly before: number }[] = [];
  now = { index: 0, version: 0, elapsedMs: 0 };
  /**
   * The oldest revision that the current entry's transaction has explicitly read, and that compaction must
   * therefore spare; `Infinity` if there is none. `advanceTime` resets it.
   */
  heldRevision = Infinity;
  /** The live leases, in the order in which they were granted. Copy-on-write. */
  leases: readonly {
    readonly id: bigint;
    readonly ttlSeconds: number;
    readonly renewedMs: number;
    readonly deadlineMs: number;
  }[] = [];
  /**
   * The contents and events of every revision that was not skipped. Append-only, and shared with the copies
   * that `view` returns. Revision 1 is the empty database.
   */
  #revisions: Revision[] = [0, 1].map((revision) => ({ revision, entries: [], events: [], elapsedMs: 0 }));
  /** The current entries, sorted by key. Copy-on-write. */
  #entries: readonly HistoryEntry[] = [];
  #uncommitted: RevisionEvent[] = [];

  /** A point-in-time view, for reading only. */
  view(): HistoryModel {
    const view = Object.assign(new HistoryModel(), this);
    view.#revisions = this.#revisions;
    view.#entries = this.#entries;
    return view;
  }

  /** The newest revision at which a watch may be unable to start, if it has seen up to `revision`. */
  findUnwatchable(revision: number): number {
    const gap = this.gaps.find(({ after, before }) => after < revision && revision < before);
    return Math.max(this.compactedRevision, gap?.before ?? 0);
  }

  /** The newest revision that the retention limits allow to be compacted. Assumes that there is no quota. */
  get compactableRevision(): number {
    const { maxAgeMs, maxRevisions } = this.retention;
    const cutoffMs = this.now.elapsedMs - (maxAgeMs || Infinity);
    const byAge = this.#revisions.findLast(({ elapsedMs }) => elapsedMs <= cutoffMs)?.revision ?? 0;
    // The age limit never compacts the current revision, where clients start their watches.
    const byCount = maxRevisions > 0 ? this.#revisions.at(-1 - maxRevisions)?.revision ?? 0 : 0;
    const revision = Math.max(Math.min(byAge, this.revision - 1), byCount);
    return revision > 1 ? revision : 0;
  }

  /**
   * Extends the leases' deadlines by the grace period that follows a leader change. `outageMs` is wall-clock
   * time that passed without counting as elapsed time. Call this before `advanceTime` for the first entry of
   * a term.
   */
  startTerm(elapsedMs: number, outageMs: number): void {
    this.leases = this.leases.map((lease) => {
      const ttlMs = lease.ttlSeconds * 1_000;
      const endMs = Math.min(elapsedMs, lease.renewedMs + ttlMs) + Math.min(ttlMs + outageMs, MAX_GRACE_MS);
      return { ...lease, deadlineMs: Math.max(lease.deadlineMs, endMs) };
    });
  }

  skipRevisions(count: number): void {
    this.gaps = [...this.gaps, { after: this.revision, before: this.revision + count - 1 }];
    this.revision += count;
  }

  advanceTime(index: number, elapsedMs: number, version = index): void {
    this.now = { index, version, elapsedMs };
    this.heldRevision = Infinity;
    for (const { id, deadlineMs } of this.leases.toSorted((a, b) => a.deadlineMs - b.deadlineMs)) {
      if (deadlineMs <= elapsedMs) this.revokeLease(id);
    }
  }

  /**
   * Evaluates a range request, or returns the reason for rejecting it. The model supports sorting only by
   * key.
   */
  range(request: RangeRequest): RangeResponse | HistoryReason {
    return this.#checkRead(request) ?? this.#read(request);
  }

  txn(request: TxnRequest): TxnResponse | HistoryReason {
    const operations = this.#listOperations(request);
    const [rejection] = [
      ...operations.flatMap(({ put }) => (put && this.#checkPut(put)) ?? []),
      ...operations.flatMap(({ range }) => (range && this.#checkRead(range)) ?? []),
    ];
    if (rejection !== undefined) return rejection;
    this.heldRevision = Math.min(...operations.map(({ range }) => range?.revision || Infinity));
    return { ...this.#execute(request), revision: this.#commit() };
  }

  compact(revision: number): { revision: number } | HistoryReason {
    if (revision > this.revision) return "futureRevision";
    if (revision <= this.compactedRevision) return "compacted";
    this.compactedRevision = revision;
    return { revision: this.revision };
  }

  grantLease(id: bigint, ttlSeconds: number): LeaseResponse | HistoryReason {
    if (this.#findLease(id) !== undefined) return "leaseExists";
    this.leases = [...this.leases, { id, ttlSeconds, renewedMs: 0, deadlineMs: 0 }];
    return this.keepAlive(id);
  }

  keepAlive(id: bigint): LeaseResponse | HistoryReason {
    const lease = this.#findLease(id);
    if (lease === undefined) return "noSuchLease";
    const deadlineMs = this.now.elapsedMs + lease.ttlSeconds * 1_000;
    this.leases = this.leases.with(this.leases.indexOf(lease), {
      ...lease,
      renewedMs: this.now.elapsedMs,
      deadlineMs,
    });
    return { revision: this.revision, id, ttlSeconds: lease.ttlSeconds };
  }

  revokeLease(id: bigint): { revision: number } | HistoryReason {
    if (this.#findLease(id) === undefined) return "noSuchLease";
    this.leases = this.leases.filter((lease) => lease.id !== id);
    for (const { key, lease } of this.#entries) if (lease === id) this.#write("expired", key, TOMBSTONE);
    return { revision: this.#commit() };
  }

  /** Omits the remaining TTL, which depends on the last timestamp that the store has seen. */
  timeToLive(id: bigint): Omit<TimeToLiveResponse, "ttlSeconds"> {
    const keys = this.#entries.filter(({ lease }) => lease === id).map(({ key }) => key);
    return { revision: this.revision, id, grantedTtlSeconds: this.#findLease(id)?.ttlSeconds ?? 0, keys };
  }

  /** What a watch must deliver for these revisions, regardless of compaction. */
  events(request: WatchRequest, after: number, upTo = this.revision): RevisionEvent[] {
    return this.#revisions.filter(({ revision }) => after < revision && revision <= upTo).flatMap((
      { events },
    ) => events)
      .filter(({ kind, kv }) =>
        contains(request, kv.key) && !(kind === "set" ? request.noPut : request.noDelete)
      )
      .map((event) => request.prevKv ? event : { ...event, prevKv: undefined });
  }

  #findLease(id: bigint) {
    return this.leases.find((lease) => lease.id === id);
  }

  /**
   * Returns the entries in `span` as of `revision`. Revision 0 means the current state, including the changes
   * of the running transaction.
   */
  #select(span: KeySpan, revision = 0): HistoryEntry[] {
    const entries = revision === 0
      ? this.#entries
      : this.#revisions.findLast((each) => each.revision <= revision)?.entries ?? [];
    return entries.filter(({ key }) => contains(span, key));
  }

  #checkRead({ revision = 0 }: RangeRequest): HistoryReason | undefined {
    if (revision > this.revision) return "futureRevision";
    if (revision !== 0 && revision < this.findUnwatchable(revision)) return "compacted";
  }

  #checkPut({ key, lease, ignoreValue, ignoreLease }: PutRequest): HistoryReason | undefined {
    if ((ignoreValue || ignoreLease) && this.#select({ key }).length === 0) return "keyNotFound";
    if (lease && this.#findLease(lease) === undefined) return "noSuchLease";
  }

  /**
   * Evaluates a transaction's comparisons and returns the branch to run. Even in a nested transaction,
   * comparisons see the state before the outermost one.
   */
  #chooseBranch({ compare = [], success = [], failure = [] }: TxnRequest) {
    const succeeded = compare.every(({ target, operator, operand = 0n, value = EMPTY, ...span }) => {
      const found = this.#select(span, this.revision);
      if (found.length === 0 && target === "value") return false;
      return (found.length === 0 ? [{ ...TOMBSTONE, modRevision: 0 }] : found).every((entry) => {
        const order = target === "value"
          ? compareBytes(entry.value, value)
          : Number(BigInt(entry[target]) - operand);
        return order === 0
          ? operator === "equal"
          : ["notEqual", order < 0 ? "less" : "greater"].includes(operator);
      });
    });
    return { succeeded, branch: succeeded ? success : failure };
  }

  #listOperations(request: TxnRequest): RequestOp[] {
    return this.#chooseBranch(request).branch.flatMap((each) =>
      each.txn ? this.#listOperations(each.txn) : each
    );
  }

  #execute(request: TxnRequest): TxnResponse {
    const { succeeded, branch } = this.#chooseBranch(request);
    const responses = branch.map(({ range, put, deleteRange, txn = {} }) => {
      if (range) return { range: this.#read(range) };
      if (put) return { put: this.#put(put) };
      return deleteRange ? { deleteRange: this.#delete(deleteRange) } : { txn: this.#execute(txn) };
    });
    return { revision: 0, succeeded, responses };
  }

  #read(request: RangeRequest): RangeResponse {
    const { revision, limit, sortOrder, countOnly, keysOnly, minModRevision = 0 } = request;
    const found = this.#select(request, revision);
    if (sortOrder === "descend") found.reverse();
    const listed = countOnly ? [] : found.filter(({ modRevision }) => modRevision >= minModRevision);
    const kvs = listed.slice(0, limit || Infinity).map((kv) => keysOnly ? { ...kv, value: EMPTY } : kv);
    return { revision: this.#openRevision, kvs, more: kvs.length < listed.length, count: found.length };
  }

  #put({ key, prevKv, ...put }: PutRequest): PutResponse {
    const [old] = this.#select({ key });
    const [initial] = this.#select({ key }, this.revision);
    this.#write("set", key, {
      value: (put.ignoreValue ? initial : put)?.value ?? EMPTY,
      lease: (put.ignoreLease ? initial : put)?.lease ?? 0n,
      createRevision: old?.createRevision ?? this.revision + 1,
      writeCount: (old?.writeCount ?? 0) + 1,
    });
    return { revision: this.#openRevision, prevKv: prevKv ? old : undefined };
  }

  #delete(request: DeleteRangeRequest): DeleteRangeResponse {
    const found = this.#select(request);
    for (const { key } of found) this.#write("deleted", key, TOMBSTONE);
    return { revision: this.#openRevision, deleted: found.length, prevKvs: request.prevKv ? found : [] };
  }

  #write(kind: RevisionEvent["kind"], key: Uint8Array, fields: typeof TOMBSTONE): void {
    const kv = {
      ...fields,
      key,
      encoding: "bytes",
      leased: fields.lease !== 0n,
      expiresAtMs: 0,
      version: this.now.version,
      modRevision: this.revision + 1,
    } as const;
    const prevKv = kv.writeCount === 1 ? undefined : this.#select({ key }, this.revision)[0];
    this.#uncommitted.push({ kind, kv, prevKv });
    const others = this.#entries.filter((entry) => !contains({ key }, entry.key));
    this.#entries = kind === "set" ? [...others, kv].sort((a, b) => compareBytes(a.key, b.key)) : others;
  }

  get #openRevision(): number {
    return this.revision + Math.sign(this.#uncommitted.length);
  }

  #commit(): number {
    const events = this.#uncommitted.splice(0);
    if (events.length === 0) return this.revision;
    this.#revisions.push({
      revision: this.revision + 1,
      entries: this.#entries,
      events,
      elapsedMs: this.now.elapsedMs,
    });
    return ++this.revision;
  }
}

function contains({ key: start, rangeEnd = EMPTY }: KeySpan, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return compareBytes(key, start) === 0;
  return compareBytes(key, start) >= 0 && (rangeEnd.toHex() === "00" || compareBytes(key, rangeEnd) < 0);
}
