/**
 * The public `Client`: reads, writes, transactions, watches, leases and locks.
 *
 * @module
 */
import {
  DEFAULT_DATABASE,
  DEFAULT_QUEUE,
  formatVersionstamp,
  LOCK_DATABASE,
  QUEUE_DATABASE,
  type StoreCommands,
} from "../../../packraft/mod.ts";
import { Cluster } from "../cluster.ts";
import type { StateMachineClient } from "../state_machine.ts";
import { ClientError, OutcomeUnknownError, ProtocolError, RequestError } from "../errors.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  describeKind,
  pickCallOptions,
  type ReadOptions,
} from "../options.ts";
import { type OptionSchema, validateOptions } from "../validation.ts";
import { AtomicOperation, EXPIRY_OPTIONS, type ExpiryOptions } from "./atomic_operation.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import {
  boundsToDelete,
  checkedDatabase,
  encodedValue,
  type Key,
  keyBytes,
  nextKey,
  type Selector,
  SELECTOR_OPTIONS,
  selectorBounds,
  type Value,
} from "./keys.ts";
import { Lease, type LeaseOptions } from "./lease.ts";
import { EntryList, type ListOptions } from "./list.ts";
import { type Lock, type LockHolder, type LockOptions, Locks } from "./lock.ts";
import { toRejectedError } from "./rejections.ts";
import { parseAfterVersion, ResumableWatch, Watcher, type WatchOptions } from "./watch.ts";
import { queueKeyPrefix, tuplePrefixRange } from "../../encodings/mod.ts";
import { Queue } from "./queue.ts";

const GET_OPTIONS: OptionSchema<ReadOptions> = { stale: "boolean", ...CALL_OPTIONS };
const PUT_OPTIONS: OptionSchema<ExpiryOptions & CallOptions> = { ...EXPIRY_OPTIONS, ...CALL_OPTIONS };
const LIST_OPTIONS: OptionSchema<ListOptions> = {
  limit: "any",
  reverse: "boolean",
  keysOnly: "boolean",
  pageSize: "any",
  consistent: "boolean",
  ...CALL_OPTIONS,
};
const WATCHED_OPTIONS: OptionSchema<WatchSelector> = { keys: "any", ...SELECTOR_OPTIONS };
const WATCH_OPTIONS: OptionSchema<WatchOptions> = {
  after: "string",
  signal: "AbortSignal",
  onStatus: "function",
};
const LEASE_OPTIONS: OptionSchema<LeaseOptions> = { ttlMs: "any", ...CALL_OPTIONS };
const LOCK_OPTIONS: OptionSchema<LockOptions> = { value: "string", ...LEASE_OPTIONS };

/** Several ranges read at a single point in time. */
export interface RangesResult {
  /** The store version of the read. A watch from this version misses nothing. */
  readonly version: string;
  /** The entries of each range, in selector order. */
  readonly ranges: readonly (readonly Entry[])[];
}

/** The name and size of a database. */
export interface DatabaseInfo {
  /** The argument for `client.database()`. */
  readonly name: string;
  /** The number of keys. */
  readonly keyCount: number;
  /** The total size of keys and values. */
  readonly sizeBytes: number;
}

/** What to watch: single keys, a range, or both. An empty object watches all keys. */
export interface WatchSelector extends Selector {
  /** Single keys. */
  readonly keys?: readonly Key[] | undefined;
}

/**
 * A cluster client, returned by {@linkcode connect}. It finds the leader, retries until `timeoutMs` (default
 * 5,000) and deduplicates retried writes. Do not modify a `Uint8Array` argument until the call settles.
 *
 * An aborted call rejects with its signal's reason. Other failures are a {@linkcode ClientError}, commonly:
 *
 * - `RequestError`: an argument is invalid.
 * - `UnreachableError`, `NoLeaderError`, `TimeoutError`: the call timed out and had no effect.
 * - `OutcomeUnknownError`: the write may have been applied.
 * - `UnauthenticatedError`, `ForbiddenError`: the token is invalid or lacks permission.
 *
 * @example
 * ```ts ignore
 * import { connect } from "@drafty/drafty/client";
 *
 * await using client = await connect("127.0.0.1:9001");
 * await client.put("color", "green");
 * console.log((await client.get("color"))?.text); // green
 * ```
 */
