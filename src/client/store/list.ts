/**
 * Paginated range iteration.
 *
 * @module
 */
import { formatVersionstamp, type Range } from "../../../packraft/mod.ts";
import {
  checkInteger,
  Entry,
  type EntryFields,
  type GetOptions,
  nextKey,
  type ParsedPoint,
  parsePoint,
  pickReadOptions,
  readPast,
  type Selector,
  selectorBounds,
} from "../../calls/mod.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { nameError } from "../operation_names.ts";

/** Options for `client.list()`. */
export interface ListOptions extends GetOptions {
  /** The maximum number of entries. Default: unlimited. */
  readonly limit?: number | undefined;
  /** Lists in descending key order. */
  readonly reverse?: boolean | undefined;
  /** Returns entries with empty values. */
  readonly keysOnly?: boolean | undefined;
  /** Entries per request. Default: 100. */
  readonly pageSize?: number | undefined;
  /**
   * Reads the whole range at a single point in time, on a dedicated connection and without failover. By
   * default, each page is a separate read. A list with `at` is always consistent.
   */
  readonly consistent?: boolean | undefined;
}

const DEFAULT_PAGE_SIZE = 100;

/**
 * The result of `client.list()`. Iterate it with `for await`, or call `toArray()`.
 *
 * @example List, then watch without a gap
 * ```ts ignore
 * const list = client.list({ prefix: "jobs/" });
 * console.log((await list.toArray()).length); // 0
 * await client.put("jobs/1", "queued");
 * for await (const event of client.watch({ prefix: "jobs/" }, { after: list.version })) {
 *   console.log(event.keyText); // jobs/1
 *   break;
 * }
 * ```
 */
export class EntryList<T = unknown> implements AsyncIterable<Entry<T>> {
  readonly #calls: RpcCalls;
  readonly #database: string;
  readonly #selector: Selector;
  readonly #options: ListOptions;
  readonly #at: ParsedPoint | undefined;
  #version = Infinity;

  /** @ignore Use `client.list()`. */
  constructor(calls: RpcCalls, database: string, selector: Selector, options: ListOptions) {
    const { limit, pageSize } = options;
    if (limit !== undefined) checkInteger("limit", limit, 1);
    if (pageSize !== undefined) checkInteger("pageSize", pageSize, 1);
    this.#calls = calls;
    this.#database = database;
    this.#selector = selector;
    this.#options = options;
    this.#at = options.at === undefined ? undefined : parsePoint("at", options.at);
  }

  /**
   * The store version of the first page, or of `at`. A watch from this version misses nothing, but may repeat
   * changes that later pages already reflect.
   */
  get version(): string {
    return formatVersionstamp(this.#version === Infinity ? 0 : this.#version);
  }

  /** Yields the entries in order, fetching pages on demand. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Entry<T>, void> {
    const { reverse = false, keysOnly = false, limit = 0, consistent = false } = this.#options;
    const range: Range = {
      ...selectorBounds(this.#database, this.#selector),
      limit,
      reverse,
      select: keysOnly ? "keys" : "entries",
    };
    const { timeSlice } = this.#calls;
    this.#version = Infinity;
    try {
      for await (const entries of consistent && !this.#at ? this.#stream(range) : this.#pages(range)) {
        for (const entry of entries) {
          this.#options.signal?.throwIfAborted();
          yield new Entry(entry, this.#database);
          if (timeSlice.isOver) await timeSlice.pause();
        }
      }
    } catch (error) {
      throw nameError("list", error);
    }
  }

  /** Collects all entries in memory. */
  async toArray(): Promise<Entry<T>[]> {
    const entries: Entry<T>[] = [];
    for await (const entry of this) entries.push(entry);
    return entries;
  }

  async *#stream(range: Range): AsyncGenerator<readonly EntryFields[], void> {
    const read = { database: this.#database, ranges: [range] };
    for await (const { entries, version } of this.#calls.readStream(read, pickReadOptions(this.#options))) {
      this.#version = version;
      yield entries;
    }
  }

  async #readPage(range: Range) {
    const options = pickReadOptions(this.#options);
    if (this.#at) return await readPast(this.#calls, this.#database, range, this.#at, options);
    const { version, ranges } = await this.#calls.read(
      { database: this.#database, ranges: [range] },
      options,
    );
    return { version, ...ranges[0] };
  }

  async *#pages(range: Range): AsyncGenerator<readonly EntryFields[], void> {
    const { pageSize = DEFAULT_PAGE_SIZE } = this.#options;
    let { from, before } = range;
    let left = range.limit === 0 ? Infinity : range.limit;
    for (;;) {
      const page = { ...range, from, before, limit: Math.min(left, pageSize) };
      const { version, entries = [], hasMore } = await this.#readPage(page);
      // Keep the lowest version of any page, or a watch that starts from it would miss changes to that page.
      // With stale reads, a later page can be older than the first.
      this.#version = Math.min(this.#version, version);
      const lastKey = entries.at(-1)?.key;
      yield entries;
      left -= entries.length;
      if (!hasMore || left <= 0 || lastKey === undefined) return;
      if (range.reverse) before = lastKey;
      else from = nextKey(lastKey);
    }
  }
}
