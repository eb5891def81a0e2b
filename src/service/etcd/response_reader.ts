/**
 * Reads the keys of one response.
 *
 * A range of 100 MiB should not be built in memory, but a gRPC message starts with its length, so nothing can
 * be sent until the size is known. A first pass therefore only measures the entries, and a second reads them
 * again, slice by slice, while the response is sent. Both read the same position in history, so writes in
 * between do not change the size. A small response skips this and is encoded immediately.
 *
 * @module
 */
import { compareBytes, ETCD_DATABASE, type HistoryEntry, type HistoryPage } from "../../../packraft/mod.ts";
import {
  EMPTY,
  historyError,
  MAX_SORTED_KEYS,
  MAX_SORTED_VALUE_BYTES,
  type RangeRequest,
  type RangeResponse,
  TimeoutError,
  toHistoryRead,
  toUnsigned,
} from "../../calls/mod.ts";
import { RangeRead } from "../../kv/mod.ts";
import type { ResponsePermit, StoreService } from "../store_service.ts";
import { readKeys, readPage, readRange, ReadSize, RetainedRead, type SliceReader } from "./retained_read.ts";
import type { PendingRead } from "./transaction.ts";
import type { Presence } from "../requests/mod.ts";

/**
 * The most bytes of entries that a response with a streamer holds in memory until it is sent. A range that
 * does not fit is read while the response is being sent.
 */
const MAX_INLINE_BYTES = 15 * 1024;
/**
 * The maximum size of a response's entries: the 2 GiB that gRPC's clients accept, less room for the other
 * fields.
 */
const MAX_RESPONSE_BYTES = 2 ** 31 - 2 ** 20;
/** The approximate memory overhead of the objects of one copied key. */
const KEY_BYTES = 200;

type Kind = PendingRead<never>["kind"];

/** Converts a slice of a response while its bytes, which are views of the store, are valid. */
export type EntryEncoder<Kv> = (entries: readonly HistoryEntry[], kind: Kind) => Kv[];

export interface EntryStreamer<Kv> {
  /** Whether the client has left. */
  readonly isClosed: boolean;
  /** The encoded size in bytes. */
  measure(entries: readonly HistoryEntry[], kind: Kind): number;
  /**
   * Returns a placeholder for entries that are read while the response is sent. The streamer must dispose the
   * read.
   */
  defer(read: RetainedRead<HistoryEntry>, kind: Kind): Kv;
}

export interface EtcdOptions<Kv> {
  readonly timeoutMs?: number;
  readonly presence?: Presence;
  /** Acquired before a large range is sorted in memory. The caller releases it. */
  readonly permit?: ResponsePermit;
  /**
   * Sends large results without holding them in memory. Without a streamer, the whole response is built in
   * memory.
   */
  readonly streamer?: EntryStreamer<Kv>;
}

export class ResponseReader<Kv> {
  readonly #store: StoreService;
  readonly #encode: EntryEncoder<Kv>;
  readonly #options: EtcdOptions<Kv>;
  #inlineBytes = 0;
  #measuredBytes = 0;
  #sortedCount = 0;

  constructor(store: StoreService, encode: EntryEncoder<Kv>, options: EtcdOptions<Kv>) {
    this.#store = store;
    this.#encode = encode;
    this.#options = options;
  }

  /**
   * Reads a range for the response.
   *
   * @param position the undo log position of a transaction's operation, or 0 outside a transaction
   */
  async read(kind: Kind, request: RangeRequest, position: number): Promise<RangeResponse<Kv>> {
    const isByKey = (request.sortTarget ?? "key") === "key";
    const read = toHistoryRead(ETCD_DATABASE, isByKey ? request : toUnsorted(request), position);
    const isSorted = !isByKey && read.select !== "count";
    this.#store.authorize("readHistory", read);
    const scan = new RangeRead(read);
    const options = { timeoutMs: this.#options.timeoutMs, stale: position > 0 || request.serializable };
    return await this.#store.reader.read(options, () => {
      const page = this.#readPage(scan);
      if (scan.done && this.#inlineBytes + scan.returnedBytes <= MAX_INLINE_BYTES) {
        this.#inlineBytes += scan.returnedBytes;
        const { revision, kvs, more, count } = sortRange(request, toResponse(page, page.entries));
        return { revision, kvs: kvs.length > 0 ? this.#encode(kvs, kind) : [], more, count };
      }
      const size = new ReadSize();
      size.heldBytes += read.from.length + read.before.length;
      if (!isSorted) this.#measure(size, page.entries, kind);
      const release = this.#store.machine.retainHistory(ETCD_DATABASE, scan.position);
      const rest = isSorted
        ? this.#readSorted(request, scan, page.revision)
        : this.#readRest(kind, scan, size, toResponse(page, []));
      return rest.finally(release);
    });
  }

