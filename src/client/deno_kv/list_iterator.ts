/**
 * Batched range iteration with Deno KV's resumable cursors.
 *
 * @module
 */
import type { KeyRange, StoredEntry } from "../../../packraft/mod.ts";
import type { TimeSlice } from "../store/time_slice.ts";
import { toListedEntry } from "./entries.ts";
import { checkedSelector, Selection } from "./selector.ts";
import type { KvEntry, KvListOptions, KvListSelector } from "./types.ts";

const DEFAULT_BATCH = 100;
const MAX_DEFAULT_BATCH = 500;

export type ReadBatch = (
  range: KeyRange,
  limit: number,
  isReverse: boolean,
) => Promise<readonly StoredEntry[]>;

/**
 * The result of `kv.list()`, equivalent to `Deno.KvListIterator`.
 *
 * @example Pagination
 * ```ts ignore
 * for (const name of ["ada", "bob"]) await kv.set(["users", name], name);
 * const page = kv.list({ prefix: ["users"] }, { limit: 1 });
 * for await (const { value } of page) console.log(value); // ada
 * const rest = kv.list({ prefix: ["users"] }, { cursor: page.cursor });
 * for await (const { value } of rest) console.log(value); // bob
 * ```
 */
export class KvListIterator<T> implements AsyncIterableIterator<KvEntry<T>> {
  readonly #timeSlice: TimeSlice;
  readonly #readBatch: ReadBatch;
  readonly #parts: ReturnType<typeof checkedSelector>;
  readonly #limit: number;
  readonly #batchSize: number;
  readonly #isReverse: boolean;
  #selection: Selection | undefined;
  /** The cursor, or the key to compute it from. Most loops never ask for it. */
  #position: string | Uint8Array | undefined;
  /**
   * The entries that have been fetched but not yet yielded. They are in reverse order, so the next is last.
   */
  #batch: StoredEntry[] = [];
  #isLastBatch = false;
  #count = 0;

  /** @ignore Use `kv.list()`. */
  constructor(timeSlice: TimeSlice, readBatch: ReadBatch, selector: KvListSelector, options: KvListOptions) {
    const { limit, cursor, reverse } = options;
    checkPositive("Limit", limit);
    checkPositive("batchSize", options.batchSize ?? undefined);
    this.#timeSlice = timeSlice;
    this.#readBatch = readBatch;
    this.#parts = checkedSelector(selector);
    this.#limit = limit ?? Infinity;
    const batchSize = options.batchSize ?? limit ?? DEFAULT_BATCH;
    this.#batchSize = options.batchSize === undefined ? Math.min(batchSize, MAX_DEFAULT_BATCH) : batchSize;
    this.#isReverse = reverse === true;
    this.#position = cursor || undefined;
  }

  /**
   * The position after the latest entry. To resume there, pass the cursor to `list()` with the same selector.
   * Empty once the range is exhausted. Throws before the first iteration, unless `list()` was given a cursor.
   */
  get cursor(): string {
    const position = this.#position;
    if (position === undefined) throw new Error("Cannot get cursor before first iteration");
    return typeof position === "string" ? position : this.#selection!.cursorAt(position);
  }

  /** Returns the next entry, fetching another batch if necessary. */
  async next(): Promise<IteratorResult<KvEntry<T>, undefined>> {
    if (this.#timeSlice.isOver) await this.#timeSlice.pause();
    if (this.#count >= this.#limit) return { done: true, value: undefined };
    this.#selection ??= new Selection(this.#parts);
    if (this.#batch.length === 0 && !this.#isLastBatch) {
      const range = this.#selection.after(
        this.#position === undefined ? undefined : this.cursor,
        this.#isReverse,
      );
      const entries = await this.#readBatch(range, this.#batchSize, this.#isReverse);
      this.#batch = entries.toReversed();
      this.#isLastBatch = entries.length < this.#batchSize;
    }
    const entry = this.#batch.pop();
    if (entry === undefined) {
      this.#position = "";
      this.#isLastBatch = true;
      return { done: true, value: undefined };
    }
    this.#position = entry.key;
    this.#count++;
    return { done: false, value: toListedEntry(entry) };
  }

  /** Returns this iterator itself. */
  [Symbol.asyncIterator](): AsyncIterableIterator<KvEntry<T>> {
    return this;
  }
}

function checkPositive(name: string, value: number | undefined): void {
  if (value === undefined || (Number.isInteger(value) && value > 0)) return;
  throw new Error(`${name} must be a positive integer: received ${value}`);
}
