/**
 * The operations of a database with history, with etcd's semantics.
 *
 * @module
 */
import {
  ALIAS_REPORT,
  type AliasedLease,
  ATOMIC_RESULT,
  type Codec,
  compareBytes,
  DEFAULT_RETENTION,
  ETCD_DATABASE,
  HISTORY_REPORT,
  HISTORY_RESULT,
  type HistoryReport,
  type HistoryResult,
  type KeyRange,
  MAX_QUERY_BYTES,
  type Retention,
} from "../../../packraft/mod.ts";
import { ClientError, OutcomeUnknownError } from "../errors.ts";
import type { CallOptions, ReadOptions } from "../options.ts";
import { decodeResult, type StoreCalls } from "../store/calls.ts";
import { historyError, isRejection, MAX_TTL_SECONDS } from "./errors.ts";
import { decodePages, isTooLarge, sortRange, toHistoryRead } from "./range.ts";
import {
  checkKey,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  EMPTY,
  type LeaseResponse,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type TimeToLiveResponse,
  toKeyRange,
  toUnsigned,
  type TxnRequest,
  type TxnResponse,
  type WatchRequest,
} from "./requests.ts";
import { FlatTransaction, type PendingRead, ResponseBuilder } from "./transaction.ts";
import { RevisionWatch, WatchConnections } from "./watch.ts";

/** etcd's minimum with its default election timeout. */
const MIN_TTL_SECONDS = 2;
const DEFAULT_MAX_RESPONSE_BYTES = 512 * 1024 * 1024;
/** A read of the current state starts again if compaction overtakes it. */
const MAX_READ_ATTEMPTS = 3;

const SMALL_READ_BYTES = 64 * 1024;

/** Awaited before a call reads more than 64 KiB, so that a server can limit its memory use. */
type LargeReadHook = () => Promise<void>;

const RESULT: Pick<Codec<HistoryResult>, "read"> = {
  read(reader) {
    const { status, rejection } = ATOMIC_RESULT.read(reader);
    if (status !== "done") throw historyError(rejection);
    return HISTORY_RESULT.read(reader);
  },
};

/**
 * Writes apply exactly once across failovers, and reads are linearizable unless `serializable` is set. A request that
 * etcd would reject throws a `RejectedError` with a `HistoryReason`; other failures are the usual `ClientError`s.
 *
 * @internal
 */
export class HistoryClient {
  readonly #calls: StoreCalls;
  readonly #database: string;
  readonly #maxResponseBytes: number;
  readonly #watches: WatchConnections;

  /** @param maxResponseBytes limits a range, or all the ranges of a transaction together */
  constructor(
    calls: StoreCalls,
    database: string = ETCD_DATABASE,
    maxResponseBytes: number = DEFAULT_MAX_RESPONSE_BYTES,
  ) {
    this.#calls = calls;
    this.#database = database;
    this.#maxResponseBytes = maxResponseBytes;
    this.#watches = new WatchConnections(calls);
  }

  /** Undefined if the database has no history. */
  async status(options?: ReadOptions): Promise<HistoryReport | undefined> {
    const { results: [report] } = await this.#calls.query(
      "historyStatus",
      { database: this.#database },
      options,
    );
    return report && decodeResult(HISTORY_REPORT, report);
  }

  /** Enables history or changes its retention. `false` disables and discards it, and keeps the current keys. */
  async configure(retention: Retention | false, options?: CallOptions): Promise<void> {
    const setting = {
      database: this.#database,
      enabled: retention !== false,
      retention: retention || DEFAULT_RETENTION,
    };
    const { result } = await this.#calls.command("setHistory", setting, options);
    if (result.status !== "done") throw historyError(result.rejection);
  }

