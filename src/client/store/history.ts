/**
 * Manages a database's history. The past is read with the ordinary calls.
 *
 * @module
 */
import { DEFAULT_RETENTION, ETCD_DATABASE, LOCK_DATABASE, QUEUE_DATABASE } from "../../../packraft/mod.ts";
import {
  asPartlyDone,
  CALL_OPTIONS,
  type CallOptions,
  checkInteger,
  futureError,
  HistoryClient,
  historyError,
  isRejection,
  type Key,
  keyBytes,
  type OptionSchema,
  pickCallOptions,
  RequestError,
  validateOptions,
} from "../../calls/mod.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { toWatchEvent, type WatchEvent } from "./watch.ts";
import { nameError, runAs } from "../operation_names.ts";

/**
 * How many changes of a key `history.changes()` fetches per request. Even a page of the largest values stays
 * within the size limit of a response.
 */
const PAGE_SIZE = 256;
const ENABLE_OPTIONS: OptionSchema<HistoryRetention & CallOptions> = {
  maxAgeMs: "any",
  maxRevisions: "any",
  maxQuotaPercent: "any",
  ...CALL_OPTIONS,
};

/** History is compacted automatically when it exceeds any of these limits. 0 turns a limit off. */
export interface HistoryRetention {
  /** How long old values are kept. Initially 24 hours. */
  readonly maxAgeMs: number;
  /** How many past revisions are kept. Initially off. */
  readonly maxRevisions: number;
  /**
   * The percentage of the storage quota that old values may use. Old values from the last ten minutes may use
   * more, and all old values give way to writes that need the space. Initially 25.
   */
  readonly maxQuotaPercent: number;
}

/** The state of a database's history. */
export interface HistoryStatus {
  /** The current revision. */
  readonly revision: number;
  /** The oldest readable revision, or 0 if nothing has been compacted. */
  readonly compactedRevision: number;
  /** The size of the history, measured like the storage quota. */
  readonly usedBytes: number;
  /** The limits for automatic compaction. */
  readonly retention: HistoryRetention;
}

/**
 * The history of a database, as `client.history`. Its states are numbered by **revision**, an integer that
 * grows by one with each transaction that changes this database. To read them, pass `at` to `get()` or
 * `list()`, or `after` to `watch()`.
 *
 * @example Undo a write
 * ```ts ignore
 * await client.put("color", "green");
 * const { revision } = await client.history.enable();
 * await client.put("color", "red");
 * const old = await client.get("color", { at: { revision } });
 * if (old) await client.put("color", old);
 * console.log((await client.get("color"))?.text); // green
 * ```
 */
export class DatabaseHistory {
  readonly #calls: RpcCalls;
  readonly #client: HistoryClient;
  readonly #database: string;

  /** @ignore Use `client.history`. */
  constructor(calls: RpcCalls, database: string) {
    this.#calls = calls;
    this.#client = new HistoryClient(calls, database);
    this.#database = database;
  }

