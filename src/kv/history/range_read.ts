/**
 * Reads a range at a position, in slices. History makes a read view unnecessary: between slices a read holds
 * only a key and a position, which stay valid across writes and snapshot installs.
 *
 * @module
 */
import {
  HISTORY_PAGE,
  type HistoryEntry,
  type HistoryPage,
  type HistoryRead,
  isBetween,
  isSingleKey,
  nextKey,
} from "../../../packraft/mod.ts";
import { MAX_SMALL_RESPONSE_BYTES, PAUSE } from "../../state_machine/mod.ts";
import type { ScanRange } from "../engine/entry_store.ts";
import { computeEntryBytes } from "../quota.ts";
import { encodeRecord } from "../results.ts";
import { SET } from "../watch/change_log.ts";
import type { History } from "./history.ts";
import { CREATED, NO_BYTES } from "./undo_log.ts";

/**
 * The most keys that one slice of a read visits. Like the other per-slice limits, it is about a millisecond
 * of work.
 */
const SLICE_KEYS = 512;
const SLICE_CHANGES = 4_096;
const PAGE_BYTES = 256 * 1024;

/** @param findHistory called for every slice, because a snapshot may have replaced the state */
export function readRange(read: HistoryRead, findHistory: () => History | undefined): Iterable<Uint8Array> {
  if (isSingleKey(read)) {
    const page = new RangeRead(read).nextForClient(findHistory());
    if ((page.entries[0]?.value.length ?? 0) < MAX_SMALL_RESPONSE_BYTES) {
      return [encodeRecord(HISTORY_PAGE, page)];
    }
  }
  return readSlices(new RangeRead(read), findHistory);
}

function* readSlices(read: RangeRead, findHistory: () => History | undefined): Generator<Uint8Array> {
  const encodePage = () => encodeRecord(HISTORY_PAGE, read.nextForClient(findHistory()));
  yield encodePage();
  while (!read.done) {
    yield PAUSE;
    yield encodePage();
  }
}

export class RangeRead {
  done = false;
  /** The approximate memory of the entries returned so far. */
  returnedBytes = 0;
  readonly #read: HistoryRead;
  /** The keys that have not been visited yet. */
  #rest: ScanRange;
  #revision = 0;
  #position = 0;
  #count = 0;
  #returnedCount = 0;
  #hasMore = false;
  /**
   * While the keys are being counted backwards, the undo log position at which `#count` is the range's size.
   * It starts at the end of the log and moves back to `#position`.
   */
  #countPosition: number | undefined;

  constructor(read: HistoryRead) {
    this.#read = read;
    this.#rest = { from: read.from, before: read.before, isReverse: read.reverse };
  }

  /** The undo log position at which the range is read. The first call of `next` determines it. */
  get position(): number {
    return this.#position;
  }

  /**
   * Returns a read of the same entries. Its bounds are copies, so that a slow response does not retain its
   * request.
   */
  repeat(changes: Partial<Pick<HistoryRead, "select" | "skipCount">>): RangeRead {
    const from = this.#read.from.slice();
    const before = this.#read.before.slice();
    return new RangeRead({
      ...this.#read,
      ...changes,
      from,
      before,
      version: 0,
      revision: 0,
      position: this.#position,
    });
  }

  /** Reads the next page. Its entries are valid until the next write. */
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

  /**
   * Like `next`, but adds `nextVersion`, which a client needs to watch from the state that it has read, and
   * `compactedRevision`, which explains a rejection.
   */
  nextForClient(history: History | undefined): HistoryPage {
    const page = this.next(history);
    if (history === undefined) return page;
    const { log } = history;
    const compactedRevision = history.findReadable(this.#read.revision);
    const hasChanged = page.status === "ok" && this.#position < log.end;
    return { ...page, compactedRevision, nextVersion: hasChanged ? log.at(this.#position).version : 0 };
  }

  #step(history: History, page: HistoryEntry[]): HistoryPage["status"] {
    const { log } = history;
    const { version, position, select, skipCount } = this.#read;
    if (this.#revision === 0) {
      this.#revision = history.revision;
      const revision = version ? history.findRevision(version) : this.#read.revision;
      if (version && revision === 0) return "compacted";
      const problem = history.checkRevision(revision);
      const isRetained = problem === "compacted" && position > 0 && revision >= history.trimmed.revision;
      if (problem !== undefined && !isRetained) return problem;
      this.#position = revision > 0 ? log.positionAfter("revision", revision) : position || log.end;
    }
    if (this.#position < log.readableStart) return "compacted";
    if ((this.#countPosition ?? this.#position) > log.end) return "futureRevision";
    const onlyCounts = select === "count" && !isSingleKey(this.#read);
    if (!onlyCounts && !this.#hasMore) this.#list(history, page);
    if (this.#hasMore && skipCount) this.done = true;
    else if (onlyCounts || this.#hasMore) this.#countBackwards(history);
    return "ok";
  }

  #list(history: History, page: HistoryEntry[]): void {
    const { limit, select } = this.#read;
    const endBytes = this.returnedBytes + PAGE_BYTES;
    let lastKey: Uint8Array | undefined;
    this.done = history.walk(this.#rest, this.#position, SLICE_KEYS, (key, entry) => {
      if (entry !== undefined && select !== "count" && passesFilters(entry, this.#read)) {
        this.#hasMore = limit > 0 && this.#returnedCount === limit;
        const sizeBytes = computeEntryBytes(key.length + (select === "keys" ? 0 : entry.value.length), false);
        if (this.#hasMore || (page.length > 0 && this.returnedBytes + sizeBytes > endBytes)) return false;
        page.push(select === "keys" ? { ...entry, value: NO_BYTES } : entry);
        this.#returnedCount++;
        this.returnedBytes += sizeBytes;
      }
      if (entry !== undefined) this.#count++;
      lastKey = key;
      return true;
    });
    if (!this.done && lastKey !== undefined) this.#resumeAfter(lastKey);
  }

  #resumeAfter(key: Uint8Array): void {
    this.#rest = this.#read.reverse
      ? { ...this.#rest, before: key.slice() }
      : { ...this.#rest, from: nextKey(key) };
  }

  /**
   * Does one slice of counting the range's keys at the read's position. It takes the current count from the
   * index and undoes later changes, so the cost is independent of the range's size.
   */
  #countBackwards({ entries, log }: History): void {
    if (this.#countPosition === undefined) {
      this.#countPosition = log.end;
      this.#count = entries?.countIn(this.#read) ?? 0;
    }
    const { from, before } = this.#read;
    const stop = Math.max(this.#position, this.#countPosition - SLICE_CHANGES);
    while (this.#countPosition > stop) {
      const kind = log.kindAt(--this.#countPosition);
      if (kind !== SET && isBetween(log.at(this.#countPosition).key, from, before)) {
        this.#count += kind === CREATED ? -1 : 1;
      }
    }
    this.done = stop === this.#position;
  }
}

function passesFilters({ modRevision, createRevision }: HistoryEntry, read: HistoryRead): boolean {
  return modRevision >= read.minModRevision && modRevision <= (read.maxModRevision || Infinity) &&
    createRevision >= read.minCreateRevision && createRevision <= (read.maxCreateRevision || Infinity);
}
