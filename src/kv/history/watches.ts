/**
 * Watches that read a database's history. A watcher is a position in the undo log, which is replicated state, so it
 * survives restarts and snapshot installs.
 *
 * @module
 */
import {
  ByteReader,
  isSingleKey,
  type KeyRange,
  nextKey,
  type Watch,
  WATCH_EVENTS,
} from "../../../packraft/mod.ts";
import type { Subscription } from "../../state_machine/mod.ts";
import { encodeRecord } from "../results.ts";
import { KeyFilter, WatchIndex } from "../watch/watch_index.ts";
import { isInRanges, WatchedKeys } from "../watch/watched_keys.ts";
import type { Watcher, WatcherSet } from "../watch/watcher_set.ts";
import type { Watches } from "../watch/watches.ts";
import type { History } from "./history.ts";
import { type Change, CREATED, NO_BYTES, parsePrevious, type UndoLog } from "./undo_log.ts";

/** The number of changes examined before yielding. */
const MAX_EXAMINED = 2_000;
/** Approximate memory per watched key or range, excluding its bounds. */
const RANGE_BYTES = 1_280;
/** By kind of change. */
const EVENT_KINDS = ["set", "deleted", "expired", "set"] as const;

/** One of etcd's watches. */
export interface HistoryWatch extends KeyRange {
  readonly database: string;
  readonly afterRevision: number;
  readonly includePrevious: boolean;
}

interface WatchSpec extends Omit<Watch, "afterVersion"> {
  /** What `after` counts in: revisions for etcd's watches, and versions for a watch query. */
  readonly clock: "revision" | "version";
  readonly after: number;
}

/** What the watchers of one database share. */
interface WatchedDatabase {
  readonly index: WatchIndex;
  readonly watchers: Set<HistoryWatcher>;
  readonly selections: Map<string, Selection>;
  readonly findHistory: () => History | undefined;
  readonly onEmpty: () => void;
}

/** The keys of a watch. Equal watches share them, so that a change reads them from memory only once. */
class Selection {
  /** Sorted and disjoint, with one for each single key. */
  readonly ranges: readonly KeyRange[];
  readonly sizeBytes: number;
  readonly #hashes: readonly number[];
  readonly #indexedRanges: readonly KeyRange[];
  #watcherCount = 0;

