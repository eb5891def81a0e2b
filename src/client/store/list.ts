/**
 * Paginated range iteration.
 *
 * @module
 */
import { formatVersionstamp, type Range, type StoredEntry } from "../../../packraft/mod.ts";
import { checkInteger, pickReadOptions, type ReadOptions } from "../options.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import { nextKey, type Selector, selectorBounds } from "./keys.ts";

/** Options for `client.list()`. */
export interface ListOptions extends ReadOptions {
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
   * default, each page is a separate read.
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
  readonly #calls: StoreCalls;
  readonly #database: string;
  readonly #selector: Selector;
  readonly #options: ListOptions;
  #version = Infinity;

  /** Use `client.list()`. */
  constructor(calls: StoreCalls, database: string, selector: Selector, options: ListOptions) {
    const { limit, pageSize } = options;
    if (limit !== undefined) checkInteger("limit", limit, 1);
    if (pageSize !== undefined) checkInteger("pageSize", pageSize, 1);
    this.#calls = calls;
    this.#database = database;
    this.#selector = selector;
    this.#options = options;
  }

  /**
   * The store version of the first page. A watch from this version misses nothing, but may repeat changes
   * that later pages already reflect.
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
    this.#version = Infinity;
    for await (const entries of consistent ? this.#stream(range) : this.#pages(range)) {
      for (const entry of entries) {
        this.#options.signal?.throwIfAborted();
        yield new Entry(entry);
      }
    }
  }

  /** Collects all entries in memory. */
  async toArray(): Promise<Entry<T>[]> {
    const entries: Entry<T>[] = [];
    for await (const entry of this) entries.push(entry);
    return entries;
  }

  async *#stream(range: Range): AsyncGenerator<readonly StoredEntry[], void> {
    const read = { database: this.#database, ranges: [range] };
    for await (const { entries, version } of this.#calls.readStream(read, pickReadOptions(this.#options))) {
      this.#version = version;
      yield entries;
    }
  }

  async *#pages(range: Range): AsyncGenerator<readonly StoredEntry[], void> {
    const { pageSize = DEFAULT_PAGE_SIZE } = this.#options;
    let { from, before } = range;
    let left = range.limit === 0 ? Infinity : range.limit;
    for (;;) {
      const page = { ...range, from, before, limit: Math.min(left, pageSize) };
      const { version, ranges } = await this.#calls.read(
        { database: this.#database, ranges: [page] },
        pickReadOptions(this.#options),
      );
      const { entries = [], hasMore = false } = ranges[0] ?? {};
      // Keep the oldest version, or a watch would miss changes to earlier pages. A stale page can be older
      // than the first.
      this.#version = Math.min(this.#version, version);
      const lastKey = entries.at(-1)?.key.slice(); // the consumer may modify the key
      yield entries;
      left -= entries.length;
      if (!hasMore || left <= 0 || lastKey === undefined) return;
      if (range.reverse) before = lastKey;
      else from = nextKey(lastKey);
    }
  }
}
