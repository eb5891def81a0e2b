/**
 * Watches. Each watcher holds a position in the change log and streams the matching changes after it.
 *
 * @module
 */
import { ByteArena, ByteWriter, type Watch } from "../../../packraft/mod.ts";
import type { Subscription } from "../../state_machine/mod.ts";
import type { KeyExpiry } from "../expiry/key_expiry.ts";
import type { StoreTime } from "../expiry/leases.ts";
import { type Change, ChangeLog, DROPPED, EXPIRED, SET } from "./change_log.ts";
import { KeyFilter, WatchIndex } from "./watch_index.ts";
import { WatchedKeys } from "./watched_keys.ts";
import type { Watcher, WatcherSet } from "./watcher_set.ts";
import { writeRevisions } from "../results.ts";

/** Target size of one event message. */
const MESSAGE_BYTES = 64 * 1024;
/** Shared buffers. Most events are small, so allocation would dominate their cost. */
const changes = new ByteWriter(1_024);
const message = new ByteWriter(1_024);
const arena = new ByteArena();

/** The number of non-matching changes skipped before yielding. */
const MAX_SKIPPED = 2_000;
/** Approximate memory overhead per watched key, measured with V8. */
const KEY_BYTES = 192;
/** Overhead per range. Includes a watcher set, which outlives the other watchers and copies the bounds. */
const RANGE_BYTES = 1_024;
/** Above this count, progress notifications drop from four to two per turnover of the change log. */
const MANY_WATCHERS = 1_000;

/** Records the changes of one database and notifies its watchers. */
export class DatabaseChanges {
  readonly #watches: Watches;
  readonly name: string;
  readonly #nameBytes: Uint8Array;
  /** Cached per generation, because a lookup on every write would dominate the cost. */
  #index: WatchIndex | undefined;
  #generation = 0;

  constructor(watches: Watches, name: string) {
    this.#watches = watches;
    this.name = name;
    this.#nameBytes = encoder.encode(name);
  }

