/**
 * Watches that read a database's history. A watcher is a position in the undo log, which is replicated state, so it
 * survives restarts and snapshot installs.
 *
 * @module
 */
import { isSingleKey, type KeyRange, nextKey, type Watch, WATCH_EVENTS } from "../../../packraft/mod.ts";
import type { Subscription } from "../../state_machine/mod.ts";
import { encodeRecord } from "../results.ts";
import { KeyFilter, WatchIndex } from "../watch/watch_index.ts";
import { WatchedKeys } from "../watch/watched_keys.ts";
import type { Watcher, WatcherSet } from "../watch/watcher_set.ts";
import type { History } from "./history.ts";
import { type Change, CREATED, NO_BYTES, parsePrevious, type UndoLog } from "./undo_log.ts";

/** The number of changes examined before yielding. */
const MAX_EXAMINED = 2_000;
/** Approximate memory per watched key or range, excluding its bounds. */
const RANGE_BYTES = 1_536;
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
  ): HistoryWatcher {
    const range = { from, before };
    const watched = isSingleKey(range) ? { keys: [from], ranges: [] } : { keys: [], ranges: [range] };
    return this.#add({ database, ...watched, clock: "revision", after, previous: includePrevious }, changed);
  }

  /** Serves a watch query that needs history, or that starts before the watch buffer and within the history. */
  trySubscribe(watch: Watch, bufferedAfterVersion: number, changed: () => void): Subscription | undefined {
    const history = this.#findHistory(watch.database);
    let after = watch.afterVersion;
    const isOnlyInHistory = after > 0 && after < bufferedAfterVersion &&
      after >= (history?.trimmed.version ?? Infinity);
    if (!watch.minRevision && !watch.previous && !isOnlyInHistory) return undefined;
    if (after === 0 && !watch.minRevision && history !== undefined) {
      const { log, trimmed } = history;
      after = Math.max(trimmed.version, log.oldest ? log.at(log.end - 1).version : 0);
    }
    return this.#add({ ...watch, clock: "version", after }, changed);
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
        watcher.done = true;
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

/** A cursor: `peek` and `advance` step through the changes. `next` does so too, and encodes them for packraft. */
export class HistoryWatcher implements Watcher, Subscription {
  done = false;
  readonly sizeBytes: number;
  readonly wake: () => void;
  readonly close: () => void;
  readonly #spec: WatchSpec;
  readonly #findHistory: () => History | undefined;
  readonly #filter: WatchedKeys;
  /** As of the start. Later compactions don't affect the watch until changes that it needs are trimmed. */
  readonly #compactedRevision: number;
  /** Everything up to this revision or version has been delivered. */
  #after: number;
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
    const ranges = [...spec.ranges, ...spec.keys.map((key) => ({ from: key, before: nextKey(key) }))];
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

  /** The next change. "paused" asks the caller to yield and call again. After "idle", a change calls `wake`. */
  peek(): Change | "paused" | "idle" | "compacted" {
    const history = this.#findHistory();
    if (history === undefined || this.#after + 1 < this.#compactedRevision) return "compacted";
    const { log } = history;
    const { clock, minRevision = 0 } = this.#spec;
    if (this.#from < log.start) {
      if (this.#after < history.trimmed[clock] && minRevision <= history.trimmed.revision) return "compacted";
      // After a failover thousands of watches resume, and this spares most of them a scan of the log.
      const start = log.positionAfter(clock, this.#after);
      this.#from = Math.min(...this.#filter.ranges.map((range) => history.seek(range, start)));
    }
    for (let set = this.#watcherSets.pop(); set !== undefined; set = this.#watcherSets.pop()) {
      this.#upTo = Math.max(this.#upTo, set.catchUp(this));
    }
    for (; this.#hasPending(log); this.#from++) {
      if (++this.#examinedCount > MAX_EXAMINED) {
        this.#examinedCount = 0;
        return "paused";
      }
      const change = log.at(this.#from);
      const isNew = change[clock] > this.#after && change.revision >= minRevision;
      if (isNew && this.#filter.isInRanges(change.key)) return change;
    }
    this.#from = Infinity;
    this.#examinedCount = 0;
    if (clock === "revision") this.#after = Math.max(this.#after, history.revision);
    return "idle";
  }

  /** Moves past the result of `peek`. Returns whether its revision or version has another matching change. */
  advance(current: Change): boolean {
    const { log } = this.#findHistory()!;
    const { clock } = this.#spec;
    for (this.#from++; this.#hasPending(log); this.#from++, this.#examinedCount++) {
      const change = log.at(this.#from);
      if (change[clock] !== current[clock]) break;
      if (this.#filter.isInRanges(change.key)) return true;
    }
    this.#after = current[clock];
    return false;
  }

  /** Returns to the first change after a revision or version. */
  rewind(after: number): void {
    this.#after = after;
    this.#from = 0;
  }

  /** As in etcd, an event has the key as of the preceding revision only if that is readable. */
  includesPrevious({ kind, revision }: Change): boolean {
    return this.#spec.previous === true && kind !== CREATED && revision > this.#compactedRevision;
  }

  /** Valid until the next write. */
  readEvent(change: Change) {
    const history = this.#findHistory()!;
    let prevKv = this.includesPrevious(change) ? parsePrevious(change) : undefined;
    if (prevKv?.modRevision === change.revision) {
      prevKv = history.get(change.key, history.log.positionAfter("revision", change.revision - 1));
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
    return encodeRecord(WATCH_EVENTS, { version, changes: [{ ...kv, kind }], more, compactedVersion: 0 });
  }

  #closeCompacted(): Uint8Array {
    this.done = true;
    const version = Math.max(1, this.#findHistory()?.trimmed.version ?? this.#after);
    return encodeRecord(WATCH_EVENTS, { version, changes: [], more: false, compactedVersion: version });
  }
}
