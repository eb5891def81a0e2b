/**
 * The requests behind `client.history`.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  type Codec,
  DEFAULT_RETENTION,
  ETCD_DATABASE,
  HISTORY_PAGE,
  HISTORY_REPORT,
  HISTORY_RESULT,
  type HistoryReport,
  type HistoryResult,
  type Retention,
} from "../../../packraft/mod.ts";
import type { CallOptions, ReadOptions } from "../options.ts";
import { decodeResult, type StoreCalls } from "../store/calls.ts";
import { Reconnector } from "../store/watch.ts";
import { historyError, retryIfCompacted } from "./errors.ts";
import {
  checkKey,
  EMPTY,
  type RangeRequest,
  type RangeResponse,
  toHistoryRead,
  toUnsigned,
  toWatchedRange,
  type WatchRequest,
} from "./requests.ts";
import { RevisionWatch } from "./watch.ts";

const RESULT: Pick<Codec<HistoryResult>, "read"> = {
  read(reader) {
    const { status, rejection } = ATOMIC_RESULT.read(reader);
    if (status !== "done") throw historyError(rejection);
    return HISTORY_RESULT.read(reader);
  },
};

/**
 * A request that the store rejects throws a `RejectedError` with a `HistoryReason`.
 *
 * @internal
 */
export class HistoryClient {
  readonly #calls: StoreCalls;
  readonly #database: string;
  readonly #reconnector: Reconnector;

  constructor(calls: StoreCalls, database: string = ETCD_DATABASE) {
    this.#calls = calls;
    this.#database = database;
    this.#reconnector = new Reconnector(calls.platform);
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

  range(
    request: Omit<RangeRequest, "sortTarget" | "serializable">,
    options?: CallOptions,
  ): Promise<RangeResponse> {
    return retryIfCompacted(async () => {
      const read = toHistoryRead(this.#database, request, 0, 0);
      return decodePages((await this.#calls.query("readHistory", read, options)).results);
    });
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
    return decodePages((await this.#calls.query("keyHistory", query, options)).results);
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
    const { revision } = await this.range(
      { ...request, key: toWatchedRange(request).from, countOnly: true },
      options,
    );
    return new RevisionWatch(
      this.#calls,
      this.#reconnector,
      this.#database,
      request,
      revision,
      options?.signal,
    );
  }
}

function decodePages(results: readonly Uint8Array[]): RangeResponse {
  const pages = results.map((page) => decodeResult(HISTORY_PAGE, page));
  const { status, revision, count, hasMore } = pages.at(-1) ?? decodeResult(HISTORY_PAGE, EMPTY);
  if (status !== "ok") throw historyError(status);
  return { revision, kvs: pages.flatMap(({ entries }) => entries), more: hasMore, count };
}

/** @throws RejectedError if the store rejected the command */
export function decodeHistoryResult(result: Uint8Array): HistoryResult {
  return decodeResult(RESULT, result);
}