  /**
   * Starts keeping history, or changes its retention. Omitted limits keep their values.
   *
   * @example
   * ```ts ignore
   * const { retention } = await client.history.enable({ maxRevisions: 1_000 });
   * console.log(retention.maxRevisions, retention.maxQuotaPercent); // 1000 25
   * ```
   */
  enable(options: Partial<HistoryRetention> & CallOptions = {}): Promise<HistoryStatus> {
    return runAs("history.enable", async () => {
      validateOptions(options, ENABLE_OPTIONS);
      if ([LOCK_DATABASE, QUEUE_DATABASE].includes(this.#database)) {
        throw new RequestError(`the internal database ${this.#database} cannot keep history`);
      }
      const call = this.#calls.shareTimeout(options);
      const retention = { ...(await this.#client.status(call))?.retention ?? DEFAULT_RETENTION };
      for (const name of ["maxAgeMs", "maxRevisions", "maxQuotaPercent"] as const) {
        retention[name] = options[name] ?? retention[name];
        checkInteger(name, retention[name], 0, name === "maxQuotaPercent" ? 100 : undefined);
      }
      await this.#client.configure(retention, call);
      return await this.#requireStatus(call).catch((error) => {
        throw asPartlyDone(error, "enabling history");
      });
    });
  }

  /**
   * Discards the history and stops keeping it. The current keys stay.
   *
   * @example
   * ```ts ignore
   * await client.history.disable();
   * console.log(await client.history.status()); // undefined
   * ```
   */
  disable(options?: CallOptions): Promise<void> {
    return runAs("history.disable", async () => {
      validateOptions(options, CALL_OPTIONS);
      if (this.#database === ETCD_DATABASE) {
        throw new RequestError(
          `database ${ETCD_DATABASE} always keeps history; only its retention can change`,
        );
      }
      await this.#client.configure(false, options);
    });
  }

  /**
   * Returns undefined if the database keeps no history.
   *
   * @example
   * ```ts ignore
   * const { revision } = await client.history.enable();
   * await client.put("color", "green");
   * console.log((await client.history.status())?.revision === revision + 1); // true
   * ```
   */
  status(options?: CallOptions): Promise<HistoryStatus | undefined> {
    return runAs("history.status", async () => {
      validateOptions(options, CALL_OPTIONS);
      return await this.#client.status(options);
    });
  }

  /**
   * Discards the revisions before `revision`, if any are left. Their space is freed in the background.
   *
   * @example
   * ```ts ignore
   * const { revision } = await client.history.enable();
   * await client.history.compact(revision);
   * ```
   */
  compact(revision: number, options?: CallOptions): Promise<void> {
    return runAs("history.compact", async () => {
      validateOptions(options, CALL_OPTIONS);
      checkInteger("revision", revision, 1);
      await this.#client.compact(revision, options).catch(async (error) => {
        if (isRejection(error, "futureRevision")) {
          throw futureError("revision", revision, (await this.#requireStatus(options)).revision);
        }
        if (!isRejection(error, "compacted")) throw error;
      });
    });
  }

  /**
   * Lists the retained writes and deletions of a key, newest first. `time` is by the leader's clock, and
   * undefined for a write from before the retained history. `leased` tells whether the key had a lease. An
   * expiry counts as "deleted".
   *
   * @example
   * ```ts ignore
   * await client.history.enable();
   * await client.put("owner", "ada");
   * await client.delete("owner");
   * for await (const change of client.history.changes("owner", { limit: 1 })) {
   *   console.log(change.kind); // deleted
   * }
   * ```
   */
  async *changes<T = unknown>(
    key: Key,
    options: CallOptions & { readonly limit?: number | undefined } = {},
  ): AsyncGenerator<WatchEvent<T> & { readonly time: Date | undefined; readonly leased: boolean }, void> {
    try {
      validateOptions(options, { limit: "any", ...CALL_OPTIONS });
      const call = pickCallOptions(options);
      const { timeSlice } = this.#calls;
      let revision: number | undefined;
      for (const limit of splitIntoPages(options.limit)) {
        const page = await this.#client.keyHistory(
          { key: keyBytes(this.#database, key), revision, limit },
          call,
        );
        for (const [i, entry] of page.kvs.entries()) {
          options.signal?.throwIfAborted();
          revision = entry.modRevision - 1;
          const change = toWatchEvent<T>(
            { ...entry, kind: entry.writeCount > 0 ? "set" : "deleted" },
            this.#database,
          );
          yield Object.assign(change, { time: page.times[i], leased: entry.leased });
          if (timeSlice.isOver) await timeSlice.pause();
        }
        if (!page.more) return;
      }
    } catch (error) {
      throw nameError("history.changes", error);
    }
  }

  async #requireStatus(options?: CallOptions): Promise<HistoryStatus> {
    const status = await this.#client.status(options);
    if (status === undefined) throw historyError("noHistory");
    return status;
  }
}

function* splitIntoPages(limit = Number.MAX_SAFE_INTEGER): Generator<number> {
  checkInteger("limit", limit, 1);
  for (let left = limit; left > 0; left -= PAGE_SIZE) yield Math.min(left, PAGE_SIZE);
}
