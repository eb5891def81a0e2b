/**
 * The key-value store as a program uses it: entries with versions, atomic operations, ranges, watches, leases, locks.
 *
 * @module
 */
import { DEFAULT_DATABASE, versionstampOf } from "../../../packraft/mod.ts";
import { Cluster } from "../cluster.ts";
import type { StateMachineClient } from "../state_machine.ts";
import { ClientError, OutcomeUnknownError, ProtocolError, RequestError } from "../errors.ts";
import { CALL_OPTIONS, type CallOptions, kindOf, pickCallOptions, type ReadOptions } from "../options.ts";
import { type OptionSchema, validateOptions } from "../validation.ts";
import { AtomicOperation, type ExpiryOptions, LIFETIME_OPTIONS } from "./atomic_operation.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import {
  boundsOf,
  boundsToDelete,
  checkedDatabase,
  encodedValue,
  type Key,
  keyBytes,
  nextKey,
  type Selector,
  SELECTOR_OPTIONS,
  type Value,
} from "./keys.ts";
import { Lease, type LeaseOptions } from "./lease.ts";
import { EntryList, type ListOptions } from "./list.ts";
import { type Lock, LOCK_SPACE, type LockHolder, type LockOptions, Locks } from "./lock.ts";
import { refusedBy } from "./rejections.ts";
import { afterVersionOf, NewsWalk, Watcher, type WatchOptions } from "./watch.ts";

const GET_OPTIONS: OptionSchema<ReadOptions> = { stale: "boolean", ...CALL_OPTIONS };
const PUT_OPTIONS: OptionSchema<ExpiryOptions & CallOptions> = { ...LIFETIME_OPTIONS, ...CALL_OPTIONS };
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

