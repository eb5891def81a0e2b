/**
 * The `Deno.Kv` API on top of a drafty database.
 *
 * @module
 */
import { DEFAULT_QUEUE, MAX_CLAIMS, type Range } from "../../../packraft/mod.ts";
import { createQueueCalls, type ReadResult } from "../../calls/mod.ts";
import type { RpcCalls } from "../store/rpc_calls.ts";
import { AtomicOperation, COMMIT_VERSIONSTAMP } from "./atomic_operation.ts";
import { decodeValue, encodeKey, singleKeyRange, toKvEntryMaybe } from "./entries.ts";
import { checkRanges, checkReadKey, checkWatchedKeys } from "./limits.ts";
import { KvListIterator } from "./list_iterator.ts";
import { validateKvOptions } from "./options.ts";
import { createBadResourceError } from "./runtime.ts";
import type {
  KvCommitResult,
  KvConsistencyLevel,
  KvEnqueueOptions,
  KvEntryMaybe,
  KvKey,
  KvListOptions,
  KvListSelector,
} from "./types.ts";
import { watchEntries } from "./watch_stream.ts";
import { QueueWorker } from "../store/worker/worker.ts";
import { runAs } from "../operation_names.ts";
import { type ConnectionStatus } from "../store/retry_reporter.ts";

/**
 * A database handle returned by {@linkcode openKv}. It is assignable to `Deno.Kv`.
 *
 * Invalid arguments throw a `TypeError`, as in Deno. Cluster failures reject with a {@linkcode ClientError}.
 *
 * @example
 * ```ts ignore
 * await kv.set(["users", 1], { name: "Ada" });
 * await kv.delete(["users", 1]);
 * console.log((await kv.get(["users", 1])).value); // null
 * ```
 */
export class Kv implements Disposable {
  readonly #calls: RpcCalls;
  readonly #database: string;

  /** @ignore Use `openKv()`. */
  constructor(calls: RpcCalls, database: string) {
    this.#calls = calls;
    this.#database = database;
  }

  /**
   * Reads a key. `value` and `versionstamp` are null if it does not exist.
   *
   * @example
   * ```ts ignore
   * await kv.set(["users", 1], { name: "Ada" });
   * const { value } = await kv.get<{ name: string }>(["users", 1]);
   * console.log(value?.name); // Ada
   * ```
   */
  async get<T = unknown>(
    key: KvKey,
    options?: { consistency?: KvConsistencyLevel },
  ): Promise<KvEntryMaybe<T>> {
    validateKvOptions("get()", options, ["consistency"]);
    const { ranges } = await this.#read("kv.get", [singleKeyRange(key)], options?.consistency);
    return toKvEntryMaybe(key, ranges[0]?.entries[0]);
  }

  /**
   * Reads up to ten keys at a single point in time.
   *
   * @example
   * ```ts ignore
   * await kv.set(["a"], 1);
   * const [a, b] = await kv.getMany([["a"], ["b"]]);
   * console.log(a.value, b.value); // 1 null
   * ```
   */
  async getMany<T extends readonly unknown[]>(
    keys: readonly [...{ [K in keyof T]: KvKey }],
    options?: { consistency?: KvConsistencyLevel },
  ): Promise<{ [K in keyof T]: KvEntryMaybe<T[K]> }> {
    validateKvOptions("getMany()", options, ["consistency"]);
    const { ranges } = await this.#read("kv.getMany", keys.map(singleKeyRange), options?.consistency);
    const entries = keys.map((key, i) => toKvEntryMaybe(key, ranges[i]?.entries[0]));
    return entries as { [K in keyof T]: KvEntryMaybe<T[K]> };
  }

  /**
   * Sets a key. `expireIn` is in milliseconds.
   *
   * @throws {TypeError} if the encoded key exceeds 2 KiB, or the value exceeds 64 KiB or cannot be serialized
   *
   * @example
   * ```ts ignore
   * await kv.set(["sessions", "abc"], { user: 1 }, { expireIn: 60_000 });
   * ```
   */
  async set(key: KvKey, value: unknown, options?: { expireIn?: number }): Promise<KvCommitResult> {
    return await this.#commit(this.#atomic("kv.set").set(key, value, options));
  }

  /** Removes a key if it exists. */
  async delete(key: KvKey, options?: never): Promise<void> {
    await this.#commit(this.#atomic("kv.delete").delete(key, options));
  }

  /**
   * Lists a range in key order. Each batch is a separate read.
   *
   * @example
   * ```ts ignore
   * await kv.set(["users", 1], "Ada");
   * for await (const { value } of kv.list({ prefix: ["users"] })) console.log(value); // Ada
   * ```
   */
  list<T = unknown>(selector: KvListSelector, options: KvListOptions = {}): KvListIterator<T> {
    validateKvOptions("list()", options, ["limit", "cursor", "reverse", "consistency", "batchSize"]);
    return new KvListIterator<T>(
      this.#calls.timeSlice,
      async (bounds, limit, reverse) => {
        const range = { ...bounds, limit, reverse, select: "entries" } as const;
        const { ranges } = await this.#read("kv.list", [range], options.consistency);
        return ranges[0]?.entries ?? [];
      },
      selector,
      options,
    );
  }

