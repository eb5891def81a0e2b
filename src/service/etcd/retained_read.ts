/**
 * Reads from a fixed position of etcd's history at the pace of a client. The node retains what such a read
 * needs across compactions, within the bounds in `src/kv/history/retention.ts`.
 *
 * @module
 */
import { ETCD_DATABASE, type HistoryEntry } from "../../../packraft/mod.ts";
import { clientClosed, EMPTY, historyError } from "../../calls/mod.ts";
import type { History, RangeRead } from "../../kv/mod.ts";
import type { StoreService } from "../store_service.ts";

const SLICE_ITEMS = 512;
const SLICE_BYTES = 128 * 1024;
/** An upper bound for the bytes that encoding adds to an entry's key and value. */
const ENTRY_BYTES = 80;
/**
 * The approximate memory of the objects of one `RetainedRead`. A transaction's response can have hundreds of
 * reads.
 */
const READ_BYTES = 1_536;

/**
 * Reads the next slice of items, which is about a millisecond of work. Returns undefined at the end. A slice
 * may be empty, and its bytes are views of the store.
 */
export type SliceReader<Item> = (history: History) => readonly Item[] | undefined;

/** The encoded size of a read, as measured by a first pass before the response is sent. */
export class ReadSize {
  totalBytes = 0;
  /**
   * The encoded size of the largest piece: a slice of a range read's entries, or one event of a watch
   * response.
   */
  largestBytes = 0;
  /** Memory that the read holds besides its current slice. */
  heldBytes = READ_BYTES;

  add(sizeBytes: number): void {
    this.totalBytes += sizeBytes;
    this.largestBytes = Math.max(this.largestBytes, sizeBytes);
  }
}

/**
 * A read of etcd's history that proceeds in slices, and keeps the changes that it needs available on this
 * node, within a memory limit. It must be disposed.
 */
export class RetainedRead<Item> implements Disposable {
  readonly size: ReadSize;
  readonly #store: StoreService;
  readonly #position: number;
  readonly #readSlice: SliceReader<Item>;
  #release: (() => void) | undefined;

  /** The caller has authorized the read. */
  constructor(store: StoreService, position: number, readSlice: SliceReader<Item>, size = new ReadSize()) {
    this.size = size;
    this.#store = store;
    this.#position = position;
    this.#readSlice = readSlice;
    this.#release = store.reader.machine.retainHistory(ETCD_DATABASE, position);
  }

  /**
   * Reads the next non-empty slice and passes it to `convert` in the same scheduler step, while its bytes are
   * valid. Resolves to the converted slice, or to undefined at the end. Fails like `take`.
   */
  async next<Result extends object>(
    convert: (items: readonly Item[]) => Result,
  ): Promise<Result | undefined> {
    const step = () => {
      const items = this.take();
      return items && (items.length > 0 && convert(items));
    };
    for (;;) {
      const result = await this.#store.reader.runSlice("bulk", step);
      if (result !== false) return result;
    }
  }

  /**
   * Reads a slice now. @throws ClientError with the reason "compacted" if the position is no longer retained
   */
  take(): readonly Item[] | undefined {
    if (this.#release === undefined) throw clientClosed();
    const history = this.#store.machine.histories.get(ETCD_DATABASE)!;
    if (this.#position < history.log.readableStart) throw historyError("compacted");
    return this.#readSlice(history);
  }

  [Symbol.dispose](): void {
    this.#release?.();
    this.#release = undefined;
  }
}

export function readRange(scan: RangeRead): SliceReader<HistoryEntry> {
  return (history) => scan.done ? undefined : readPage(scan, history).entries;
}

/** @throws RejectedError */
export function readPage(scan: RangeRead, history: History | undefined): ReturnType<RangeRead["next"]> {
  const page = scan.next(history);
  if (page.status !== "ok") throw historyError(page.status);
  return page;
}

/**
 * Creates a reader of the entries that these keys had at `position` in the undo log. The keys must exist at
 * that position.
 */
export function readKeys(
  keys: readonly Uint8Array[],
  position: number,
  keysOnly = false,
): SliceReader<HistoryEntry> {
  return readEach(0, keys.length, estimateEntryBytes, (history, at) => {
    const entry = history.get(keys[at]!, position)!;
    return keysOnly ? { ...entry, value: EMPTY } : entry;
  });
}

/**
 * Creates a slice reader that calls `read` for the numbers in `[at, end)`, and skips those for which it
 * returns undefined.
 */
export function readEach<Item>(
  at: number,
  end: number,
  estimateBytes: (item: Item) => number,
  read: (history: History, at: number) => Item | undefined,
): SliceReader<Item> {
  return (history) => {
    if (at === end) return undefined;
    const items: Item[] = [];
    const stop = Math.min(end, at + SLICE_ITEMS);
    for (let sizeBytes = 0; at < stop; at++) {
      const item = read(history, at);
      if (item === undefined) continue;
      if ((sizeBytes += estimateBytes(item)) > SLICE_BYTES && items.length > 0) break;
      items.push(item);
    }
    return items;
  };
}

export function estimateEntryBytes(entry: HistoryEntry | undefined): number {
  return entry === undefined ? 0 : ENTRY_BYTES + entry.key.length + entry.value.length;
}