export class Client implements AsyncDisposable {
  /** The database that this handle operates on; "" for plain keys. */
  readonly databaseName: string;
  /** Cluster administration: membership, leadership and status. */
  readonly cluster: Cluster;
  /** Calls to a cluster that runs a custom state machine instead of the key-value store. */
  readonly stateMachine: StateMachineClient;
  readonly #calls: StoreCalls;

  /** Use `connect()`. */
  constructor(calls: StoreCalls, databaseName = "") {
    const rpc = calls.client;
    this.#calls = calls;
    this.databaseName = databaseName;
    this.cluster = new Cluster(rpc);
    this.stateMachine = {
      submit: (command, options) => rpc.submit(command, options),
      query: (query, options) => rpc.query(query, options),
      queryStream: (query, options) => rpc.queryStream(query, options),
      subscribe: (query, options) => rpc.subscribe(query, options),
    };
  }

  /**
   * Returns a handle to a database, sharing this client's connections. Its keys are tuples, and `openKv` and
   * `Deno.openKv` see the same data.
   *
   * @example
   * ```ts ignore
   * const shop = client.database("shop");
   * await shop.put(["products", 1], "chair");
   * console.log((await shop.get(["products", 1]))?.text); // chair
   * ```
   */
  database(name: string = DEFAULT_DATABASE, options?: never): Client {
    validateOptions("database()", options, {});
    return new Client(this.#calls, checkedDatabase(name));
  }

  /**
   * Lists the databases and their sizes.
   *
   * @example
   * ```ts ignore
   * await client.database("shop").put(["products", 1], "chair");
   * for (const { name, keyCount } of await client.databases()) console.log(name, keyCount); // shop 1
   * ```
   */
  async databases(options?: CallOptions): Promise<DatabaseInfo[]> {
    validateOptions("databases()", options, CALL_OPTIONS);
    const databases = await this.#calls.databases(options);
    return databases.filter(({ database }) => !["", LOCK_DATABASE, QUEUE_DATABASE].includes(database))
      .map(({ database, keyCount, sizeBytes }) => ({ name: database, keyCount, sizeBytes }));
  }

  /**
   * Deletes a database and all its keys, and then its queued messages in batches.
   *
   * @throws {RequestError} for the internal lock database
   *
   * @example
   * ```ts ignore
   * await client.database("scratch").put(["a"], "1");
   * await client.dropDatabase("scratch");
   * console.log(await client.database("scratch").count()); // 0
   * ```
   */
  async dropDatabase(name: string, options?: CallOptions): Promise<void> {
    validateOptions("dropDatabase()", options, CALL_OPTIONS);
    // Holders monitor only their leases, which would survive, so a lock could end up with two holders.
    if (name === LOCK_DATABASE) {
      throw new RequestError(
        `cannot drop database ${name}: it stores all locks, and their holders would not be notified; ` +
          "to free a lock, stop its holder",
      );
    }
    const { result } = await this.#calls.command(
      "dropDatabase",
      { database: checkedDatabase(name) },
      options,
    );
    if (result.status !== "done") throw toRejectedError(result);
    await this.#deleteInBatches(
      { database: QUEUE_DATABASE, ...tuplePrefixRange(queueKeyPrefix(name)) },
      options,
    );
  }

  /**
   * Returns the entry, or undefined if the key does not exist. Linearizable unless `stale` is set.
   *
   * @example
   * ```ts ignore
   * const entry = await client.get("theme");
   * console.log(entry?.text ?? "not set"); // not set
   * ```
   */
  async get(key: Key, options?: ReadOptions): Promise<Entry | undefined> {
    validateOptions("get()", options, GET_OPTIONS);
    const bytes = keyBytes(this.databaseName, key);
    const range = {
      from: bytes,
      before: nextKey(bytes),
      limit: 1,
      reverse: false,
      select: "entries",
    } as const;
    const { ranges } = await this.#calls.read({ database: this.databaseName, ranges: [range] }, options);
    const entry = ranges[0]?.entries[0];
    return entry && new Entry(entry);
  }

  /**
   * Sets a key unconditionally, and resolves to the write's version once it is committed. For
   * compare-and-swap, use `atomic()`.
   *
   * @throws {RequestError} if the key is empty, or the key or value is too large
   * @throws {RejectedError} if `lease` has expired or was revoked
   * @throws {NoSpaceError} if the leader's disk is full
   * @throws {QuotaExceededError} if the store is full
   *
   * @example
   * ```ts ignore
   * await client.put("color", "green");
   * await client.put("sessions/abc", new Uint8Array([1, 2, 3]), { ttlMs: 60_000 });
   * ```
   */
  async put(
    key: Key,
    value: Value,
    options?: ExpiryOptions & CallOptions,
  ): Promise<{ readonly version: string }> {
    validateOptions("put()", options, PUT_OPTIONS);
    const isPlain = options?.ttlMs === undefined && options?.expiresAt === undefined &&
      options?.lease === undefined;
    const { value: bytes, encoding } = encodedValue(this.databaseName, value);
    if (isPlain && this.databaseName === "" && encoding === "bytes") {
      // Fast path: plain puts are batched and skip the encoding of an atomic operation.
      const { index } = await this.#calls.client.put(
        keyBytes("", key),
        bytes,
        options && pickCallOptions(options),
      );
      return { version: formatVersionstamp(index) };
    }
    const { ttlMs, expiresAt, lease } = options ?? {};
    const expiry = { ttlMs, expiresAt, lease };
    return await this.#commit(this.atomic().set(key, { value: bytes, encoding }, expiry), options);
  }

  /**
   * Deletes a key, and resolves to the write's version. Succeeds even if the key does not exist.
   *
   * @example
   * ```ts ignore
   * await client.put("color", "green");
   * await client.delete("color");
   * console.log(await client.get("color")); // undefined
   * ```
   */
  async delete(key: Key, options?: CallOptions): Promise<{ readonly version: string }> {
    validateOptions("delete()", options, CALL_OPTIONS);
    return await this.#commit(this.atomic().delete(key), options);
  }

  /**
   * Deletes a range in batches, so readers may see it partly deleted. Resolves to the number of deleted keys.
   * `timeoutMs` applies per batch.
   *
   * @throws {OutcomeUnknownError} if it fails after deleting some keys
   *
   * @example
   * ```ts ignore
   * for (const key of ["cache/a", "cache/b", "config"]) await client.put(key, "x");
   * console.log(await client.deleteRange({ prefix: "cache/" })); // 2
   * ```
   */
  async deleteRange(selector: Selector, options?: CallOptions): Promise<number> {
    validateOptions("deleteRange()", options, CALL_OPTIONS);
    const range = { database: this.databaseName, ...boundsToDelete(this.databaseName, selector) };
    return await this.#deleteInBatches(range, options);
  }

  async #deleteInBatches(range: StoreCommands["deleteSome"], options?: CallOptions): Promise<number> {
    let count = 0;
    try {
      for (;;) {
        const { result } = await this.#calls.command("deleteSome", range, options);
        if (result.status !== "done") throw toRejectedError(result);
        count += result.deletedCount;
        if (!result.hasMore) return count;
      }
    } catch (error) {
      if (count === 0 || !(error instanceof ClientError)) throw error;
      throw new OutcomeUnknownError(
        `deleteRange() failed after deleting ${count} keys, and others may remain: ${error.message}`,
      );
    }
  }

  /**
   * Starts a transaction.
   *
   * @example Compare-and-swap
   * ```ts ignore
   * const stock = await client.get("stock");
   * const result = await client.atomic()
   *   .check("stock", stock?.version ?? null)
   *   .set("stock", String(Number(stock?.text ?? 0) + 1))
   *   .commit();
   * console.log(result.ok); // true
   * ```
   */
  atomic(options?: never): AtomicOperation {
    validateOptions("atomic()", options, {});
    return new AtomicOperation(this.#calls, this.databaseName);
  }

  /**
   * Lists a range in bytewise key order. Requests are sent, and errors thrown, during iteration.
   *
   * @example
   * ```ts ignore
   * await client.put("users/1", "Ada");
   * for await (const entry of client.list({ prefix: "users/" }, { limit: 10 })) {
   *   console.log(entry.keyText, entry.text); // users/1 Ada
   * }
   * ```
   */
  list(selector: Selector = {}, options: ListOptions = {}): EntryList {
    validateOptions("list()", options, LIST_OPTIONS);
    return new EntryList(this.#calls, this.databaseName, selector, options);
  }

  /**
   * Counts the keys in a range. Linearizable.
   *
   * @example
   * ```ts ignore
   * for (const key of ["a", "b", "c"]) await client.put(key, "x");
   * console.log(await client.count({ start: "a", end: "c" })); // 2
   * ```
   */
  async count(selector: Selector = {}, options?: CallOptions): Promise<number> {
    validateOptions("count()", options, CALL_OPTIONS);
    const range = {
      ...selectorBounds(this.databaseName, selector),
      limit: 0,
      reverse: false,
      select: "count",
    } as const;
    const { ranges } = await this.#calls.read({ database: this.databaseName, ranges: [range] }, options);
    return ranges[0]?.count ?? 0;
  }

  /**
   * Reads up to ten ranges into memory, at a single point in time.
   *
   * @example
   * ```ts ignore
   * await client.put("users/1", "Ada");
   * const { ranges: [users, groups] } = await client.getRanges([{ prefix: "users/" }, { prefix: "groups/" }]);
   * console.log(users?.length, groups?.length); // 1 0
   * ```
   */
  async getRanges(selectors: readonly Selector[], options?: CallOptions): Promise<RangesResult> {
    validateOptions("getRanges()", options, CALL_OPTIONS);
    const ranges = selectors.map((selector) => {
      return {
        ...selectorBounds(this.databaseName, selector),
        limit: 0,
        reverse: false,
        select: "entries",
      } as const;
    });
    const read = await this.#calls.read({ database: this.databaseName, ranges }, options);
    return {
      version: formatVersionstamp(read.version),
      ranges: read.ranges.map(({ entries }) => entries.map((entry) => new Entry(entry))),
    };
  }

  /**
   * Streams changes from now on, or after the version `after`. Events arrive in order and exactly once, even
   * across node failures.
   *
   * @throws {CompactedError} during iteration, if the next event is no longer in any node's history
   *
   * @example
   * ```ts ignore
   * using watcher = client.watch({ prefix: "config/" });
   * await client.put("config/theme", "dark");
   * for await (const event of watcher) {
   *   console.log(event.kind, event.keyText, event.text); // set config/theme dark
   *   break;
   * }
   * ```
   */
  watch(watched: WatchSelector = {}, options: WatchOptions = {}): Watcher {
    const kind = describeKind(watched);
    if (kind !== "an object") {
      throw new RequestError(`watch(): selector must be { keys }, { prefix } or { start, end }, got ${kind}`);
    }
    validateOptions("watch()", watched, WATCHED_OPTIONS);
    validateOptions("watch()", options, WATCH_OPTIONS);
    const { after, signal, onStatus } = options;
    const { keys = [], ...selector } = watched;
    if (!Array.isArray(keys)) {
      throw new RequestError(`watch(): keys must be an array, got ${describeKind(keys)}`, "invalidOption");
    }
    const isRange = Object.values(selector).some((bound) => bound !== undefined);
    // A list that happens to be empty must not turn into all keys.
    if (watched.keys?.length === 0 && !isRange) {
      throw new RequestError("watch(): keys must not be empty; omit it to watch all keys");
    }
    const watch = {
      database: this.databaseName,
      keys: keys.map((key) => keyBytes(this.databaseName, key)),
      ranges: isRange ? [selectorBounds(this.databaseName, selector)] : [],
      afterVersion: parseAfterVersion(after),
    };
    return new Watcher(new ResumableWatch(this.#calls, watch, signal, onStatus));
  }

  /**
   * Returns a handle to a work queue of this database. Deno KV's `enqueue` and `listenQueue` use the one named "default".
   *
   * @example
   * ```ts ignore
   * await client.queue<{ image: string }>("thumbnails").enqueue({ image: "cat.png" });
   * ```
   */
  queue<T = unknown>(name: string = DEFAULT_QUEUE, options?: never): Queue<T> {
    validateOptions("queue()", options, {});
    return new Queue(this.#calls, this.databaseName, name);
  }

  /**
   * Creates a lease that renews automatically. Attached keys are deleted when it is revoked, or `ttlMs`
   * (default 10,000) after renewals stop.
   *
   * @throws {RejectedError} if the cluster has too many leases
   *
   * @example Service registration
   * ```ts ignore
   * await using lease = await client.lease({ ttlMs: 5_000 });
   * await client.put("services/web-1", "10.0.0.7:8080", { lease });
   * ```
   */
  async lease(options?: LeaseOptions): Promise<Lease> {
    validateOptions("lease()", options, LEASE_OPTIONS);
    return await Lease.grant(this.#calls, options);
  }

  /**
   * Acquires a distributed lock, waiting in FIFO order and through outages. It is held until released or
   * lost.
   *
   * @throws {LockBusyError} if `timeoutMs` elapses first; by default there is no timeout
   *
   * @example
   * ```ts ignore
   * await using lock = await client.lock("migration", { timeoutMs: 30_000 });
   * await client.put("schema", "2", { signal: lock.signal });
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    validateOptions("lock()", options, LOCK_OPTIONS);
    return await this.#locks.acquire(name, options);
  }

  /**
   * Leader election: acquires the lock `name` and calls `lead`. If the lock is lost, `lock.signal` is
   * aborted, and `lead` runs again after reacquiring it. Resolves to the result of the first run that
   * finishes with the lock held. Other errors from `lead` are rethrown.
   *
   * @throws {LockBusyError} if a wait for the lock exceeds `timeoutMs`
   *
   * @example
   * ```ts ignore
   * const result = await client.elect("scheduler", async ({ signal }) => {
   *   await client.put("jobs/1", "scheduled", { signal });
   *   return "done";
   * });
   * console.log(result); // done
   * ```
   */
  async elect<Result>(
    name: string,
    lead: (lock: Lock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    validateOptions("elect()", options, LOCK_OPTIONS);
    return await this.#locks.elect(name, lead, options);
  }

  /**
   * Returns the current holder of a lock or election, or undefined if there is none.
   *
   * @example
   * ```ts ignore
   * await using lock = await client.lock("scheduler", { value: "web-1" });
   * console.log((await client.lockHolder(lock.name))?.value); // web-1
   * ```
   */
  async lockHolder(name: string, options?: CallOptions): Promise<LockHolder | undefined> {
    validateOptions("lockHolder()", options, CALL_OPTIONS);
    return await this.#locks.holder(name, options);
  }

  /**
   * Closes the client: pending requests fail, and its locks are aborted and released. Resolves when they are released, or
   * after 3 s if the cluster is unreachable. Does nothing on a handle from `database()`, which borrows its parent's client.
   */
  async close(): Promise<void> {
    if (this.databaseName === "") await this.#calls.close();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #locks(): Locks {
    return new Locks(this.#calls);
  }

  async #commit(operation: AtomicOperation, options?: CallOptions): Promise<{ readonly version: string }> {
    const committed = await operation.commit(pickCallOptions(options));
    if (!committed.ok) throw new ProtocolError("the node reported a failed check for a write without checks");
    return { version: committed.version };
  }
}