  /**
   * Starts a transaction.
   *
   * @example
   * ```ts ignore
   * await kv.atomic().set(["users", 1], "Ada").sum(["userCount"], 1n).commit();
   * ```
   */
  atomic(options?: never): AtomicOperation {
    validateKvOptions("atomic()", options, []);
    return this.#atomic("kv.commit");
  }

  #atomic(operation: string): AtomicOperation {
    return new AtomicOperation(this.#database, (atomic) => {
      this.#checkOpen();
      return runAs(operation, () => this.#calls.write({ database: this.#database, ...atomic }));
    });
  }

  /** Returns a placeholder for the commit's versionstamp, valid as the last key part in `set()`. */
  commitVersionstamp(): symbol {
    return COMMIT_VERSIONSTAMP;
  }

  /**
   * Streams the entries of up to ten keys, initially and after each change. Reconnects automatically. A slow
   * consumer skips intermediate states.
   *
   * @example
   * ```ts ignore
   * await kv.set(["theme"], "dark");
   * for await (const [theme] of kv.watch([["theme"]])) {
   *   console.log(theme.value); // dark
   *   break;
   * }
   * ```
   */
  watch<T extends readonly unknown[]>(
    keys: readonly [...{ [K in keyof T]: KvKey }],
    options: { raw?: boolean; onStatus?: (status: ConnectionStatus) => void } = {},
  ): ReadableStream<{ [K in keyof T]: KvEntryMaybe<T[K]> }> {
    validateKvOptions("watch()", options, ["raw"]);
    this.#checkOpen();
    checkWatchedKeys(keys.length);
    // Validate the keys before they are copied below: `[...key]` would turn a string into a valid key.
    for (const key of keys) checkReadKey(encodeKey(key));
    return watchEntries(this.#calls, {
      database: this.#database,
      keys: keys.map((key) => [...key]),
      isRaw: options.raw ?? false,
      onStatus: options.onStatus,
    }) as ReadableStream<{ [K in keyof T]: KvEntryMaybe<T[K]> }>;
  }

  /**
   * Adds a message to the database's queue, for at-least-once delivery to a `listenQueue` handler in any
   * process.
   *
   * @example
   * ```ts ignore
   * await kv.enqueue({ remind: 7 }, { delay: 3_600_000, keysIfUndelivered: [["failed", 7]] });
   * ```
   */
  async enqueue(value: unknown, options?: KvEnqueueOptions): Promise<KvCommitResult> {
    return await this.#commit(this.#atomic("kv.enqueue").enqueue(value, options));
  }

  /**
   * Handles up to 100 messages concurrently, until the database is closed. A message is retried if its
   * handler throws.
   *
   * @example
   * ```ts ignore
   * await kv.enqueue("hello");
   * console.log(await new Promise((resolve) => kv.listenQueue(resolve))); // hello
   * ```
   */
  // deno-lint-ignore no-explicit-any
  async listenQueue(handler: (value: any) => Promise<void> | void): Promise<void> {
    if (this.#calls.closed.aborted) throw new Error("Queue already closed");
    // Check the handler now, or every message would be delivered to it and fail.
    if (typeof handler !== "function") throw new TypeError("listenQueue(): handler must be a function");
    const worker = new QueueWorker(
      createQueueCalls(this.#calls, this.#database, DEFAULT_QUEUE),
      ({ value, encoding }) => decodeValue(value, encoding),
      (value) => handler(value),
      { concurrency: MAX_CLAIMS },
    );
    await runAs("kv.listenQueue", () => worker.run());
  }

  /** Closes all connections. Throws if already closed, as Deno does. */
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

  async #read(
    operation: string,
    ranges: readonly Range[],
    consistency?: KvConsistencyLevel,
  ): Promise<ReadResult> {
    this.#checkOpen();
    consistency ??= "strong";
    if (consistency !== "strong" && consistency !== "eventual") {
      throw new TypeError(`unknown variant \`${consistency}\`, expected \`strong\` or \`eventual\``);
    }
    for (const { from, before } of ranges) {
      checkReadKey(from);
      checkReadKey(before);
    }
    checkRanges(ranges.length, ranges.reduce((sum, { limit }) => sum + limit, 0));
    const stale = consistency === "eventual";
    return await runAs(operation, () => this.#calls.read({ database: this.#database, ranges }, { stale }));
  }

  #checkOpen(): void {
    if (!this.#calls.closed.aborted) return;
    throw createBadResourceError();
  }
}
