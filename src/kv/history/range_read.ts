/**
 * Reads a range at a position, in slices. History makes a read view unnecessary: between slices a read holds only a
 * key and a position, which stay valid across writes and snapshot installs.
 *
 * @module
 */
import {
  compareBytes,
  HISTORY_PAGE,
  type HistoryEntry,
  type HistoryPage,
  type HistoryRead,
  isBetween,
  isSingleKey,
  nextKey,
} from "../../../packraft/mod.ts";
import { MAX_SMALL_RESPONSE_BYTES, PAUSE } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import type { ScanRange } from "../engine/entry_store.ts";
import { computeEntryBytes } from "../quota.ts";
import { encodeRecord } from "../results.ts";
import { SET } from "../watch/change_log.ts";
import type { History } from "./history.ts";
import { CREATED, NO_BYTES, parseKey, toLogRange } from "./undo_log.ts";

/** Each is about a millisecond of work. */
const SLICE_KEYS = 512;
const SLICE_CHANGES = 4_096;
const PAGE_BYTES = 256 * 1024;

/** @param findHistory called for every slice, because a snapshot may have replaced the state */
export function readRange(read: HistoryRead, findHistory: () => History | undefined): Iterable<Uint8Array> {
  if (isSingleKey(read)) {
    const page = new RangeRead(read).next(findHistory());
    if ((page.entries[0]?.value.length ?? 0) < MAX_SMALL_RESPONSE_BYTES) {
      return [encodeRecord(HISTORY_PAGE, page)];
    }
  }
  return readSlices(new RangeRead(read), findHistory);
}

function* readSlices(read: RangeRead, findHistory: () => History | undefined): Generator<Uint8Array> {
  const encodePage = () => encodeRecord(HISTORY_PAGE, read.next(findHistory()));
  yield encodePage();
  while (!read.done) {
    yield PAUSE;
    yield encodePage();
  }
}

class RangeRead {
  done = false;
  readonly #read: HistoryRead;
  /** The keys that have not been visited yet. */
  #rest: ScanRange;
  #revision = 0;
  #position = 0;
  #count = 0;
  #returnedCount = 0;
  #returnedBytes = 0;
  #hasMore = false;
  /** Once listing has stopped early, `#count` is the range's size at this position, which moves back to `#position`. */
  #countPosition: number | undefined;

  constructor(read: HistoryRead) {
    this.#read = read;
    this.#rest = { from: read.from, before: read.before, isReverse: read.reverse };
  }

  /** The entries are valid until the next write. */
  next(history: History | undefined): HistoryPage {
    const entries: HistoryEntry[] = [];
    const status = history === undefined ? "noHistory" : this.#step(history, entries);
    if (status !== "ok") this.done = true;
    return {
      status,
      revision: this.#revision,
      entries: status === "ok" ? entries : [],
      count: this.#count,
      hasMore: this.#hasMore,
    };
  }

