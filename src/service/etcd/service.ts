/**
 * etcd's KV and Lease services. A request that etcd would reject throws a `RejectedError` with a `HistoryReason`.
 *
 * @module
 */
import {
  ALIAS_REPORT,
  type AliasedLease,
  type AliasReport,
  ETCD_DATABASE,
  HISTORY_REPORT,
  type HistoryEntry,
  type KeyRange,
} from "../../../packraft/mod.ts";
import {
  type CallOptions,
  ClientError,
  decodeHistoryResult,
  decodeResult,
  EMPTY,
  HistoryClient,
  historyError,
  isRejection,
  MAX_TTL_SECONDS,
  OutcomeUnknownError,
  type RangeRequest,
  type RangeResponse,
  type ReadOptions,
  retryIfCompacted,
  toHistoryRead,
} from "../../client/mod.ts";
import { Heap, RangeRead } from "../../kv/mod.ts";
import type { ScanPermit, StoreService } from "../store_service.ts";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseResponse,
  PutRequest,
  PutResponse,
  TimeToLiveResponse,
  TxnRequest,
  TxnResponse,
} from "./requests.ts";
import { sortRange, toUnsorted } from "./sorting.ts";
import { FlatTransaction, type PendingRead, ResponseBuilder } from "./transaction.ts";

const database = ETCD_DATABASE;
/** etcd's minimum with its default election timeout. */
const MIN_TTL_SECONDS = 2;
/** A larger response needs a permit. */
const SMALL_RESPONSE_BYTES = 64 * 1024;
const LEASES_PER_SLICE = 1_024;
const SORTED_ENTRIES_PER_SLICE = 16;

/** Converts a slice of a response while its bytes, which are views of the store, are valid. */
export type EntryEncoder<Kv> = (entries: readonly HistoryEntry[], kind: PendingRead<Kv>["kind"]) => Kv[];

export interface EtcdOptions {
  readonly timeoutMs?: number;
  /** The caller releases it. */
  readonly permit?: ScanPermit;
}

/** What the ranges of one response share. */
interface ResponseState extends EtcdOptions {
  stale: boolean;
  sizeBytes: number;
}

export class EtcdService<Kv> {
  /** For the requests that the client library has too. */
  readonly history: HistoryClient;
  readonly #store: StoreService;
  readonly #encode: EntryEncoder<Kv>;
  readonly #maxResponseBytes: number;

  /** @param maxResponseBytes limits a range, or all the ranges of a transaction together */
  constructor(store: StoreService, encode: EntryEncoder<Kv>, maxResponseBytes: number) {
    this.history = new HistoryClient(store, database);
    this.#store = store;
    this.#encode = encode;
    this.#maxResponseBytes = maxResponseBytes;
  }

  /** Never waits, so that a node that lags or rejoins can still report its status. */
  get localRevision(): number {
    this.#store.authorize("historyStatus", { database });
    return this.#store.machine.histories.get(database)!.revision;
  }

  async readRevision(options?: ReadOptions): Promise<number> {
    return (await this.history.status(options))?.revision ?? 0;
  }

  /** A range in key order that has a limit ends early, with `more` set, if its response would be too large. */
  range(request: RangeRequest, { timeoutMs, permit }: EtcdOptions = {}): Promise<RangeResponse<Kv>> {
    const stale = request.serializable === true;
    const read = () => this.#read("range", request, 0, { timeoutMs, permit, stale, sizeBytes: 0 });
    return request.revision ? read() : retryIfCompacted(read);
  }

  async put(put: PutRequest, options?: EtcdOptions): Promise<PutResponse<Kv>> {
    try {
      return (await this.txn({ success: [{ put }] }, options)).responses[0]!.put!;
    } catch (error) {
      if (!put.lease || !isRejection(error, "keyNotFound")) throw error;
      // Outside a transaction, etcd checks the lease first.
      throw (await this.timeToLive(put.lease, false, options)).ttlSeconds < 0
        ? historyError("noSuchLease")
        : error;
    }
  }

  async deleteRange(
    deleteRange: DeleteRangeRequest,
    options?: EtcdOptions,
  ): Promise<DeleteRangeResponse<Kv>> {
    return (await this.txn({ success: [{ deleteRange }] }, options)).responses[0]!.deleteRange!;
  }

