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
  HISTORY_REPORT,
  HISTORY_RESULT,
  type HistoryReport,
  type HistoryResult,
  type Retention,
} from "../../../packraft/mod.ts";
import type { CallOptions, ReadOptions } from "../validation.ts";
import { decodeResult, type StoreCalls } from "../store_calls.ts";
import { historyError } from "./errors.ts";
import { checkKey, type RangeRequest, type RangeResponse, toUnsigned } from "./requests.ts";
import { decodePastPages, type PastPage } from "./reads.ts";

const RESULT: Pick<Codec<HistoryResult>, "read"> = {
  read(reader) {
    const { status, rejection } = ATOMIC_RESULT.read(reader);
    if (status !== "done") throw historyError(rejection);
    return HISTORY_RESULT.read(reader);
  },
};

/**
 * Sends the commands and queries that configure, inspect and compact one database's history. A request that
 * the store rejects throws a `RejectedError` with a `HistoryReason`, except that reading a compacted revision
 * throws a `CompactedError`.
 */
export class HistoryClient {
  readonly #calls: StoreCalls;
  readonly #database: string;

  constructor(calls: StoreCalls, database: string = ETCD_DATABASE) {
    this.#calls = calls;
    this.#database = database;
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

  /**
   * Enables history or changes its retention. `false` disables and discards it, and keeps the current keys.
   */
  async configure(retention: Retention | false, options?: CallOptions): Promise<void> {
    const setting = {
      database: this.#database,
      enabled: retention !== false,
      retention: retention || DEFAULT_RETENTION,
    };
    const { result } = await this.#calls.command("setHistory", setting, options);
    if (result.status !== "done") throw historyError(result.rejection);
  }

  /** The retained states of a key, newest first. A deletion has a `writeCount` of 0. */
  async keyHistory(
    { key, revision, limit }: Pick<RangeRequest, "key" | "revision" | "limit">,
    options?: ReadOptions,
  ): Promise<Pick<RangeResponse, "kvs" | "more"> & Pick<PastPage, "times">> {
    const query = {
      database: this.#database,
      key: checkKey(key),
      upToRevision: toUnsigned(revision),
      limit: toUnsigned(limit),
    };
    const { entries, hasMore, times } = decodePastPages(
      await this.#calls.query("keyHistory", query, options),
      {
        revision,
      },
    );
    return { kvs: entries, more: hasMore, times };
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
}

/** @throws RejectedError if the store rejected the command */
export function decodeHistoryResult(result: Uint8Array): HistoryResult {
  return decodeResult(RESULT, result);
}