  /** A range in key order that has a limit ends early, with `more` set, if its response would be too large. */
  async range(
    request: RangeRequest,
    options?: CallOptions,
    beforeLargeRead?: LargeReadHook,
  ): Promise<RangeResponse> {
    const readOptions = request.serializable ? { ...options, stale: true } : options;
    const read = toHistoryRead(this.#database, request, 0, this.#getFirstLimit(beforeLargeRead));
    const mayEndEarly = !beforeLargeRead && read.limit > 0 && (request.sortTarget ?? "key") === "key";
    for (let attempt = 1;; attempt++) {
      try {
        const { results } = await this.#calls.query("readHistory", read, readOptions);
        if (mayEndEarly && isTooLarge(results)) return await this.#endEarly(request, results, options);
        return sortRange(request, await decodePages(results, this.#calls.platform));
      } catch (error) {
        if (beforeLargeRead && isRejection(error, "responseTooLarge")) {
          await beforeLargeRead();
          return await this.range(request, options);
        }
        if (read.revision > 0 || attempt === MAX_READ_ATTEMPTS || !isRejection(error, "compacted")) {
          throw error;
        }
      }
    }
  }

  /** Kubernetes asks for 10,000 objects per page, whatever their size, and cannot be configured to ask for fewer. */
  async #endEarly(
    request: RangeRequest,
    pages: readonly Uint8Array[],
    options?: CallOptions,
  ): Promise<RangeResponse> {
    const start = pages.length > 1 ? await decodePages(pages.slice(0, -1), this.#calls.platform) : undefined;
    if (!start?.kvs.length) throw historyError("responseTooLarge");
    const revision = toUnsigned(request.revision) || start.revision;
    const { count } = await this.range({ ...request, revision, countOnly: true }, options);
    return { ...start, count, more: true };
  }

  #getFirstLimit(beforeLargeRead: LargeReadHook | undefined): number {
    return beforeLargeRead ? SMALL_READ_BYTES : this.#maxResponseBytes;
  }

  /** The retained states of a key, newest first. A deletion has a `writeCount` of 0. */
  async keyHistory(
    { key, revision, limit }: Pick<RangeRequest, "key" | "revision" | "limit">,
    options?: ReadOptions,
  ): Promise<RangeResponse> {
    const query = {
      database: this.#database,
      key: checkKey(key),
      upToRevision: toUnsigned(revision),
      limit: toUnsigned(limit),
    };
    return decodePages((await this.#calls.query("keyHistory", query, options)).results, this.#calls.platform);
  }

  async put(put: PutRequest, options?: CallOptions, beforeLargeRead?: LargeReadHook): Promise<PutResponse> {
    try {
      return (await this.txn({ success: [{ put }] }, options, beforeLargeRead)).responses[0]
        ?.put as PutResponse;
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
    options?: CallOptions,
    beforeLargeRead?: LargeReadHook,
  ): Promise<DeleteRangeResponse> {
    return (await this.txn({ success: [{ deleteRange }] }, options, beforeLargeRead)).responses[0]
      ?.deleteRange as DeleteRangeResponse;
  }

  /**
   * Takes one round trip, and a second if the response contains keys. If that fails after a write, it throws an
   * `OutcomeUnknownError` with the reason "responseLost".
   */
  async txn(
    request: TxnRequest,
    options?: CallOptions,
    beforeLargeRead?: LargeReadHook,
  ): Promise<TxnResponse> {
    const flat = new FlatTransaction(request);
    if (!flat.hasWrites && flat.sizeBytes <= MAX_QUERY_BYTES) {
      return await this.#queryTxn(request, flat, options, beforeLargeRead);
    }
    const { comparisons, operations } = flat;
    const { result } = await this.#calls.submit("transaction", {
      database: this.#database,
      comparisons,
      operations,
    }, options);
    const { response, reads } = new ResponseBuilder(request, decodeResult(RESULT, result));
    try {
      if (reads.length > 0) await this.#fill(reads, options, beforeLargeRead);
      return response;
    } catch (error) {
      if (!(error instanceof ClientError) || !flat.hasWrites) throw error;
      throw new OutcomeUnknownError(
        `the transaction was applied at revision ${response.revision}, but reading its response failed: ${error.message}`,
        "responseLost",
      );
    }
  }

  async #queryTxn(
    request: TxnRequest,
    { comparisons, operations, needsQuorum }: FlatTransaction,
    options?: CallOptions,
    beforeLargeRead?: LargeReadHook,
  ): Promise<TxnResponse> {
    const readOptions = { ...options, stale: !needsQuorum && operations.length > 0 };
    for (let attempt = 1;; attempt++) {
      const { results } = await this.#calls.query("transaction", {
        database: this.#database,
        comparisons,
        operations,
      }, readOptions);
      const { response, reads } = new ResponseBuilder(request, decodeResult(RESULT, results[0] ?? EMPTY));
      try {
        await this.#fill(reads, readOptions, beforeLargeRead);
        return response;
      } catch (error) {
        if (attempt === MAX_READ_ATTEMPTS || !isRejection(error, "compacted", "futureRevision")) throw error;
      }
    }
  }

