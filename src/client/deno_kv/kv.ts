/**
 * Deno KV's interface to a database of the cluster.
 *
 * @module
 */
import type { Range } from "../../../packraft/mod.ts";
import type { ReadResult, StoreCalls } from "../store/calls.ts";
import { AtomicOperation, COMMIT_VERSIONSTAMP, NO_QUEUES } from "./atomic_operation.ts";
import { entryMaybeOf, keyBytesOf, rangeOf } from "./entries.ts";
import { checkRanges, checkReadKey, checkWatchedKeys } from "./limits.ts";
import { KvListIterator } from "./list_iterator.ts";
import { validateKvOptions } from "./options.ts";
import type {
  KvCommitResult,
  KvConsistencyLevel,
  KvEnqueueOptions,
  KvEntryMaybe,
  KvKey,
  KvListOptions,
  KvListSelector,
} from "./types.ts";
import type { WatchStatus } from "../store/watch.ts";
import { watchEntries } from "./watch_stream.ts";

/** A database with the interface of `Deno.Kv`, without queues. It can be assigned to a `Deno.Kv`. `openKv` makes it. */
export class Kv implements Disposable {
  readonly #calls: StoreCalls;
  readonly #space: string;

  /** Use `openKv()`. */
  constructor(calls: StoreCalls, database: string) {
    this.#calls = calls;
    this.#space = database;
  }

  /** The entry of a key. Its value is null if the key does not exist. */
  async get<T = unknown>(
    key: KvKey,
    options?: { consistency?: KvConsistencyLevel },
  ): Promise<KvEntryMaybe<T>> {
    validateKvOptions("get()", options, ["consistency"]);
    const { ranges } = await this.#read([rangeOf(key)], options?.consistency);
    return entryMaybeOf(key, ranges[0]?.pairs[0]);
  }

  /** The entries of several keys as they are at one moment. */
  async getMany<T extends readonly unknown[]>(
    keys: readonly [...{ [K in keyof T]: KvKey }],
    options?: { consistency?: KvConsistencyLevel },
  ): Promise<{ [K in keyof T]: KvEntryMaybe<T[K]> }> {
    validateKvOptions("getMany()", options, ["consistency"]);
    const { ranges } = await this.#read(keys.map(rangeOf), options?.consistency);
    const entries = keys.map((key, i) => entryMaybeOf(key, ranges[i]?.pairs[0]));
    return entries as { [K in keyof T]: KvEntryMaybe<T[K]> };
  }

  /** Sets a key. `expireIn` is in ms. */
  async set(key: KvKey, value: unknown, options?: { expireIn?: number }): Promise<KvCommitResult> {
    return await this.#commit(this.atomic().set(key, value, options));
  }

  /** Removes a key if it exists. */
  async delete(key: KvKey, options?: never): Promise<void> {
    await this.#commit(this.atomic().delete(key, options));
  }

  /** The entries of a range, in the order of their keys. */
  list<T = unknown>(selector: KvListSelector, options: KvListOptions = {}): KvListIterator<T> {
    validateKvOptions("list()", options, ["limit", "cursor", "reverse", "consistency", "batchSize"]);
    return new KvListIterator<T>(
      async (bounds, limit, reverse) => {
        const range = { ...bounds, limit, reverse, select: "pairs" } as const;
        const { ranges } = await this.#read([range], options.consistency);
        return ranges[0]?.pairs ?? [];
      },
      selector,
      options,
    );
  }

  /** Begins an atomic operation: all its changes are done, or none. */
  atomic(): AtomicOperation {
    return new AtomicOperation((atomic) => {
      this.#checkOpen();
      return this.#calls.write({ space: this.#space, ...atomic });
    });
  }

  /** As the last part of a key that is set, this symbol stands for the versionstamp of the write. */
  commitVersionstamp(): symbol {
    return COMMIT_VERSIONSTAMP;
  }

  /** The entries of all keys whenever one has changed. A slow reader sees only the newest state. */
  watch<T extends readonly unknown[]>(
    keys: readonly [...{ [K in keyof T]: KvKey }],
    options?: { raw?: boolean; onStatus?: (status: WatchStatus) => void },
  ): ReadableStream<{ [K in keyof T]: KvEntryMaybe<T[K]> }> {
    validateKvOptions("watch()", options, ["raw"]);
    this.#checkOpen();
    checkWatchedKeys(keys.length);
    // Before the copy, which would make a key of the letters of a text.
    for (const key of keys) checkReadKey(keyBytesOf(key));
    return watchEntries(this.#calls, {
      space: this.#space,
      keys: keys.map((key) => [...key]),
      isRaw: options?.raw ?? false,
      onStatus: options?.onStatus,
    }) as ReadableStream<{ [K in keyof T]: KvEntryMaybe<T[K]> }>;
  }

  /** Rejects: there are no queues. */
  enqueue(_value: unknown, _options?: KvEnqueueOptions): Promise<KvCommitResult> {
    return Promise.reject(new TypeError(NO_QUEUES));
  }

  /** Rejects: there are no queues. */
  // deno-lint-ignore no-explicit-any
  listenQueue(_handler: (value: any) => Promise<void> | void): Promise<void> {
    return Promise.reject(new TypeError(NO_QUEUES));
  }

  /** Closes all connections. */
  close(): void {
    this.#checkOpen();
    this[Symbol.dispose]();
  }

  /** Closes all connections at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.#calls.close();
  }

  async #commit(operation: AtomicOperation): Promise<KvCommitResult> {
    const result = await operation.commit();
    if (!result.ok) throw new TypeError("Failed to set value");
    return result;
  }

  async #read(ranges: readonly Range[], consistency: KvConsistencyLevel = "strong"): Promise<ReadResult> {
    this.#checkOpen();
    if (consistency !== "strong" && consistency !== "eventual") {
      throw new TypeError(`unknown variant \`${consistency}\`, expected \`strong\` or \`eventual\``);
    }
    for (const { from, before } of ranges) {
      checkReadKey(from);
      checkReadKey(before);
    }
    checkRanges(ranges.length, ranges.reduce((sum, { limit }) => sum + limit, 0));
    return await this.#calls.read({ space: this.#space, ranges }, { stale: consistency === "eventual" });
  }

  #checkOpen(): void {
    if (!this.#calls.closed.aborted) return;
    throw Object.assign(new Error("Bad resource ID: the database is closed"), { name: "BadResource" });
  }
}