  /** If the keys in a write's response cannot be read, it throws an `OutcomeUnknownError` with the reason "responseLost". */
  async txn(request: TxnRequest, options: EtcdOptions = {}): Promise<TxnResponse<Kv>> {
    const { comparisons, operations, hasWrites, needsQuorum } = new FlatTransaction(request);
    const transaction = { database, comparisons, operations };
    const { timeoutMs } = options;
    if (!hasWrites) {
      const stale = !needsQuorum && operations.length > 0;
      return retryIfCompacted(async () => {
        const { results: [result] } = await this.#store.query("transaction", transaction, {
          timeoutMs,
          stale,
        });
        return this.#fill(new ResponseBuilder(request, decodeHistoryResult(result!)), options);
      });
    }
    const { result } = await this.#store.submit("transaction", transaction, { timeoutMs });
    const builder = new ResponseBuilder<Kv>(request, decodeHistoryResult(result));
    return builder.reads.length === 0 ? builder.response : this.#fill(builder, options).catch((error) => {
      if (!(error instanceof ClientError)) throw error;
      throw new OutcomeUnknownError(
        `the transaction was applied at revision ${builder.response.revision}, but reading its response failed: ${error.message}`,
        "responseLost",
      );
    });
  }

  async #fill(
    { reads, response }: ResponseBuilder<Kv>,
    { timeoutMs, permit }: EtcdOptions,
  ): Promise<TxnResponse<Kv>> {
    const state = { timeoutMs, permit, stale: true, sizeBytes: 0 };
    for (const { kind, request, position, fill } of reads) {
      fill(await this.#read(kind, request, position, state));
    }
    return response;
  }

  #read(
    kind: PendingRead<Kv>["kind"],
    request: RangeRequest,
    position: number,
    state: ResponseState,
  ): Promise<RangeResponse<Kv>> {
    if ((request.sortTarget ?? "key") !== "key") return this.#readSorted(request, position, state);
    return this.#scan(request, position, state, (entries) => this.#encode(entries, kind));
  }

  async #readSorted(
    request: RangeRequest,
    position: number,
    state: ResponseState,
  ): Promise<RangeResponse<Kv>> {
    const { replica } = this.#store;
    const unsorted = await this.#scan(toUnsorted(request), position, state, copyEntries);
    const size = state.sizeBytes > SMALL_RESPONSE_BYTES ? "large" : "small";
    const sorted = await replica.runSlice(size, () => sortRange(request, unsorted));
    const kvs: Kv[] = [];
    for (let at = 0; at < sorted.kvs.length; at += SORTED_ENTRIES_PER_SLICE) {
      const entries = sorted.kvs.slice(at, at + SORTED_ENTRIES_PER_SLICE);
      kvs.push(...await replica.runSlice(size, () => this.#encode(entries, "range")));
    }
    return { ...sorted, kvs };
  }

  /** Reads in key order, and encodes each slice in the same step. */
  async #scan<Item>(
    request: RangeRequest,
    position: number,
    state: ResponseState,
    encode: (entries: readonly HistoryEntry[]) => Item[],
  ): Promise<RangeResponse<Item>> {
    const { replica } = this.#store;
    const read = toHistoryRead(
      database,
      request,
      position,
      Math.max(1, this.#maxResponseBytes - state.sizeBytes),
    );
    this.#store.authorize("readHistory", read);
    const scan = new RangeRead(read);
    const kvs: Item[] = [];
    const step = () => {
      const page = scan.next(this.#store.machine.histories.get(database));
      const isLarge = !scan.done || state.sizeBytes + scan.returnedBytes > SMALL_RESPONSE_BYTES;
      if (isLarge && state.permit?.tryAcquire() === false) return undefined;
      if (page.entries.length > 0) kvs.push(...encode(page.entries));
      return page;
    };
    let page = await replica.read(state, step);
    while (page !== undefined && !scan.done) page = await replica.runSlice("large", step);
    if (page === undefined) {
      // Thousands of reads may be waiting, so they must hold nothing. The barrier need not be repeated.
      await state.permit?.acquire();
      state.stale = true;
      return this.#scan(request, position, state, encode);
    }
    const { status, revision, count, hasMore } = page;
    state.sizeBytes += scan.returnedBytes;
    if (status === "ok") return { revision, kvs, more: hasMore, count };
    // Kubernetes asks for 10,000 objects per page, whatever their size, and cannot be configured to ask for fewer.
    const mayEndEarly = position === 0 && read.limit > 0 && (request.sortTarget ?? "key") === "key" &&
      kvs.length > 0;
    if (status !== "responseTooLarge" || !mayEndEarly) throw historyError(status);
    const all = await this.range({ ...request, revision: read.revision || revision, countOnly: true }, state);
    return { revision, kvs, more: true, count: all.count };
  }

  /** An id of 0 picks an unused one. */
  async grantLease(id: bigint, ttlSeconds: number, options?: CallOptions): Promise<LeaseResponse> {
    if (ttlSeconds > MAX_TTL_SECONDS) throw historyError("ttlTooLarge", ttlSeconds);
    const ttlMs = Math.max(ttlSeconds, MIN_TTL_SECONDS) * 1_000;
    const randomBits = () => BigInt(Math.floor(this.#store.platform.random() * 2 ** 31));
    for (let alias = id || (randomBits() << 31n) + randomBits() + 1n;; alias++) {
      try {
        return await this.#changeLease("grant", alias, ttlMs, options);
      } catch (error) {
        if (id !== 0n || !isRejection(error, "leaseExists")) throw error;
      }
    }
  }

  /** Deletes the lease's keys in one revision. */
  revokeLease(id: bigint, options?: CallOptions): Promise<{ revision: number }> {
    return this.#changeLease("revoke", id, 0, options);
  }

  /** The TTL is 0 if the lease does not exist. */
  async keepAlive(id: bigint, options?: CallOptions): Promise<LeaseResponse> {
    try {
      return await this.#changeLease("renew", id, 0, options);
    } catch (error) {
      if (!isRejection(error, "noSuchLease")) throw error;
      return { revision: await this.readRevision(options), id, ttlSeconds: 0 };
    }
  }

  /**
   * The TTL is -1 if the lease does not exist.
   *
   * @param keys whether to list the attached keys. A scoped identity must pass ranges that it may read instead of true.
   */
  async timeToLive(
    id: bigint,
    keys: boolean | readonly KeyRange[],
    options?: CallOptions,
  ): Promise<TimeToLiveResponse> {
    const ranges = keys === true ? [{ from: EMPTY, before: EMPTY }] : keys || [];
    const reports: AliasReport[] = [];
    // The id of a key without a lease would select all leases.
    const revision = id === 0n
      ? await this.readRevision(options)
      : await this.#visitLeases(id, ranges, options, (report) => reports.push(report));
    const [lease] = reports;
    if (lease?.alias !== id) return { revision, id, ttlSeconds: -1, grantedTtlSeconds: 0, keys: [] };
    return {
      revision,
      id,
      ttlSeconds: Math.ceil(lease.remainingMs / 1_000) - 1, // some time has passed since the last log entry
      grantedTtlSeconds: Math.floor(lease.ttlMs / 1_000),
      keys: reports.flatMap((report) => report.keys),
    };
  }

  /** Sorted by expiry. Needs access to the whole database. */
  async leases(options?: CallOptions): Promise<{ revision: number; ids: bigint[] }> {
    // A heap can sort in slices.
    const heap = new Heap<{ alias: bigint; remainingMs: number; order: number; heapIndex: number }>(
      (a, b) => a.remainingMs - b.remainingMs || a.order - b.order,
    );
    const revision = await this.#visitLeases(0n, [], options, ({ alias, remainingMs }) => {
      heap.add({ alias, remainingMs, order: heap.size, heapIndex: 0 });
    });
    const ids: bigint[] = [];
    const takeSome = () => {
      for (let count = 0; count < LEASES_PER_SLICE && heap.first !== undefined; count++) {
        ids.push(heap.first.alias);
        heap.remove(heap.first);
      }
    };
    while (heap.size > 0) await this.#store.replica.runSlice("large", takeSome);
    return { revision, ids };
  }

  /** Decodes a page at a time. Resolves to the revision. */
  async #visitLeases(
    alias: bigint,
    ranges: readonly KeyRange[],
    options: CallOptions | undefined,
    visit: (report: AliasReport) => void,
  ): Promise<number> {
    let revision: number | undefined;
    for await (
      const { results } of this.#store.queryStream("aliasedLeases", { database, alias, ranges }, options)
    ) {
      for (const result of results) {
        if (revision === undefined) revision = decodeResult(HISTORY_REPORT, result).revision;
        else visit(decodeResult(ALIAS_REPORT, result));
      }
    }
    if (revision === undefined) throw historyError("noHistory");
    return revision;
  }

  async #changeLease(
    action: AliasedLease["action"],
    alias: bigint,
    ttlMs: number,
    options?: CallOptions,
  ): Promise<LeaseResponse> {
    const command = { database, action, alias, ttlMs };
    // Queued behind bulk writes, a renewal might not be sent before the lease expires.
    const { result } = await this.#store.submit("aliasedLease", command, {
      timeoutMs: options?.timeoutMs,
      urgent: action === "renew",
    });
    const { revision, outcomes: [grantedMs = 0] } = decodeHistoryResult(result);
    return { revision, id: alias, ttlSeconds: Math.floor(grantedMs / 1_000) };
  }
}

export function copyEntries(entries: readonly HistoryEntry[]): HistoryEntry[] {
  return entries.map((entry) => ({ ...entry, key: entry.key.slice(), value: entry.value.slice() }));
}
