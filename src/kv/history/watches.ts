/**
 * Watches that read a database's history. A watcher is a position in the undo log, which is replicated state, so it
 * survives restarts and snapshot installs.
 *
 * @module
 */
import {
  HISTORY_EVENT,
  type HistoryEvent,
  type HistoryWatch,
  isSingleKey,
  nextKey,
  type Watch,
  WATCH_EVENTS,
} from "../../../packraft/mod.ts";
import type { Subscription } from "../../state_machine/mod.ts";
import type { EntryView } from "../engine/entry_store.ts";
import { encodeRecord } from "../results.ts";
import { KeyFilter, WatchIndex } from "../watch/watch_index.ts";
import { WatchedKeys } from "../watch/watched_keys.ts";
import type { Watcher, WatcherSet } from "../watch/watcher_set.ts";
import type { History } from "./history.ts";
import {
  CREATED,
  NO_BYTES,
  parseKey,
  parsePrevious,
  parseTime,
  toLogRange,
  type UndoLog,
} from "./undo_log.ts";

/** The number of changes examined before yielding. */
const MAX_EXAMINED = 2_000;
/** Approximate memory per watched key or range, excluding its bounds. */
const RANGE_BYTES = 1_536;
/** By kind of change. */
const EVENT_KINDS = ["set", "deleted", "expired", "set"] as const;

interface WatchSpec extends Omit<Watch, "afterVersion"> {
  /** What `after` and the events count in. A watch by version produces WatchEvents instead of HistoryEvents. */
  readonly clock: "revision" | "version";
  readonly after: number;
  readonly includePrevious: boolean;
}