  /** The reads run concurrently, with equal parts of the size limit. Those that need more then take what is left. */
  async #fill(
    reads: readonly PendingRead[],
    options?: ReadOptions,
    beforeLargeRead?: LargeReadHook,
  ): Promise<void> {
    let leftBytes = this.#maxResponseBytes;
    const run = async ({ request, position, fill }: PendingRead, maxBytes: number) => {
      const read = toHistoryRead(this.#database, request, position, Math.max(1, Math.floor(maxBytes)));
      const { results } = await this.#calls.query("readHistory", read, options);
      fill(sortRange(request, await decodePages(results, this.#calls.platform)));
      for (const { length } of results) leftBytes -= length;
    };
    const large: PendingRead[] = [];
    await Promise.all(
      reads.map((read) =>
        run(read, this.#getFirstLimit(beforeLargeRead) / reads.length).catch((error) => {
          const hadFullLimit = reads.length === 1 && !beforeLargeRead;
          if (hadFullLimit || !isRejection(error, "responseTooLarge")) throw error;
          large.push(read);
        })
      ),
    );
    if (large.length > 0) await beforeLargeRead?.();
    for (const read of large) await run(read, leftBytes);
  }

  /** Makes the revisions before `revision` unreadable. Resolves to the current revision. */
  async compact(revision: number, options?: CallOptions): Promise<{ revision: number }> {
    if (revision < 0) throw historyError("compacted");
    const { result } = await this.#calls.submit("compact", {
      database: this.#database,
      revision: toUnsigned(revision),
    }, options);
    return { revision: decodeResult(RESULT, result).revision };
  }

  /** Resolves once the range is authorized and the start revision is fixed. `options.signal` also ends the watch. */
  async watch(request: WatchRequest, options?: CallOptions): Promise<RevisionWatch> {
    const span = {
      key: request.key.length > 0 ? request.key : Uint8Array.of(0),
      rangeEnd: request.rangeEnd ?? EMPTY,
    };
    const { from, before } = toKeyRange(span);
    if (compareBytes(from, before) === 0) throw historyError("emptyRange");
    const { revision } = await this.range({ ...span, countOnly: true }, options);
    return new RevisionWatch(
      this.#watches,
      this.#database,
      { ...request, ...span },
      revision,
      options?.signal,
    );
  }

  /** An id of 0 picks an unused one. */
  async grantLease(id: bigint, ttlSeconds: number, options?: CallOptions): Promise<LeaseResponse> {
    if (ttlSeconds > MAX_TTL_SECONDS) throw historyError("ttlTooLarge", ttlSeconds);
    const ttlMs = Math.max(ttlSeconds, MIN_TTL_SECONDS) * 1_000;
    const randomBits = () => BigInt(Math.floor(this.#calls.platform.random() * 2 ** 31));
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
      return { revision: (await this.status(options))?.revision ?? 0, id, ttlSeconds: 0 };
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
    // The id of a key without a lease would select all leases.
    const { revision, reports } = id === 0n
      ? { revision: (await this.status(options))?.revision ?? 0, reports: [] }
      : await this.#queryLeases(id, ranges, options);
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
    const { revision, reports } = await this.#queryLeases(0n, [], options);
    return { revision, ids: reports.sort((a, b) => a.remainingMs - b.remainingMs).map(({ alias }) => alias) };
  }

  async #queryLeases(alias: bigint, ranges: readonly KeyRange[], options?: CallOptions) {
    const { results: [header, ...leases] } = await this.#calls.query("aliasedLeases", {
      database: this.#database,
      alias,
      ranges,
    }, options);
    if (header === undefined) throw historyError("noHistory");
    const { revision } = decodeResult(HISTORY_REPORT, header);
    return { revision, reports: leases.map((lease) => decodeResult(ALIAS_REPORT, lease)) };
  }

  async #changeLease(
    action: AliasedLease["action"],
    alias: bigint,
    ttlMs: number,
    options?: CallOptions,
  ): Promise<LeaseResponse> {
    const command = { database: this.#database, action, alias, ttlMs };
    // Queued behind bulk writes, a renewal might not be sent before the lease expires.
    const { result } = await this.#calls.submit("aliasedLease", command, {
      ...options,
      urgent: action === "renew",
    });
    const { revision, outcomes: [grantedMs = 0] } = decodeResult(RESULT, result);
    return { revision, id: alias, ttlSeconds: Math.floor(grantedMs / 1_000) };
  }
}
