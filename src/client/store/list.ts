/**
 * Walks a range in the order of its keys, page by page.
 *
 * @module
 */
import { type Range, type StoredPair, versionstampOf } from "../../../packraft/mod.ts";
import { type CallOptions, checkWhole, pickCallOptions } from "../options.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import { boundsOf, nextKey, type Selector } from "./keys.ts";

/** Which part of a range is listed, and how. */
export interface ListOptions extends CallOptions {
  /** The greatest number of entries. By default there is no limit. */
  readonly limit?: number | undefined;
  /** Whether the last key comes first. */
  readonly reverse?: boolean | undefined;
  /** Whether the values are left out; they are empty then. */
  readonly keysOnly?: boolean | undefined;
  /** How many entries one request fetches. By default 100. */
  readonly pageSize?: number | undefined;
  /**
   * Whether all entries are as they were at one moment. The list then has a connection of its own, and fails if the
   * node goes away. By default each page shows a moment of its own, and another node can serve the next page.
   */
  readonly consistent?: boolean | undefined;
}

const DEFAULT_PAGE_SIZE = 100;

/** Entries in order: walk it with `for await`. */
export class EntryList implements AsyncIterable<Entry> {
  readonly #calls: StoreCalls;
  readonly #space: string;
  readonly #selector: Selector;
  readonly #options: ListOptions;
  #version = Infinity;

  /** Use `store.list()`. */
  constructor(calls: StoreCalls, space: string, selector: Selector, options: ListOptions) {
    const { limit, pageSize } = options;
    if (limit !== undefined) checkWhole("limit", limit, 1);
    if (pageSize !== undefined) checkWhole("pageSize", pageSize, 1);
    this.#calls = calls;
    this.#space = space;
    this.#selector = selector;
    this.#options = options;
  }

  /**
   * The version of the store when the first page was read. A watch after it misses nothing. It repeats the changes that
   * were made while the other pages were read.
   */
  get version(): string {
    return versionstampOf(this.#version === Infinity ? 0 : this.#version);
  }

  /** The entries in their order. The list fetches the next page when the loop needs it. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Entry, void> {
    const { reverse = false, keysOnly = false, limit = 0, consistent = false } = this.#options;
    const range: Range = {
      ...boundsOf(this.#space, this.#selector),
      limit,
      reverse,
      select: keysOnly ? "keys" : "pairs",
    };
    this.#version = Infinity;
    for await (const pairs of consistent ? this.#stream(range) : this.#pages(range)) {
      for (const pair of pairs) {
        this.#options.signal?.throwIfAborted();
        yield new Entry(pair);
      }
    }
  }

  /** All entries, in an array. */
  async toArray(): Promise<Entry[]> {
    const entries: Entry[] = [];
    for await (const entry of this) entries.push(entry);
    return entries;
  }

  async *#stream(range: Range): AsyncGenerator<readonly StoredPair[], void> {
    const read = { space: this.#space, ranges: [range] };
    for await (const { pairs, version } of this.#calls.readStream(read, pickCallOptions(this.#options))) {
      this.#version = version;
      yield pairs;
    }
  }

  async *#pages(range: Range): AsyncGenerator<readonly StoredPair[], void> {
    const { pageSize = DEFAULT_PAGE_SIZE } = this.#options;
    let { from, before } = range;
    let left = range.limit === 0 ? Infinity : range.limit;
    for (;;) {
      const page = { ...range, from, before, limit: Math.min(left, pageSize) };
      const { version, ranges } = await this.#calls.read(
        { space: this.#space, ranges: [page] },
        pickCallOptions(this.#options),
      );
      const { pairs = [], hasMore = false } = ranges[0] ?? {};
      // The version of the last page would be wrong: a watch after it would miss later changes to earlier pages. A
      // stale page may be older still.
      this.#version = Math.min(this.#version, version);
      const lastKey = pairs.at(-1)?.key.slice(); // the reader may change its key
      yield pairs;
      left -= pairs.length;
      if (!hasMore || left <= 0 || lastKey === undefined) return;
      if (range.reverse) before = lastKey;
      else from = nextKey(lastKey);
    }
  }
}