/** Several ranges as they were at one moment. */
export interface RangesResult {
  /** The version of the store at that moment. A watch after it misses nothing. */
  readonly version: string;
  /** The entries of each range. The ranges are in the order of the selectors. */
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
 * A client of the store. All methods reject with a `ClientError`; its `mayHaveTakenEffect` says whether a failed write
 * may have been done. A call that its `signal` ends rejects with the reason of the signal.
 *
 * ```ts ignore
 * import { connect } from "@drafty/drafty/client";
 *
 * await using client = await connect("127.0.0.1:9001");
 * await client.put("colour", "green");
 * console.log((await client.get("colour"))?.text);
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
   * The database of this name in the same cluster. Its keys are tuples; `openKv` and `Deno.openKv` see the same data.
   */
  database(name: string = DEFAULT_DATABASE, options?: never): Client {
    validateOptions("database()", options, {});
    return new Client(this.#calls, checkedDatabase(name));
  }

  /** The databases that exist. */
  async databases(options?: CallOptions): Promise<DatabaseInfo[]> {
    validateOptions("databases()", options, CALL_OPTIONS);
    const spaces = await this.#calls.spaces(options);
    return spaces.filter(({ space }) => space !== "" && space !== LOCK_SPACE)
      .map(({ space, pairCount, sizeBytes }) => ({ name: space, keyCount: pairCount, sizeBytes }));
  }

  /** Removes a database and all its entries. That of the locks is refused. */
  async dropDatabase(name: string, options?: CallOptions): Promise<void> {
    validateOptions("dropDatabase()", options, CALL_OPTIONS);
    // A holder watches only its lease, which would stay. It would go on beside the next holder.
    if (name === LOCK_SPACE) {
      throw new RequestError(
        `database ${name} has the queues of all locks, and no holder would learn of its loss; ` +
          "end the holder of a lock, and the lock goes with its lease",
      );
    }
    const { result } = await this.#calls.command("dropSpace", { space: checkedDatabase(name) }, options);
    if (result.status !== "done") throw refusedBy(result);
  }

  /**
   * Returns the entry, or undefined if the key does not exist. Linearizable unless `stale` is set.
   */
  async get(key: Key, options?: ReadOptions): Promise<Entry | undefined> {
    validateOptions("get()", options, GET_OPTIONS);
    const bytes = keyBytes(this.databaseName, key);
    const range = { from: bytes, before: nextKey(bytes), limit: 1, reverse: false, select: "pairs" } as const;
    const { ranges } = await this.#calls.read({ space: this.databaseName, ranges: [range] }, options);
    const pair = ranges[0]?.pairs[0];
    return pair && new Entry(pair);
  }

  /** Sets a key, whatever its value was. To check the old value first, use `atomic()`. */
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
      return { version: versionstampOf(index) };
    }
    const { ttlMs, expiresAt, lease } = options ?? {};
    const lifetime = { ttlMs, expiresAt, lease };
    return await this.#done(this.atomic().set(key, { value: bytes, encoding }, lifetime), options);
  }

  /** Removes a key if it exists. */
  async delete(key: Key, options?: CallOptions): Promise<{ readonly version: string }> {
    validateOptions("delete()", options, CALL_OPTIONS);
    return await this.#done(this.atomic().delete(key), options);
  }

  /**
   * Removes all entries of a range, some thousand at a time: others can see a part of them gone. Resolves to the number
   * of entries removed. If it fails after a part, the error is an `OutcomeUnknownError`.
   */
  async deleteRange(selector: Selector, options?: CallOptions): Promise<number> {
    validateOptions("deleteRange()", options, CALL_OPTIONS);
    const range = { space: this.databaseName, ...boundsToDelete(this.databaseName, selector) };
    let count = 0;
    try {
      for (;;) {
        const { result } = await this.#calls.command("deleteSome", range, options);
        if (result.status !== "done") throw refusedBy(result);
        count += result.deletedCount;
        if (!result.hasMore) return count;
      }
    } catch (error) {
      if (count === 0 || !(error instanceof ClientError)) throw error;
      throw new OutcomeUnknownError(
        `${count} entries are removed, and the rest may not be: ${error.message}`,
      );
    }
  }

  /** Begins an atomic operation: checks and writes of which all are done, or none. */
  atomic(options?: never): AtomicOperation {
    validateOptions("atomic()", options, {});
    return new AtomicOperation(this.#calls, this.databaseName);
  }

  /** The entries of a range, in the order of their keys' bytes: walk them with `for await`. */
  list(selector: Selector = {}, options: ListOptions = {}): EntryList {
    validateOptions("list()", options, LIST_OPTIONS);
    return new EntryList(this.#calls, this.databaseName, selector, options);
  }

  /** The number of entries in a range. */
  async count(selector: Selector = {}, options?: CallOptions): Promise<number> {
    validateOptions("count()", options, CALL_OPTIONS);
    const range = {
      ...boundsOf(this.databaseName, selector),
      limit: 0,
      reverse: false,
      select: "count",
    } as const;
    const { ranges } = await this.#calls.read({ space: this.databaseName, ranges: [range] }, options);
    return ranges[0]?.count ?? 0;
  }

  /** Reads up to ten ranges as they are at one moment. Memory holds all their entries. */
  async getRanges(selectors: readonly Selector[], options?: CallOptions): Promise<RangesResult> {
    validateOptions("getRanges()", options, CALL_OPTIONS);
    const ranges = selectors.map((selector) => {
      return { ...boundsOf(this.databaseName, selector), limit: 0, reverse: false, select: "pairs" } as const;
    });
    const read = await this.#calls.read({ space: this.databaseName, ranges }, options);
    return {
      version: versionstampOf(read.version),
      ranges: read.ranges.map(({ pairs }) => pairs.map((pair) => new Entry(pair))),
    };
  }

  /**
   * Every change after a version, or from this call on. The changes come in order and each comes
   * once, even when nodes fail. Fails with a `CompactedError` if the nodes no longer keep the next change.
   */
  watch(watched: WatchSelector = {}, options: WatchOptions = {}): Watcher {
    const kind = kindOf(watched);
    if (kind !== "an object") {
      throw new RequestError(`what to watch is ${kind}; give { keys }, { prefix }, or { start, end }`);
    }
    validateOptions("watch()", watched, WATCHED_OPTIONS);
    validateOptions("watch()", options, WATCH_OPTIONS);
    const { after, signal, onStatus } = options;
    const { keys = [], ...selector } = watched;
    if (!Array.isArray(keys)) {
      throw new RequestError(`watch(): keys must be an array, got ${kindOf(keys)}`, "invalidOption");
    }
    const isRange = Object.values(selector).some((bound) => bound !== undefined);
    // A list that happens to be empty must not turn into all keys.
    if (watched.keys?.length === 0 && !isRange) {
      throw new RequestError("keys is empty; give some, or leave it out to watch all");
    }
    const watch = {
      space: this.databaseName,
      keys: keys.map((key) => keyBytes(this.databaseName, key)),
      ranges: isRange ? [boundsOf(this.databaseName, selector)] : [],
      afterVersion: afterVersionOf(after),
    };
    return new Watcher(new NewsWalk(this.#calls, watch, signal, onStatus));
  }

  /**
   * Asks for a lease, which renews itself. Entries that are set with it go when it ends, or some time after this
   * program has died.
   */
  async lease(options?: LeaseOptions): Promise<Lease> {
    validateOptions("lease()", options, LEASE_OPTIONS);
    return await Lease.grant(this.#calls, options);
  }

  /** Waits for the lock of this name. The lock is held until it is released or lost. */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    validateOptions("lock()", options, LOCK_OPTIONS);
    return await this.#locks.take(name, options);
  }

  /**
   * Calls `lead` each time this program becomes the leader, that is, when it gets the lock of this name. If it loses
   * the lock, it waits for it again. Resolves to what `lead` returns while it still has the lock.
   */
  async elect<Result>(
    name: string,
    lead: (lock: Lock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    validateOptions("elect()", options, LOCK_OPTIONS);
    return await this.#locks.elect(name, lead, options);
  }

  /** Who holds the lock of this name, or leads by it; undefined if nobody does. */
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

  async #done(operation: AtomicOperation, options?: CallOptions): Promise<{ readonly version: string }> {
    const committed = await operation.commit(pickCallOptions(options));
    if (!committed.ok) throw new ProtocolError("the node says that a check failed, but the write had none");
    return { version: committed.version };
  }
}