  async #readRest(
    kind: Kind,
    scan: RangeRead,
    size: ReadSize,
    response: RangeResponse<Kv>,
  ): Promise<RangeResponse<Kv>> {
    while (!scan.done) {
      response = await this.#runSlice(() => {
        const page = this.#readPage(scan);
        this.#measure(size, page.entries, kind);
        return toResponse(page, []);
      });
    }
    return {
      ...response,
      kvs: await this.#defer(kind, scan.position, readRange(scan.repeat({ skipCount: true })), size),
    };
  }

  /**
   * Reads a range that is sorted by something other than the key. Sorting needs all keys in memory, so this
   * first acquires the response's permit, and holds no entries while it waits.
   */
  async #readSorted(request: RangeRequest, first: RangeRead, revision: number): Promise<RangeResponse<Kv>> {
    await this.#options.permit?.acquire();
    const scan = first.repeat({ select: request.sortTarget === "value" ? "entries" : "keys" });
    const entries: HistoryEntry[] = [];
    let valueBytes = 0;
    const collect = () => {
      const page = this.#readPage(scan);
      for (const { value } of page.entries) valueBytes += value.length;
      if (valueBytes > MAX_SORTED_VALUE_BYTES) throw historyError("sortTooLarge", valueBytes);
      entries.push(...copyEntries(page.entries));
      return scan.done ? sortRange(request, toResponse(page, entries)) : undefined;
    };
    let sorted: RangeResponse | undefined;
    while (sorted === undefined) sorted = await this.#runSlice(collect);
    const keys = sorted.kvs.map(({ key }) => key);
    // The limit applies to the total over all ranges of a transaction, whose sorted keys are in memory
    // together.
    if ((this.#sortedCount += keys.length) > MAX_SORTED_KEYS) {
      throw historyError("sortTooLarge", this.#sortedCount);
    }
    const open = () => readKeys(keys, scan.position, request.keysOnly);
    using sizing = new RetainedRead(this.#store, scan.position, open());
    const { size } = sizing;
    while (await sizing.next((entries) => this.#measure(size, entries, "range")));
    size.heldBytes += keys.reduce((sum, { length }) => sum + KEY_BYTES + length, 0);
    return { ...sorted, revision, kvs: await this.#defer("range", scan.position, open(), size) };
  }

  async #defer(
    kind: Kind,
    position: number,
    readSlice: SliceReader<HistoryEntry>,
    size: ReadSize,
  ): Promise<Kv[]> {
    if (size.totalBytes === 0) return [];
    const read = new RetainedRead(this.#store, position, readSlice, size);
    const { streamer } = this.#options;
    if (streamer !== undefined) return [streamer.defer(read, kind)];
    using _ = read;
    const slices: Kv[][] = [];
    for (let slice; (slice = await read.next((entries) => this.#encode(entries, kind)));) slices.push(slice);
    return slices.flat();
  }

  #measure(size: ReadSize, entries: readonly HistoryEntry[], kind: Kind): ReadSize {
    const { streamer } = this.#options;
    if (streamer?.isClosed) throw new TimeoutError("the request was cancelled");
    const sizeBytes = streamer?.measure(entries, kind) ?? entries.length;
    if ((this.#measuredBytes += sizeBytes) > MAX_RESPONSE_BYTES) throw historyError("responseTooLarge");
    size.add(sizeBytes);
    return size;
  }

  #readPage(scan: RangeRead): HistoryPage {
    return readPage(scan, this.#store.machine.histories.get(ETCD_DATABASE));
  }

  #runSlice<Result>(work: () => Result): Promise<Result> {
    return this.#store.reader.runSlice("bulk", work);
  }
}

function toResponse<Kv>({ revision, hasMore, count }: HistoryPage, kvs: readonly Kv[]): RangeResponse<Kv> {
  return { revision, kvs, more: hasMore, count };
}

export function copyEntries(entries: readonly HistoryEntry[]): HistoryEntry[] {
  return entries.map(copyEntry);
}

/** Copies an entry's key and value, which may be views of the store's memory. */
export function copyEntry<Entry extends Pick<HistoryEntry, "key" | "value">>(entry: Entry): Entry {
  return { ...entry, key: entry.key.slice(), value: entry.value.slice() };
}

/**
 * Converts a sorted range request into the read that supplies `sortRange` with its input. The store filters
 * and counts, but orders only by key.
 */
function toUnsorted(request: RangeRequest): RangeRequest {
  const limit = Math.min(countKeysToSort(request), MAX_SORTED_KEYS);
  return {
    ...request,
    limit,
    sortOrder: "none",
    keysOnly: request.keysOnly && request.sortTarget !== "value",
  };
}

/**
 * The number of keys that must be read and sorted; Infinity for the whole range. Given a sort target but no
 * order or filter, etcd sorts only the first `limit + 1` keys.
 */
function countKeysToSort(request: RangeRequest): number {
  const { sortOrder = "none", limit = 0 } = request;
  const hasFilter = request.minModRevision || request.maxModRevision || request.minCreateRevision ||
    request.maxCreateRevision;
  return sortOrder === "none" && limit > 0 && !hasFilter ? limit + 1 : Infinity;
}

/** Sorts a range's entries by the request's sort target, and applies its limit. Ties stay in key order. */
function sortRange(request: RangeRequest, response: RangeResponse): RangeResponse {
  const { sortTarget = "key", sortOrder, keysOnly } = request;
  if (sortTarget === "key") return response;
  if (response.more && countKeysToSort(request) > MAX_SORTED_KEYS) {
    throw historyError("sortTooLarge", response.count);
  }
  const valueBytes = sortTarget === "value"
    ? response.kvs.reduce((sum, { value }) => sum + value.length, 0)
    : 0;
  if (valueBytes > MAX_SORTED_VALUE_BYTES) throw historyError("sortTooLarge", valueBytes);
  const sign = sortOrder === "descend" ? -1 : 1;
  const kvs = response.kvs
    .toSorted((a, b) =>
      sign * (sortTarget === "value" ? compareBytes(a.value, b.value) : a[sortTarget] - b[sortTarget])
    )
    .slice(0, toUnsigned(request.limit) || Infinity)
    .map((entry) => keysOnly ? { ...entry, value: EMPTY } : entry);
  return { ...response, kvs, more: kvs.length < response.kvs.length };
}