  #step(history: History, page: HistoryEntry[]): HistoryPage["status"] {
    const { log } = history;
    const { revision, position, select, maxBytes } = this.#read;
    if (this.#revision === 0) {
      this.#revision = history.revision;
      const problem = history.checkRevision(revision);
      const isRetained = problem === "compacted" && position > 0 && revision >= history.trimmed.revision;
      if (problem !== undefined && !isRetained) return problem;
      this.#position = revision > 0 ? log.positionAfter("revision", revision) : position || log.end;
    }
    if (this.#position < log.start) return "compacted";
    if ((this.#countPosition ?? this.#position) > log.end) return "futureRevision";
    const onlyCounts = select === "count" && !isSingleKey(this.#read);
    if (!onlyCounts && !this.#hasMore) this.#list(history, page);
    if (onlyCounts || this.#hasMore) this.#countBackwards(history);
    return maxBytes > 0 && this.#returnedBytes > maxBytes ? "responseTooLarge" : "ok";
  }

  #list(history: History, page: HistoryEntry[]): void {
    const { limit, select } = this.#read;
    const { keys, isLast } = this.#findCandidates(history);
    const endBytes = this.#returnedBytes + PAGE_BYTES;
    for (const [at, key] of keys.entries()) {
      const entry = history.get(key, this.#position);
      if (entry === undefined) continue;
      if (select !== "count" && passesFilters(entry, this.#read)) {
        this.#hasMore = limit > 0 && this.#returnedCount === limit;
        if (this.#hasMore) return;
        const sizeBytes = computeEntryBytes(key.length + (select === "keys" ? 0 : entry.value.length), false);
        if (page.length > 0 && this.#returnedBytes + sizeBytes > endBytes) {
          return this.#resumeAfter(keys[at - 1] ?? key);
        }
        page.push(select === "keys" ? { ...entry, value: NO_BYTES } : entry);
        this.#returnedCount++;
        this.#returnedBytes += sizeBytes;
      }
      this.#count++;
    }
    if (isLast) this.done = true;
    else this.#resumeAfter(keys.at(-1) as Uint8Array);
  }

  #resumeAfter(key: Uint8Array): void {
    this.#rest = this.#read.reverse
      ? { ...this.#rest, before: key.slice() }
      : { ...this.#rest, from: nextKey(key) };
  }

  /** The next keys that may have existed at the position: the current ones and those that were deleted since. */
  #findCandidates({ entries, log }: History): { keys: Uint8Array[]; isLast: boolean } {
    const rest = this.#rest;
    if (isSingleKey(rest)) return { keys: [rest.from], isLast: true };
    const keys = (entries?.firstIn(rest, SLICE_KEYS, Infinity) ?? []).map(({ bytes }) => entryKey(bytes));
    if (this.#position === log.end) return { keys, isLast: keys.length < SLICE_KEYS };
    const changes = log.store.firstIn({ ...rest, ...toLogRange(rest) }, SLICE_KEYS, Infinity) ?? [];
    const compare = (a: Uint8Array, b: Uint8Array) =>
      rest.isReverse ? compareBytes(b, a) : compareBytes(a, b);
    // The slice ends where the first of the two lists was cut off.
    const [last] = [...keys.slice(SLICE_KEYS - 1), ...changes.slice(SLICE_KEYS - 1).map(parseKey)].sort(
      compare,
    );
    for (const change of changes) {
      const { version: position, encoding: kind } = change;
      if (position >= this.#position && kind !== SET && kind !== CREATED) keys.push(parseKey(change));
    }
    const unique = keys.sort(compare).filter((key, at) => compare(key, keys[at - 1] ?? NO_BYTES) !== 0);
    if (last === undefined) return { keys: unique, isLast: true };
    return { keys: [...unique.filter((key) => compare(key, last) < 0), last], isLast: false };
  }

  /** Takes the current count from the index and undoes later changes, so the cost is independent of the range's size. */
  #countBackwards({ entries, log }: History): void {
    if (this.#countPosition === undefined) {
      this.#countPosition = log.end;
      this.#count = entries?.countIn(this.#read) ?? 0;
    }
    const { from, before } = toLogRange(this.#read);
    const stop = Math.max(this.#position, this.#countPosition - SLICE_CHANGES);
    while (this.#countPosition > stop) {
      const { bytes, encoding: kind } = log.at(--this.#countPosition);
      if (kind !== SET && isBetween(entryKey(bytes), from, before)) this.#count += kind === CREATED ? -1 : 1;
    }
    this.done = stop === this.#position;
  }
}

function passesFilters({ modRevision, createRevision }: HistoryEntry, read: HistoryRead): boolean {
  return modRevision >= read.minModRevision && modRevision <= (read.maxModRevision || Infinity) &&
    createRevision >= read.minCreateRevision && createRevision <= (read.maxCreateRevision || Infinity);
}
