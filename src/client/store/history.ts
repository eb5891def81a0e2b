/**
 * The public API of databases with history. It is the only part of the client that takes or returns revisions.
 *
 * @module
 */
import {
  compareBytes,
  DEFAULT_RETENTION,
  ETCD_DATABASE,
  type HistoryEntry,
  type KeyRange,
  LOCK_DATABASE,
  QUEUE_DATABASE,
} from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { CompactedError, RejectedError, RequestError } from "../errors.ts";
import { HistoryClient } from "../history/client.ts";
import { historyError, isRejection } from "../history/errors.ts";
import type { KeySpan } from "../history/requests.ts";
import { interruptible } from "../interruptible.ts";
import { CALL_OPTIONS, type CallOptions, checkInteger, pickCallOptions } from "../options.ts";
import { type OptionSchema, validateOptions } from "../validation.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import { type Key, keyBytes, nextKey, type Selector, SELECTOR_OPTIONS, selectorBounds } from "./keys.ts";

/** Even a page of the largest values stays within the size limit of a response. */
const PAGE_SIZE = 256;
const GET_OPTIONS: OptionSchema<RevisionOptions> = { revision: "any", ...CALL_OPTIONS };
const LIST_OPTIONS: OptionSchema<RevisionListOptions> = {
  limit: "any",
  reverse: "boolean",
  keysOnly: "boolean",
  ...GET_OPTIONS,
};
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
  /** The part of the storage quota that old values may use; less when the store is nearly full. Initially 25. */
  readonly maxQuotaPercent: number;
}

/** The state of a database's history. */
export interface HistoryStatus {
  /** The current revision. */
  readonly revision: number;
  /** The oldest readable revision, or 0 if nothing has been compacted. */
  readonly compactedRevision: number;
  /** How much of the storage quota the history uses. */
  readonly usedBytes: number;
  /** The limits for automatic compaction. */
  readonly retention: HistoryRetention;
}

/** An entry as of some revision. History records no expiry, so `ttlMs` and `expiresAt` are undefined. */
export interface RevisionEntry<T = unknown> extends Entry<T> {
  /** The revision that created the key; 0 for a deletion. */
  readonly createRevision: number;
  /** The revision of this write or deletion. */
  readonly modRevision: number;
  /** The number of writes since the key was created; 0 for a deletion. etcd calls this the key's version. */
  readonly writeCount: number;
}

/** A write or deletion of a key. The value is empty unless `kind` is "set". */
export interface RevisionChange<T = unknown> extends RevisionEntry<T> {
  /** Only `watch()` reports "expired"; elsewhere an expiry counts as "deleted". */
  readonly kind: "set" | "deleted" | "expired";
  /** Only from `watch()`: the key as of the preceding revision, if it existed. */
  readonly previous?: RevisionEntry<T> | undefined;
}

/** Options for `history.get()`. */
export interface RevisionOptions extends CallOptions {
  /** The revision to read. Default: the current one. */
  readonly revision?: number | undefined;
}

/** Options for `history.list()`. */
export interface RevisionListOptions extends RevisionOptions {
  /** The maximum number of entries. Default: unlimited. */
  readonly limit?: number | undefined;
  /** Lists in descending key order. */
  readonly reverse?: boolean | undefined;
  /** Returns entries with empty values. */
  readonly keysOnly?: boolean | undefined;
}

/**
 * The past states of a database, as `client.history`. They are numbered by **revision**, an integer that grows by one
 * with each transaction that changes this database. It is unrelated to a **version**, the string that other calls take.
 *
 * Reading a compacted revision throws `CompactedError`. Reading a future one, or a database without history, throws a
 * `RejectedError` with the reason "futureRevision" or "noHistory".
 *
 * @example Undo a write
 * ```ts ignore
 * await client.put("color", "green");
 * const { revision } = await client.history.enable();
 * await client.put("color", "red");
 * const old = await client.history.get("color", { revision });
 * if (old) await client.put("color", old);
 * console.log((await client.get("color"))?.text); // green
 * ```
 */
export class DatabaseHistory {
  readonly #client: HistoryClient;
  readonly #database: string;