  /** @param entry the encoded key and, for `SET`, the value */
  add(
    kind: number,
    encoding: number,
    version: number,
    hash: number,
    entry: Uint8Array,
    revisions?: Uint8Array,
  ): void {
    const position = this.#watches.log.add(kind, encoding, this.#nameBytes, hash, version, entry, revisions);
    if (this.#generation !== this.#watches.generation) this.#findIndex();
    if (this.#index !== undefined) this.#index.notify(hash, entry, position);
    this.#watches.maybeWakeAll();
  }

  /**
   * Called before an expiring key is overwritten. Emits the missing event if it expired but was not yet
   * removed.
   */
  replace(expiry: KeyExpiry, version: number, hash: number, key: Uint8Array): void {
    if (expiry.isExpired(this.#watches.now())) this.add(EXPIRED, 0, version, hash, key);
  }

  #findIndex(): void {
    this.#generation = this.#watches.generation;
    this.#index = this.#watches.indexOf(this.name);
  }

  drop(version: number): void {
    const position = this.#watches.log.add(DROPPED, 0, this.#nameBytes, 0, version, NO_BYTES);
    this.#watches.indexOf(this.name)?.notifyAll(position);
  }
}

export class Watches {
  readonly now: () => StoreTime;
  readonly #maxBytes: number;
  readonly #hashSeed: number;
  /** By database name. */
  readonly #indexes = new Map<string, WatchIndex>();
  readonly #watchers = new Set<StoreWatcher>();
  readonly #filter = new KeyFilter();
  #log: ChangeLog;
  /** Versions that imports skipped, within the watch buffer. Both bounds are exclusive. */
  #gaps: { readonly after: number; readonly before: number }[] = [];
  /** Incremented when a database gains its first watcher or loses its last. */
  #generation = 0;
  /** The value of `log.addedBytes` at the last progress notification. */
  #wokenAtBytes = 0;

  /**
   * @param maxBytes the size of the watch buffer
   * @param hashSeed must equal the store's seed
   */
  constructor(maxBytes: number, hashSeed: number, now: () => StoreTime) {
    this.now = now;
    this.#maxBytes = maxBytes;
    this.#hashSeed = hashSeed;
    this.#log = new ChangeLog(maxBytes, 0, this.#firstUnsent);
  }

  get log(): ChangeLog {
    return this.#log;
  }

  get generation(): number {
    return this.#generation;
  }

  indexOf(database: string): WatchIndex | undefined {
    return this.#indexes.get(database);
  }

  addGap(after: number, before: number): void {
    this.#gaps = [...this.#gaps.filter((gap) => gap.before > this.#log.compactedVersion), { after, before }];
  }

  /** The first version after the gap that contains `version`, if there is one. */
  findGapEnd(version: number): number | undefined {
    return this.#gaps.find(({ after, before }) => after < version && version < before)?.before;
  }

  changesOf(database: string): DatabaseChanges {
    return new DatabaseChanges(this, database);
  }

  /**
   * Triggers progress notifications. Without them, writes to other keys would compact an idle watcher's
   * version, and it could not resume on another node.
   */
  maybeWakeAll(): void {
    const everyBytes = this.#maxBytes / (this.#watchers.size > MANY_WATCHERS ? 2 : 4);
    if (this.#log.addedBytes - this.#wokenAtBytes < everyBytes) return;
    this.#wokenAtBytes = this.#log.addedBytes;
    for (const watcher of this.#watchers) watcher.wake();
  }

  /** Resets the watch buffer after a snapshot restore. */
  restart(compactedVersion: number): void {
    this.#log = new ChangeLog(this.#maxBytes, compactedVersion, this.#firstUnsent);
    this.#wokenAtBytes = 0;
    for (const watcher of this.#watchers) watcher.restart(compactedVersion);
  }

  subscribe(watch: Watch, changed: () => void): Subscription {
    const keys = new WatchedKeys(watch, this.#hashSeed);
    const watcher = new StoreWatcher(this, watch, keys, changed);
    const index = this.#indexes.get(watch.database) ?? this.#addIndex(watch.database);
    for (const hash of keys.hashes) index.addKey(watcher, hash);
    for (const range of keys.ranges) index.addRange(watcher, range);
    this.#watchers.add(watcher);
    return watcher;
  }

  unsubscribe(watcher: StoreWatcher): void {
    const { database } = watcher.watch;
    const index = this.#indexes.get(database);
    // A watcher of only empty ranges is not indexed, so its database's index may already be gone.
    if (!this.#watchers.delete(watcher) || index === undefined) return;
    for (const hash of watcher.keys.hashes) index.removeKey(watcher, hash);
    for (const range of watcher.keys.ranges) index.removeRange(watcher, range);
    if (!index.isEmpty) return;
    this.#indexes.delete(database);
    this.#generation++;
  }

  /** A watcher before `start` has already lost changes, so nothing is retained for it. */
  readonly #firstUnsent = (start: number): number => {
    let first = Infinity;
    for (const { position } of this.#watchers) if (position >= start && position < first) first = position;
    return first;
  };

  #addIndex(database: string): WatchIndex {
    const index = new WatchIndex(this.#filter);
    this.#indexes.set(database, index);
    this.#generation++;
    return index;
  }
}

class StoreWatcher implements Watcher, Subscription {
  readonly watch: Watch;
  readonly keys: WatchedKeys;
  readonly #watches: Watches;
  readonly #changed: () => void;
  /** The positions of the first and last pending change. `#from` is -1 if there is none. */
  #from = -1;
  #upTo = -1;
  /** The sets that have notified this watcher since it last polled. They may have seen later changes. */
  #watcherSets: WatcherSet[] | undefined;
  /**
   * Changes skipped since the last pause. Events don't reset it, because the node pulls many without
   * yielding.
   */
  #skippedCount = 0;
  /** Whether the last message announced more. If nothing else matches, an empty one ends the version. */
  #isVersionOpen = false;
  #isCompacted = false;
  #done = false;

  constructor(watches: Watches, watch: Watch, keys: WatchedKeys, changed: () => void) {
    const { afterVersion } = watch;
    this.#watches = watches;
    this.watch = watch;
    this.keys = keys;
    this.#changed = changed;
    const { log } = watches;
    if (afterVersion === 0) return;
    this.#isCompacted = afterVersion < log.compactedVersion;
    const position = log.positionAfter(afterVersion);
    if (position < log.end) [this.#from, this.#upTo] = [position, log.end - 1];
  }

  get done(): boolean {
    return this.#done;
  }

  /** Where its pending changes start in the log; -1 if it has none. */
  get position(): number {
    return this.#from;
  }

  get sizeBytes(): number {
    const { keys, ranges } = this.watch;
    const boundBytes = ranges.reduce((sum, { from, before }) => sum + from.length + before.length, 0);
    return KEY_BYTES * keys.length + RANGE_BYTES * ranges.length + boundBytes;
  }

  onChange(position: number, watcherSet?: WatcherSet): void {
    if (watcherSet !== undefined) (this.#watcherSets ??= []).push(watcherSet);
    this.#upTo = position;
    if (this.#from >= 0 || this.#done) return;
    this.#from = position;
    this.#changed();
  }

  wake(): void {
    this.#changed();
  }

  restart(compactedVersion: number): void {
    this.#catchUp();
    this.#isVersionOpen = false;
    this.#from = -1;
    if (this.#done || this.keys.afterVersion >= compactedVersion) return;
    this.#isCompacted = true;
    this.#changed();
  }

  next(): Uint8Array | undefined {
    if (this.#done) return undefined;
    const { log } = this.#watches;
    if (this.#isCompacted) return this.#closeCompacted(log.compactedVersion);
    // A skipped version comes from the exported cluster: the watcher may have seen writes that the backup lacks.
    const gapEnd = this.#watches.findGapEnd(this.watch.afterVersion);
    if (gapEnd !== undefined) return this.#closeCompacted(gapEnd);
    this.#catchUp();
    while (this.#from >= 0 && this.#from <= this.#upTo) {
      if (this.#skippedCount >= MAX_SKIPPED) {
        this.#skippedCount = 0;
        return NO_BYTES;
      }
      if (!this.#isVersionOpen && this.#skip()) continue;
      const change = log.at(this.#from);
      if (change === undefined) return this.#closeCompacted(log.compactedVersion);
      const isDropped = change.kind === DROPPED && !this.#isVersionOpen;
      return isDropped ? this.#closeCompacted(change.version) : this.#encodeEvents(change);
    }
    this.#from = -1;
    this.#skippedCount = 0;
    return undefined;
  }

  close(): void {
    this.#done = true;
    this.#watches.unsubscribe(this);
  }

  #catchUp(): void {
    for (const watcherSet of this.#watcherSets ?? []) {
      this.#upTo = Math.max(this.#upTo, watcherSet.catchUp(this));
    }
    this.#watcherSets = undefined;
  }

  /** Encodes the changes of one version, or as many as fit in one message. */
  #encodeEvents(first: Change): Uint8Array {
    const events = new EventWriter(first.version);
    let change: Change | undefined = first;
    while (change !== undefined && change.version === first.version) {
      this.#isVersionOpen = this.#skippedCount >= MAX_SKIPPED;
      if (this.#isVersionOpen) return events.finish(true);
      if (!this.#skip()) {
        if (!events.fits(change) || change.kind === DROPPED) return events.finish(true);
        events.add(change);
        this.#from = change.next;
      }
      change = this.#from <= this.#upTo ? this.#watches.log.at(this.#from) : undefined;
    }
    this.keys.afterVersion = first.version;
    return events.finish(false);
  }

  /** Closes the watch and returns its final message, which reports that its position was compacted. */
  #closeCompacted(compactedVersion: number): Uint8Array {
    this.close();
    return new EventWriter(compactedVersion).finish(false, compactedVersion);
  }

  /** Skips non-matching changes. Returns whether there were any. */
  #skip(): boolean {
    const limit = MAX_SKIPPED - this.#skippedCount;
    const { count, next } = this.#watches.log.skip(this.#from, this.#upTo, limit, this.keys);
    this.#from = next;
    this.#skippedCount += count;
    return count > 0;
  }
}

const NO_BYTES = new Uint8Array();
const encoder = new TextEncoder();

/**
 * Encodes a packraft watch event incrementally, copying keys and values in their stored format. Instances
 * share buffers, so finish one before creating the next.
 */
class EventWriter {
  readonly #version: number;
  #count = 0;

  constructor(version: number) {
    this.#version = version;
    changes.reset();
  }

  /** A large change gets its own message, to stay within the protocol's limit. */
  fits({ entry }: Change): boolean {
    return this.#count === 0 || changes.length + entry.length <= MESSAGE_BYTES;
  }

  add({ kind, encoding, entry, revisions }: Change): void {
    changes.u8(kind);
    changes.raw(entry);
    if (kind !== SET) changes.varint(0); // no value
    changes.u8(encoding);
    writeRevisions(changes, revisions);
    this.#count++;
  }

  finish(isMore: boolean, compactedVersion = 0): Uint8Array {
    message.reset();
    message.varint(this.#version);
    message.varint(this.#count);
    message.raw(changes.view());
    message.u8(isMore ? 1 : 0);
    message.varint(compactedVersion);
    message.varint(0); // no previous entry
    return arena.copy(message.view());
  }
}