  constructor(
    readonly database: WatchedDatabase,
    /** Empty if it is not shared. */
    readonly id: string,
    { keys, ranges }: WatchSpec,
    hashSeed: number,
  ) {
    const normalize = (keys: readonly Uint8Array[], ranges: readonly KeyRange[]) =>
      new WatchedKeys({ database: "", keys, ranges, afterVersion: 0 }, hashSeed);
    // Copies, because views would retain the first watcher's request.
    const copies = ranges.map(({ from, before }) => ({ from: from.slice(), before: before.slice() }));
    ({ hashes: this.#hashes, ranges: this.#indexedRanges } = normalize(keys, copies));
    const all = [...copies, ...keys.map((key) => ({ from: key.slice(), before: nextKey(key) }))];
    this.ranges = keys.length === 0 ? this.#indexedRanges : normalize([], all).ranges;
    this.sizeBytes = all.reduce(
      (sum, { from, before }) => sum + RANGE_BYTES + from.length + before.length,
      id.length,
    );
  }

  add(watcher: HistoryWatcher): void {
    const { index, watchers, selections } = this.database;
    if (this.#watcherCount++ === 0 && this.id !== "") selections.set(this.id, this);
    watchers.add(watcher);
    for (const hash of this.#hashes) index.addKey(watcher, hash);
    for (const range of this.#indexedRanges) index.addRange(watcher, range);
  }

  remove(watcher: HistoryWatcher): void {
    const { index, watchers, selections, onEmpty } = this.database;
    if (!watchers.delete(watcher)) return;
    if (--this.#watcherCount === 0) selections.delete(this.id);
    for (const hash of this.#hashes) index.removeKey(watcher, hash);
    for (const range of this.#indexedRanges) index.removeRange(watcher, range);
    if (watchers.size === 0) onEmpty();
  }
}

export class HistoryWatches {
  /** By database name. */
  readonly #databases = new Map<string, WatchedDatabase>();
  readonly #hashSeed: number;
  readonly #findHistory: (database: string) => History | undefined;
  #filter: KeyFilter | undefined;

  constructor(hashSeed: number, findHistory: (database: string) => History | undefined) {
    this.#hashSeed = hashSeed;
    this.#findHistory = findHistory;
  }

  indexOf(database: string): WatchIndex | undefined {
    return this.#databases.get(database)?.index;
  }

  subscribe(
    { database, from, before, afterRevision: after, includePrevious }: HistoryWatch,
    changed: () => void,
  ): HistoryWatcher {
    const range = { from, before };
    const [keys, ranges] = isSingleKey(range) ? [[from], []] : [[], [range]];
    return this.#add(
      { database, keys, ranges, clock: "revision", after, previous: includePrevious },
      changed,
    );
  }

  /** Serves a watch query that needs history, or that starts before the watch buffer and within the history. */
  trySubscribe(
    watch: Watch,
    buffer: Watches,
    appliedVersion: number,
    changed: () => void,
  ): Subscription | undefined {
    const history = this.#findHistory(watch.database);
    let after = watch.afterVersion;
    const isBuffered = after >= buffer.log.compactedVersion;
    const isOnlyInHistory = after > 0 && !isBuffered && after >= (history?.trimmed.version ?? Infinity);
    if (!watch.minRevision && !watch.previous && !isOnlyInHistory) return undefined;
    // This node may not have enabled the history yet. The client resubscribes, whereas "compacted" would end its watch.
    if (history === undefined && after > appliedVersion) {
      return {
        done: true,
        next: () => undefined,
        close() {},
      };
    }
    if (after === 0 && !watch.minRevision && history !== undefined) {
      const { log, trimmed } = history;
      after = Math.max(trimmed.version, log.oldest ? log.at(log.end - 1).version : 0);
    }
    const watcher = this.#add({ ...watch, clock: "version", after }, changed);
    const isOnlyInBuffer = watch.afterVersion > 0 && isBuffered && after < (history?.trimmed.version ?? 0);
    return isOnlyInBuffer ? new BridgedWatcher(watch, buffer.subscribe(watch, changed), watcher) : watcher;
  }

  /** The oldest readable position that a current watcher needs, now or later. */
  findOldestPending(database: string): number {
    const { readableStart, end } = this.#findHistory(database)!.log;
    let oldest = end;
    for (const { position } of this.#databases.get(database)?.watchers ?? []) {
      if (position >= readableStart && position < oldest) oldest = position;
    }
    return oldest;
  }

  /** Triggers progress notifications, so that idle watchers can resume after a compaction. */
  wake(database: string): void {
    for (const watcher of this.#databases.get(database)?.watchers ?? []) watcher.wake();
  }

  /** Call before and after a snapshot install. Watchers then examine the changes between the two ends of the log. */
  markEnd(): void {
    for (const [database, { index }] of this.#databases) {
      index.notifyAll(this.#findHistory(database)?.log.end ?? 0);
    }
  }

  #add(spec: WatchSpec, changed: () => void): HistoryWatcher {
    const database = this.#databases.get(spec.database) ?? this.#addDatabase(spec.database);
    const bounds = [...spec.keys, ...spec.ranges.flatMap(({ from, before }) => [from, before])];
    // V8 hashes a string above 16 kB by its length, so a longer id would be compared with those of all other watches.
    const isShared = bounds.length <= 2;
    const id = isShared ? [spec.keys.length, ...bounds.map((bytes) => bytes.toBase64())].join() : "";
    const selection = database.selections.get(id) ?? new Selection(database, id, spec, this.#hashSeed);
    const watcher = new HistoryWatcher(spec, selection, changed);
    selection.add(watcher);
    return watcher;
  }

  #addDatabase(name: string): WatchedDatabase {
    const database: WatchedDatabase = {
      index: new WatchIndex(this.#filter ??= new KeyFilter()),
      watchers: new Set(),
      selections: new Map(),
      findHistory: () => this.#findHistory(name),
      onEmpty: () => this.#databases.delete(name),
    };
    this.#databases.set(name, database);
    return database;
  }
}

/**
 * A watch that needs history and resumes before its start, as even an idle one does if history holds only seconds. Its
 * first event in the watch buffer decides which of the two serves it.
 */
class BridgedWatcher implements Subscription {
  readonly sizeBytes: number;
  readonly #watch: Watch;
  #source: Subscription;
  /** Undefined once the source is decided. */
  #fallback: HistoryWatcher | undefined;

  constructor(watch: Watch, buffered: Subscription, fallback: HistoryWatcher) {
    this.sizeBytes = fallback.sizeBytes + (buffered.sizeBytes ?? 0);
    this.#watch = watch;
    this.#source = buffered;
    this.#fallback = fallback;
  }

  get done(): boolean {
    return this.#source.done === true;
  }

  next(): Uint8Array | undefined {
    const [record, fallback] = [this.#source.next(), this.#fallback];
    if (fallback === undefined || record?.length === 0) return record;
    this.#fallback = undefined;
    const first = record && WATCH_EVENTS.read(new ByteReader(record));
    const { previous, minRevision = 0 } = this.#watch;
    // Revisions only grow, so `minRevision` filters nothing from here on.
    if (!previous && (first?.changes[0]?.modRevision ?? 0) >= minRevision) {
      fallback.close();
      return record;
    }
    if (!first?.compactedVersion) fallback.skipTrimmed((first?.version ?? Infinity) - 1);
    this.#source.close();
    this.#source = fallback;
    return fallback.next();
  }

  close(): void {
    this.#source.close();
    this.#fallback?.close();
  }
}

/** A cursor: `peek` and `advance` step through the changes. `next` does so too, and encodes them for packraft. */
export class HistoryWatcher implements Watcher, Subscription {
  done = false;
  readonly wake: () => void;
  readonly #clock: WatchSpec["clock"];
  readonly #minRevision: number;
  readonly #wantsPrevious: boolean;
  readonly #findHistory: () => History | undefined;
  readonly #selection: Selection;
  /** As of the start. Later compactions don't affect the watch until changes that it needs are trimmed. */
  readonly #compactedRevision: number;
  /** Everything up to this revision or version has been delivered. */
  #after: number;
  /** The positions of the first and last change that may be pending. `#from` is Infinity if there is none. */
  #from: number;
  #upTo: number;
  /** The sets that have notified it since the last `peek`. Most watches are in only one. */
  #watcherSet: WatcherSet | undefined;
  #otherSets: WatcherSet[] | undefined;
  #examinedCount = 0;
  #hasSentPrevious = false;
  /** The version whose last message announced more, or 0. */
  #openVersion = 0;

  constructor(spec: WatchSpec, selection: Selection, wake: () => void) {
    this.#clock = spec.clock;
    this.#minRevision = spec.minRevision ?? 0;
    this.#wantsPrevious = spec.previous === true;
    this.#selection = selection;
    this.#findHistory = selection.database.findHistory;
    this.wake = wake;
    const history = this.#findHistory();
    this.#compactedRevision = spec.clock === "revision" ? history?.compactedRevision ?? 0 : 0;
    this.#after = spec.after;
    this.#from = 0;
    this.#upTo = history?.log.end ?? 0;
  }

  get sizeBytes(): number {
    return this.#selection.sizeBytes;
  }

  close(): void {
    this.done = true;
    this.#selection.remove(this);
  }

  watches(key: Uint8Array): boolean {
    return isInRanges(this.#selection.ranges, key);
  }

  /** Call before the first `peek`, if no change up to this version matches. */
  skipTrimmed(upToVersion: number): void {
    const trimmedVersion = this.#findHistory()?.trimmed.version ?? 0;
    this.#after = Math.max(this.#after, Math.min(upToVersion, trimmedVersion));
  }

  /** Where its pending changes start; Infinity if it has none. */
  get position(): number {
    return this.#from;
  }

  onChange(position: number, watcherSet?: WatcherSet): void {
    if (this.#watcherSet === undefined) this.#watcherSet = watcherSet;
    else if (watcherSet !== undefined) (this.#otherSets ??= []).push(watcherSet);
    this.#upTo = Math.max(this.#upTo, position);
    if (this.#from < Infinity) return;
    this.#from = position;
    this.wake();
  }

  /** The next change. "paused" asks the caller to yield and call again. After "idle", a change calls `wake`. */
  peek(): Change | "paused" | "idle" | "compacted" {
    const history = this.#findHistory();
    if (history === undefined || this.#after + 1 < this.#compactedRevision) return "compacted";
    const { log } = history;
    const clock = this.#clock;
    const minRevision = this.#minRevision;
    if (this.#from < log.readableStart) {
      if (this.#after < history.trimmed[clock] && minRevision <= history.trimmed.revision) return "compacted";
      // After a failover thousands of watches resume, and this spares most of them a scan of the log.
      const start = log.positionAfter(clock, this.#after);
      this.#from = Math.min(...this.#selection.ranges.map((range) => history.seek(range, start)));
    }
    for (; this.#watcherSet !== undefined; this.#watcherSet = this.#otherSets?.pop()) {
      this.#upTo = Math.max(this.#upTo, this.#watcherSet.catchUp(this));
    }
    for (; this.#hasPending(log); this.#from++) {
      if (++this.#examinedCount > MAX_EXAMINED) {
        this.#examinedCount = 0;
        return "paused";
      }
      const change = log.at(this.#from);
      const isNew = change[clock] > this.#after && change.revision >= minRevision;
      if (isNew && this.watches(change.key)) return change;
    }
    this.#from = Infinity;
    this.#examinedCount = 0;
    if (clock === "revision") this.#after = Math.max(this.#after, history.revision);
    return "idle";
  }

  /** Moves past the result of `peek`. Returns whether its revision or version may have another matching change. */
  advance(current: Change): boolean {
    const { log } = this.#findHistory()!;
    const clock = this.#clock;
    for (this.#from++; this.#hasPending(log); this.#from++, this.#examinedCount++) {
      const change = log.at(this.#from);
      if (change[clock] !== current[clock]) break;
      if (this.#examinedCount > MAX_EXAMINED || this.watches(change.key)) return true;
    }
    this.#after = current[clock];
    return false;
  }

  /** As in etcd, an event has the key as of the preceding revision only if that is readable. */
  includesPrevious({ kind, revision }: Change): boolean {
    return this.#wantsPrevious && kind !== CREATED && revision > this.#compactedRevision;
  }

  /** Valid until the next write. */
  readEvent(change: Change) {
    const history = this.#findHistory()!;
    let prevKv = this.includesPrevious(change) ? parsePrevious(change) : undefined;
    if (prevKv?.modRevision === change.revision) {
      const { log } = history;
      prevKv = history.get(change.key, log.positionAfter("revision", change.revision - 1, log.readableStart));
    }
    return { kind: EVENT_KINDS[change.kind] ?? "set", kv: history.getWritten(change), prevKv };
  }

  /** The oldest revision from which a watch can start. */
  get oldestRevision(): number {
    const history = this.#findHistory();
    return Math.max(history?.compactedRevision ?? 0, (history?.trimmed.revision ?? this.#after) + 1);
  }

  next(): Uint8Array | undefined {
    if (this.done) return undefined;
    const change = this.peek();
    if (change === "compacted") return this.#closeCompacted();
    if (change === "paused") return NO_BYTES;
    const version = this.#openVersion;
    if (version > 0 && (change === "idle" || change.version > version)) {
      this.#openVersion = 0;
      this.#after = version;
      return encodeRecord(WATCH_EVENTS, { version, changes: [], more: false, compactedVersion: 0 });
    }
    return change === "idle" ? undefined : this.#encodeChange(change);
  }

  #hasPending(log: UndoLog): boolean {
    return this.#from <= this.#upTo && this.#from < log.end;
  }

  #encodeChange(change: Change): Uint8Array {
    const { version } = change;
    const { kind, kv, prevKv } = this.readEvent(change);
    this.#hasSentPrevious = prevKv !== undefined && !this.#hasSentPrevious;
    if (prevKv && this.#hasSentPrevious) {
      return encodeRecord(WATCH_EVENTS, {
        version,
        changes: [],
        more: true,
        compactedVersion: 0,
        previous: [prevKv],
      });
    }
    const more = this.advance(change);
    this.#openVersion = more ? version : 0;
    return encodeRecord(WATCH_EVENTS, { version, changes: [{ ...kv, kind }], more, compactedVersion: 0 });
  }

  #closeCompacted(): Uint8Array {
    this.done = true;
    const version = Math.max(1, this.#findHistory()?.trimmed.version ?? this.#after);
    return encodeRecord(WATCH_EVENTS, { version, changes: [], more: false, compactedVersion: version });
  }
}