  /** Use `client.history`. */
  constructor(calls: StoreCalls, database: string) {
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
  async enable(options: Partial<HistoryRetention> & CallOptions = {}): Promise<HistoryStatus> {
    validateOptions("history.enable()", options, ENABLE_OPTIONS);
    if ([LOCK_DATABASE, QUEUE_DATABASE].includes(this.#database)) {
      throw new RequestError(`the internal database ${this.#database} cannot keep history`);
    }
    const call = pickCallOptions(options);
    const retention = { ...(await this.status(call))?.retention ?? DEFAULT_RETENTION };
    for (const name of ["maxAgeMs", "maxRevisions", "maxQuotaPercent"] as const) {
      retention[name] = options[name] ?? retention[name];
      checkInteger(name, retention[name], 0, name === "maxQuotaPercent" ? 100 : undefined);
    }
    await this.#client.configure(retention, call);
    return await this.#requireStatus(call);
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
  async disable(options?: CallOptions): Promise<void> {
    validateOptions("history.disable()", options, CALL_OPTIONS);
    if (this.#database === ETCD_DATABASE) {
      throw new RequestError(`database ${ETCD_DATABASE} always keeps history; only its retention can change`);
    }
    await this.#client.configure(false, options);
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
  async status(options?: CallOptions): Promise<HistoryStatus | undefined> {
    validateOptions("history.status()", options, CALL_OPTIONS);
    return await this.#client.status(options);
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
  async compact(revision: number, options?: CallOptions): Promise<void> {
    validateOptions("history.compact()", options, CALL_OPTIONS);
    checkRevision("revision", revision);
    await this.#client.compact(revision, options).catch((error) => {
      if (!isRejection(error, "compacted")) return this.#rethrow(error, revision, options);
    });
  }

  /**
   * Returns a key as of a revision, or undefined if it did not exist then.
   *
   * @example
   * ```ts ignore
   * const { revision } = await client.history.enable();
   * await client.put("color", "green");
   * console.log(await client.history.get("color", { revision })); // undefined
   * ```
   */
  async get<T = unknown>(key: Key, options: RevisionOptions = {}): Promise<RevisionEntry<T> | undefined> {
    validateOptions("history.get()", options, GET_OPTIONS);
    const { revision, ...call } = options;
    if (revision !== undefined) checkRevision("revision", revision);
    const { kvs: [entry] } = await this.#client.range({ key: keyBytes(this.#database, key), revision }, call)
      .catch((error) => this.#rethrow(error, revision, call));
    return entry && toEntry(entry);
  }

  /**
   * Lists a range in key order. Every page is read at the same revision.
   *
   * @example
   * ```ts ignore
   * await client.put("users/1", "Ada");
   * const { revision } = await client.history.enable();
   * await client.delete("users/1");
   * for await (const user of client.history.list({ prefix: "users/" }, { revision })) {
   *   console.log(user.text); // Ada
   * }
   * ```
   */
  async *list<T = unknown>(
    selector: Selector = {},
    options: RevisionListOptions = {},
  ): AsyncGenerator<RevisionEntry<T>, void> {
    validateOptions("history.list()", options, LIST_OPTIONS);
    const { reverse, keysOnly } = options;
    const call = pickCallOptions(options);
    const range = { ...selectorBounds(this.#database, selector) };
    let { revision } = options;
    if (revision !== undefined) checkRevision("revision", revision);
    for (const limit of splitIntoPages(options.limit)) {
      const request = {
        ...toSpan(range),
        revision,
        limit,
        keysOnly,
        sortOrder: reverse ? "descend" : "ascend",
      } as const;
      const page = await this.#client.range(request, call).catch((error) =>
        this.#rethrow(error, revision, call)
      );
      revision ??= page.revision;
      const lastKey = page.kvs.at(-1)?.key.slice(); // the consumer may modify the key
      yield* page.kvs.map(toEntry<T>);
      if (!page.more || lastKey === undefined) return;
      if (reverse) range.before = lastKey;
      else range.from = nextKey(lastKey);
    }
  }

  /**
   * Lists the retained writes and deletions of a key, newest first.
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
  ): AsyncGenerator<RevisionChange<T>, void> {
    validateOptions("history.changes()", options, { limit: "any", ...CALL_OPTIONS });
    const call = pickCallOptions(options);
    let revision: number | undefined;
    for (const limit of splitIntoPages(options.limit)) {
      const page = await this.#client.keyHistory(
        { key: keyBytes(this.#database, key), revision, limit },
        call,
      )
        .catch((error) => this.#rethrow(error, revision, call));
      for (const entry of page.kvs) {
        revision = entry.modRevision - 1;
        yield Object.assign(toEntry<T>(entry), { kind: entry.writeCount > 0 ? "set" : "deleted" } as const);
      }
      if (!page.more) return;
    }
  }

  /**
   * Yields each later revision that changes a key or range, with previous values, in order and exactly once across
   * failovers. To resume, pass the last `revision` as `afterRevision`. Aborting `signal` ends it without an error.
   *
   * @example
   * ```ts ignore
   * await client.put("color", "green");
   * const { revision } = await client.history.enable();
   * await client.put("color", "red");
   * for await (const { changes } of client.history.watch({ key: "color" }, { afterRevision: revision })) {
   *   console.log(changes[0]?.previous?.text, changes[0]?.text); // green red
   *   break;
   * }
   * ```
   */
  watch<T = unknown>(
    watched: Selector | { readonly key: Key },
    options: { readonly afterRevision: number; readonly signal?: AbortSignal | undefined },
  ): AsyncGenerator<{ readonly revision: number; readonly changes: readonly RevisionChange<T>[] }, void> {
    validateOptions("history.watch()", options, { afterRevision: "any", signal: "AbortSignal" });
    validateOptions("history.watch()", watched ?? null, { key: "any", ...SELECTOR_OPTIONS });
    checkRevision("afterRevision", options?.afterRevision, 0);
    if ("key" in watched && Object.keys(watched).length > 1) {
      throw new RequestError("history.watch(): pass either a key or a range", "invalidOption");
    }
    const span = "key" in watched
      ? { key: keyBytes(this.#database, watched.key) }
      : toSpan(selectorBounds(this.#database, watched));
    const stop = new AbortController();
    return interruptible(
      this.#watch<T>(span, options.afterRevision, stop, options.signal),
      () => stop.abort(),
    );
  }

  async *#watch<T>(span: KeySpan, afterRevision: number, stop: AbortController, external?: AbortSignal) {
    if (external?.aborted) return;
    const { signal } = stop;
    const removeListener = onAbort(external, () => stop.abort());
    try {
      await this.#requireRevision(afterRevision, { signal });
      const request = { ...span, startRevision: afterRevision + 1, prevKv: true };
      for await (const { events, compactRevision } of await this.#client.watch(request, { signal })) {
        if (compactRevision !== undefined) {
          throw new CompactedError((await this.#requireStatus({ signal })).compactedRevision);
        }
        let changes: RevisionChange<T>[] = [];
        for (const [i, { kind, kv, prevKv }] of events.entries()) {
          // A watch that reconnects exactly at the compacted revision receives no previous values for it.
          if (!prevKv && kv.createRevision !== kv.modRevision) {
            await this.#requireRevision(kv.modRevision - 1, { signal });
          }
          changes.push(Object.assign(toEntry<T>(kv), { kind, previous: prevKv && toEntry<T>(prevKv) }));
          if (events[i + 1]?.kv.modRevision === kv.modRevision) continue;
          if (signal.aborted) return;
          yield { revision: kv.modRevision, changes };
          changes = [];
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      removeListener();
    }
  }

  async #requireStatus(options?: CallOptions): Promise<HistoryStatus> {
    const status = await this.status(options);
    if (status === undefined) throw historyError("noHistory");
    return status;
  }

  async #requireRevision(wanted: number, options?: CallOptions): Promise<void> {
    const { revision, compactedRevision } = await this.#requireStatus(options);
    if (wanted < compactedRevision) throw new CompactedError(compactedRevision);
    if (wanted <= revision) return;
    throw new RejectedError(
      `revision ${wanted} does not exist yet; the current revision is ${revision}`,
      "futureRevision",
    );
  }

  /** Adds the readable revisions to a rejection, which does not report them. */
  async #rethrow(error: unknown, revision = 0, options?: CallOptions): Promise<never> {
    if (isRejection(error, "compacted", "futureRevision")) await this.#requireRevision(revision, options);
    throw error;
  }
}

function checkRevision(name: string, revision: number, min = 1): void {
  if (typeof revision !== "string") return checkInteger(name, revision, min);
  throw new RequestError(
    `${name} must be an integer, got a string; a version is not a revision, so use one from history.status() or modRevision`,
    "invalidOption",
  );
}

function* splitIntoPages(limit = Number.MAX_SAFE_INTEGER): Generator<number> {
  checkInteger("limit", limit, 1);
  for (let left = limit; left > 0; left -= PAGE_SIZE) yield Math.min(left, PAGE_SIZE);
}

/** In a span, a single zero byte means unbounded, so an empty range must not end with one. */
function toSpan({ from, before }: KeyRange): KeySpan {
  const key = from.length > 0 ? from : Uint8Array.of(0);
  if (before.length === 0) return { key, rangeEnd: Uint8Array.of(0) };
  return compareBytes(key, before) < 0
    ? { key, rangeEnd: before }
    : { key: nextKey(key), rangeEnd: nextKey(key) };
}

function toEntry<T>(entry: HistoryEntry): RevisionEntry<T> {
  const { createRevision, modRevision, writeCount } = entry;
  return Object.assign(new Entry<T>({ ...entry, expiresAtMs: 0, ttlMs: 0, lease: 0 }), {
    createRevision,
    modRevision,
    writeCount,
  });
}