export class HistoryWatches {
  /** By database name. */
  readonly #databases = new Map<string, { index: WatchIndex; watchers: Set<HistoryWatcher> }>();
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
  ): Subscription {
    const range = { from, before };
    const watched = isSingleKey(range) ? { keys: [from], ranges: [] } : { keys: [], ranges: [range] };
    return this.#add({ database, ...watched, clock: "revision", after, includePrevious }, changed);
  }

  /** Serves an ordinary watch, if its database's history reaches back far enough. */
  trySubscribeByVersion(watch: Watch, changed: () => void): Subscription | undefined {
    const after = watch.afterVersion;
    if (after < (this.#findHistory(watch.database)?.trimmed.version ?? Infinity)) return undefined;
    return this.#add({ ...watch, clock: "version", after, includePrevious: false }, changed);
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

  #add(spec: WatchSpec, changed: () => void): Subscription {
    const { database } = spec;
    const { index, watchers } = this.#databases.get(database) ??
      { index: new WatchIndex(this.#filter ??= new KeyFilter()), watchers: new Set<HistoryWatcher>() };
    this.#databases.set(database, { index, watchers });
    const { hashes, ranges } = new WatchedKeys({ ...spec, afterVersion: 0 }, this.#hashSeed);
    const watcher: HistoryWatcher = new HistoryWatcher(
      spec,
      () => this.#findHistory(database),
      changed,
      () => {
        if (!watchers.delete(watcher)) return;
        for (const hash of hashes) index.removeKey(watcher, hash);
        for (const range of ranges) index.removeRange(watcher, range);
        if (watchers.size === 0) this.#databases.delete(database);
      },
    );
    watchers.add(watcher);
    for (const hash of hashes) index.addKey(watcher, hash);
    for (const range of ranges) index.addRange(watcher, range);
    return watcher;
  }
}

class HistoryWatcher implements Watcher, Subscription {
  done = false;
  readonly sizeBytes: number;
  readonly wake: () => void;
  readonly close: () => void;
  readonly #spec: WatchSpec;
  readonly #findHistory: () => History | undefined;
  /** Matches the keys of the undo log. */
  readonly #filter: WatchedKeys;
  /** As of the start. Later compactions don't affect the watch until changes that it needs are trimmed. */
  readonly #compactedRevision: number;
  /** Everything up to this revision or version has been delivered. */
  #after: number;
  #reportedRevision = 0;
  /** The positions of the first and last change that may be pending. `#from` is Infinity if there is none. */
  #from: number;
  #upTo: number;
  #watcherSets: WatcherSet[] = [];
  #examinedCount = 0;
  #hasSentPrevious = false;

  constructor(spec: WatchSpec, findHistory: () => History | undefined, wake: () => void, close: () => void) {
    this.#spec = spec;
    this.#findHistory = findHistory;
    this.wake = wake;
    this.close = close;
    const ranges = [...spec.ranges, ...spec.keys.map((key) => ({ from: key, before: nextKey(key) }))].map(
      toLogRange,
    );
    this.#filter = new WatchedKeys({ database: "", keys: [], ranges, afterVersion: 0 }, 0);
    this.sizeBytes = ranges.reduce(
      (sum, { from, before }) => sum + RANGE_BYTES + 2 * (from.length + before.length),
      0,
    );
    const history = findHistory();
    this.#compactedRevision = spec.clock === "revision" ? history?.compactedRevision ?? 0 : 0;
    this.#after = spec.after;
    this.#from = 0;
    this.#upTo = history?.log.end ?? 0;
  }

  onChange(position: number, watcherSet?: WatcherSet): void {
    if (watcherSet !== undefined) this.#watcherSets.push(watcherSet);
    this.#upTo = Math.max(this.#upTo, position);
    if (this.#from < Infinity) return;
    this.#from = position;
    this.wake();
  }

  next(): Uint8Array | undefined {
    if (this.done) return undefined;
    const history = this.#findHistory();
    if (history === undefined || this.#after + 1 < this.#compactedRevision) {
      return this.#closeCompacted(history);
    }
    const { log } = history;
    const { clock } = this.#spec;
    if (this.#from < log.start) {
      if (this.#after < history.trimmed[clock]) return this.#closeCompacted(history);
      this.#seek(log);
    }
    for (const watcherSet of this.#watcherSets.splice(0)) {
      this.#upTo = Math.max(this.#upTo, watcherSet.catchUp(this));
    }
    for (; this.#hasPending(log); this.#from++) {
      if (++this.#examinedCount > MAX_EXAMINED) {
        this.#examinedCount = 0;
        return NO_BYTES;
      }
      const change = log.at(this.#from);
      if (this.#matches(change) && parseTime(change)[clock] > this.#after) {
        return this.#encodeChange(history, change);
      }
    }
    this.#from = Infinity;
    this.#examinedCount = 0;
    if (clock === "version" || this.#reportedRevision === history.revision) return undefined;
    this.#after = Math.max(this.#after, history.revision);
    return this.#encodeEvent({ kind: "progress", revision: history.revision, entries: [], more: false });
  }

  /** After a failover thousands of watches resume, and the index spares most of them a scan of the log. */
  #seek(log: UndoLog): void {
    const { clock, keys, ranges } = this.#spec;
    const start = log.positionAfter(clock, this.#after);
    if (keys.length > 0 && ranges.length === 0) {
      this.#from = Math.min(...keys.map((key) => log.find(key, start, log.end)?.version ?? log.end));
    } else this.#from = this.#filter.ranges.some((range) => log.store.countIn(range) > 0) ? start : log.end;
  }

  #hasPending(log: UndoLog): boolean {
    return this.#from <= this.#upTo && this.#from < log.end;
  }

  #matches({ bytes }: EntryView): boolean {
    return this.#filter.hasKey(0, bytes, 0);
  }

  #encodeChange(history: History, change: EntryView): Uint8Array {
    const { clock, includePrevious } = this.#spec;
    const time = parseTime(change);
    const { revision, version } = time;
    const previous = includePrevious && !this.#hasSentPrevious
      ? this.#findPrevious(history, change, revision)
      : undefined;
    this.#hasSentPrevious = previous !== undefined;
    if (previous !== undefined) {
      return this.#encodeEvent({ kind: "previous", revision, entries: [previous], more: true });
    }
    const kind = EVENT_KINDS[change.encoding] ?? "set";
    const entry = history.getWritten(change);
    const more = this.#advanceWithin(history.log, time[clock]);
    if (!more) this.#after = time[clock];
    return clock === "revision"
      ? this.#encodeEvent({ kind, revision, entries: [entry], more })
      : encodeRecord(WATCH_EVENTS, { version, changes: [{ ...entry, kind }], more, compactedVersion: 0 });
  }

  /** As in etcd, this is the key as of the preceding revision, if that is readable. */
  #findPrevious(
    history: History,
    change: EntryView,
    revision: number,
  ): HistoryEvent["entries"][number] | undefined {
    if (change.encoding === CREATED || revision <= this.#compactedRevision) return undefined;
    const previous = parsePrevious(change, parseKey(change));
    if (previous?.modRevision !== revision) return previous;
    return history.get(previous.key, history.log.positionAfter("revision", revision - 1));
  }

  /** Moves to the next matching change of the same revision or version. Returns whether there is one. */
  #advanceWithin(log: UndoLog, current: number): boolean {
    for (this.#from++; this.#hasPending(log); this.#from++, this.#examinedCount++) {
      const change = log.at(this.#from);
      if (parseTime(change)[this.#spec.clock] !== current) break;
      if (this.#matches(change)) return true;
    }
    return false;
  }

  #encodeEvent(event: HistoryEvent): Uint8Array {
    this.#reportedRevision = event.revision;
    return encodeRecord(HISTORY_EVENT, event);
  }

  #closeCompacted(history: History | undefined): Uint8Array {
    this.done = true;
    const trimmed = history?.trimmed[this.#spec.clock] ?? this.#after;
    if (this.#spec.clock === "version") {
      return encodeRecord(WATCH_EVENTS, {
        version: trimmed,
        changes: [],
        more: false,
        compactedVersion: trimmed,
      });
    }
    const revision = Math.max(history?.compactedRevision ?? 0, trimmed + 1);
    return this.#encodeEvent({ kind: "compacted", revision, entries: [], more: false });
  }
}
