/**
 * etcd's KV and Lease services. A request that etcd would reject throws a `RejectedError` with a
 * `HistoryReason`.
 *
 * @module
 */
import {
  ALIAS_REPORT,
  type AliasedLease,
  type AliasReport,
  ETCD_DATABASE,
  HISTORY_REPORT,
  type KeyRange,
  MAX_WATCHED,
} from "../../../packraft/mod.ts";
import { listCoveredRanges } from "../../auth/mod.ts";
import {
  ClientError,
  decodeHistoryResult,
  decodeResult,
  EMPTY,
  HistoryClient,
  historyError,
  isRejection,
  MAX_TTL_SECONDS,
  NoLeaderError,
  OutcomeUnknownError,
  pickCallOptions,
  type RangeRequest,
  type RangeResponse,
  type ReadOptions,
  retryIfCompacted,
} from "../../calls/mod.ts";
import { Heap, type RevisionView } from "../../kv/mod.ts";
import { cannotServeError, REQUEST_TIMEOUT_MS } from "../replica_reader.ts";
import type { StoreService, WriteOptions } from "../store_service.ts";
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
import { type EntryEncoder, type EtcdOptions, ResponseReader } from "./response_reader.ts";
import { FlatTransaction, ResponseBuilder } from "./transaction.ts";

const database = ETCD_DATABASE;
/** Shorter lease TTLs are raised to this, which is etcd's minimum with its default election timeout. */
const MIN_TTL_SECONDS = 2;
const LEASES_PER_SLICE = 1_024;

export class EtcdService<Kv> {
  /**
   * A client for the history requests that drafty's client library has too, such as reading the current
   * revision.
   */
  readonly history: HistoryClient;
  readonly #store: StoreService;
  readonly #encode: EntryEncoder<Kv>;

  constructor(store: StoreService, encode: EntryEncoder<Kv>) {
    this.history = new HistoryClient(store, database);
    this.#store = store;
    this.#encode = encode;
  }

  /**
   * The current revision on this node. Reading it never waits, so that a node that lags or rejoins can still
   * report its status.
   */
  get localRevision(): number {
    this.#store.authorize("historyStatus", { database });
    return this.#store.machine.etcdRevision;
  }

  async readRevision(options?: ReadOptions): Promise<number> {
    return (await this.history.status(options))?.revision ?? 0;
  }

  range(request: RangeRequest, options: EtcdOptions<Kv> = {}): Promise<RangeResponse<Kv>> {
    const read = () => new ResponseReader(this.#store, this.#encode, options).read("range", request, 0);
    return request.revision ? read() : retryIfCompacted(read);
  }

  async put(put: PutRequest, options?: EtcdOptions<Kv>): Promise<PutResponse<Kv>> {
    try {
      return (await this.txn({ success: [{ put }] }, options)).responses[0]!.put!;
    } catch (error) {
      if (!put.lease || !isRejection(error, "keyNotFound")) throw error;
      // If both the key and the lease are missing, report the lease: for a plain put, etcd checks the lease
      // first.
      throw (await this.timeToLive(put.lease, false, options)).ttlSeconds < 0
        ? historyError("noSuchLease")
        : error;
    }
  }

  async deleteRange(
    deleteRange: DeleteRangeRequest,
    options?: EtcdOptions<Kv>,
  ): Promise<DeleteRangeResponse<Kv>> {
    return (await this.txn({ success: [{ deleteRange }] }, options)).responses[0]!.deleteRange!;
  }

  /**
   * Runs a transaction. If its writes were applied but the keys for its response cannot be read, it throws an
   * `OutcomeUnknownError` with the reason "responseLost".
   */
  async txn(request: TxnRequest, options: EtcdOptions<Kv> = {}): Promise<TxnResponse<Kv>> {
    const { comparisons, operations, hasWrites, needsQuorum } = new FlatTransaction(request);
    const transaction = { database, comparisons, operations, writable: this.#claimRanges(operations) };
    const { timeoutMs, presence } = options;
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
    const hasReads = operations.some(({ kind }) => kind === "read");
    // Reject before writing if this node cannot serve reads. The write would take effect, but the results of
    // its read operations could not be returned.
    if (hasReads && this.#store.reader.backend.cannotServe) throw cannotServeError();
    // Pin the history until the response has been read from it. In a nearly full store, this write or the
    // next could otherwise evict that history.
    const release = hasReads && this.#store.machine.retainHistory(database);
    using _retention = release ? { [Symbol.dispose]: release } : undefined;
    const { result } = await this.#store.submit("transaction", transaction, { timeoutMs, presence });
    const builder = new ResponseBuilder<Kv>(request, decodeHistoryResult(result));
    return builder.reads.length === 0
      ? builder.response
      : await this.#fill(builder, options).catch((error) => {
        if (!(error instanceof ClientError)) throw error;
        const lost = new OutcomeUnknownError(
          `the transaction was applied at revision ${builder.response.revision}, but reading its response failed: ${error.message}`,
          "responseLost",
        );
        lost.cause = error;
        throw lost;
      });
  }

  async #fill(
    { reads, response }: ResponseBuilder<Kv>,
    options: EtcdOptions<Kv>,
  ): Promise<TxnResponse<Kv>> {
    const reader = new ResponseReader(this.#store, this.#encode, options);
    for (const { kind, request, position, fill } of reads) fill(await reader.read(kind, request, position));
    return response;
  }

  /** An id of 0 picks an unused one. */
  async grantLease(id: bigint, ttlSeconds: number, options?: WriteOptions): Promise<LeaseResponse> {
    if (ttlSeconds > MAX_TTL_SECONDS) throw historyError("ttlTooLarge", ttlSeconds);
    const ttlMs = Math.max(ttlSeconds, MIN_TTL_SECONDS) * 1_000;
    const randomBits = () => BigInt(Math.floor(this.#store.reader.platform.random() * 2 ** 31));
    for (let alias = id || (randomBits() << 31n) + randomBits() + 1n;; alias++) {
      try {
        return await this.#changeLease("grant", alias, ttlMs, options);
      } catch (error) {
        if (id !== 0n || !isRejection(error, "leaseExists")) throw error;
      }
    }
  }

  /** Deletes the lease's keys in one revision. */
  revokeLease(id: bigint, options?: WriteOptions): Promise<{ revision: number }> {
    return this.#changeLease("revoke", id, 0, options);
  }

  /** Renews a lease. The response's TTL is 0 if the lease does not exist. */
  async keepAlive(id: bigint, options?: WriteOptions): Promise<LeaseResponse> {
    try {
      return await this.#changeLease("renew", id, 0, options);
    } catch (error) {
      if (!isRejection(error, "noSuchLease")) throw error;
      return { revision: await this.readRevision(options), id, ttlSeconds: 0 };
    }
  }

  /**
   * Reads a lease's remaining and granted TTL. The remaining TTL is -1 if the lease does not exist.
   *
   * @param keys whether to list the attached keys. A scoped identity must pass ranges that it may read
   * instead of true.
   */
  async timeToLive(
    id: bigint,
    keys: boolean | readonly KeyRange[],
    options?: ReadOptions,
  ): Promise<TimeToLiveResponse> {
    const ranges = keys === true ? [{ from: EMPTY, before: EMPTY }] : keys || [];
    const reports: AliasReport[] = [];
    // Skip the lookup for id 0. It means "no lease" in etcd, but `#visitLeases` would take it as "all
    // leases".
    const revision = id === 0n
      ? await this.readRevision(options)
      : await this.#visitLeases(id, ranges, options, (report) => reports.push(report));
    const [lease] = reports;
    if (lease?.alias !== id) return { revision, id, ttlSeconds: -1, grantedTtlSeconds: 0, keys: [] };
    return {
      revision,
      id,
      // Round down, even from a whole second (5,000 ms gives 4): `remainingMs` is as of the last log entry,
      // and some time has passed since.
      ttlSeconds: Math.ceil(lease.remainingMs / 1_000) - 1,
      grantedTtlSeconds: Math.floor(lease.ttlMs / 1_000),
      keys: reports.flatMap((report) => report.keys),
    };
  }

  /** Lists the ids of etcd's leases, sorted by expiry. The caller needs access to the whole database. */
  async leases(options?: ReadOptions): Promise<{ revision: number; ids: bigint[] }> {
    // Sort with a heap, because unlike `Array.sort` it can work in short steps that do not block the event
    // loop.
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
    while (heap.size > 0) await this.#store.reader.runSlice("bulk", takeSome);
    return { revision, ids };
  }

  /**
   * Exports the `etcd` database at its current revision. Each scheduler slice takes one chunk from `encode`
   * and passes it to `write`. The caller needs access to the whole database. Exports on a node take turns,
   * because each needs memory for every key.
   *
   * @param onLocal called if there is no quorum, so that the revision is only the latest that this node has
   */
  async exportState<Chunk>(
    encode: (view: RevisionView) => Iterator<Chunk>,
    signal: AbortSignal,
    write: (chunk: Chunk) => Promise<void>,
    onLocal?: (revision: number) => void,
  ): Promise<void> {
    const { reader } = this.#store;
    this.#store.authorize("aliasedLeases", { database, alias: 0n, ranges: [] });
    if (reader.backend.view.role === "rejoining") {
      // A rejoining node has no usable local state to export. Without a leader, fail here instead of waiting
      // for the read below to time out.
      await reader.whenLeaderKnown(REQUEST_TIMEOUT_MS);
      if (reader.backend.view.leader === 0) {
        throw new NoLeaderError("this node is rejoining and has no leader");
      }
    }
    signal.throwIfAborted();
    await new Promise<void>((resolve, reject) => {
      // Wait until no other export is running. Remove a cancelled call from the queue immediately. It no
      // longer counts against any memory limit, so cancelled calls could otherwise pile up without bound.
      const cancel = reader.exports.whenAvailable(() => resolve(reader.exports.adjust(1)));
      signal.addEventListener("abort", () => {
        cancel();
        reject(signal.reason);
      });
    });
    try {
      using view = await reader.read({ signal, orLocal: true }, (isLocal) => {
        if (isLocal) onLocal?.(this.#store.machine.etcdRevision);
        return this.#store.machine.viewEtcdState();
      });
      const chunks = encode(view);
      const step = () => {
        signal.throwIfAborted();
        this.#store.closed.throwIfAborted();
        if (!view.isReadable) throw historyError("compacted");
        return chunks.next();
      };
      for (let next; !(next = await reader.runSlice("bulk", step)).done;) await write(next.value);
    } finally {
      reader.exports.adjust(-1);
    }
  }

  /**
   * Up to `MAX_WATCHED` of the key ranges that the caller may write, for a command's `writable` field, which
   * authorizes the use of leases without an owner. To keep the log small, the list is empty if all the leases
   * in `uses` are known to have owners.
   */
  #claimRanges(uses: readonly { readonly lease: bigint }[]): KeyRange[] {
    const isNeeded = uses.some(({ lease }) => lease !== 0n && !this.#store.machine.hasLeaseOwner(lease));
    return isNeeded ? listCoveredRanges(this.#store.identity, database).slice(0, MAX_WATCHED) : [];
  }

  /**
   * Queries the lease whose etcd id is `alias`, with its keys in `ranges`, or all of etcd's leases if `alias`
   * is 0. Calls `visit` for each `AliasReport`, decoding a page at a time; a lease with many keys spans
   * several reports. Resolves to the database's revision.
   */
  async #visitLeases(
    alias: bigint,
    ranges: readonly KeyRange[],
    options: ReadOptions | undefined,
    visit: (report: AliasReport) => void,
  ): Promise<number> {
    let revision: number | undefined;
    for await (
      const { results } of this.#store.queryStream(
        "aliasedLeases",
        { database, alias, ranges },
        { ...pickCallOptions(options), stale: options?.stale },
      )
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
    options?: WriteOptions,
  ): Promise<LeaseResponse> {
    const command = {
      database,
      action,
      alias,
      ttlMs,
      writable: this.#claimRanges(action === "grant" ? [] : [{ lease: alias }]),
    };
    // Renewals are urgent. Queued behind bulk writes, a renewal might not be sent before the lease expires.
    const { result } = await this.#store.submit("aliasedLease", command, {
      timeoutMs: options?.timeoutMs,
      presence: options?.presence,
      urgent: action === "renew",
    });
    const { revision, outcomes: [grantedMs = 0] } = decodeHistoryResult(result);
    return { revision, id: alias, ttlSeconds: Math.floor(grantedMs / 1_000) };
  }
}
