/**
 * Watches of a store. Each watcher has a position in the recent changes, and hears what happened after it.
 *
 * @module
 */
import { ByteArena, ByteWriter, type Watch } from "../../../packraft/mod.ts";
import type { Subscription } from "../../state_machine/mod.ts";
import type { PairEnd } from "../expiry/key_expiry.ts";
import type { Moment } from "../expiry/leases.ts";
import { type Change, ChangeLog, DROPPED, EXPIRED, SET } from "./change_log.ts";
import { KeyMarks, WatchIndex } from "./watch_index.ts";
import { WatchedKeys } from "./watched_keys.ts";
import type { Audience, Watcher } from "./watcher_set.ts";

/** About how many bytes of changes one message of news has. */
const NEWS_BYTES = 64 * 1024;
/** Most news is short. Buffers of its own would cost more than all the rest. */
const changes = new ByteWriter(1_024);
const whole = new ByteWriter(1_024);
const arena = new ByteArena();

/** How many changes that do not concern a watcher are skipped in one step. */
const MAX_PASSED = 2_000;
/** About how much memory a watcher takes for each key and for each range, besides their bytes. Measured with V8. */
const KEY_BYTES = 192;
/** With an audience, which stays when the other watchers go. It also has a copy of the bounds. */
const RANGE_BYTES = 1_024;
/** With more watchers than this, all are woken twice while the log of changes is filled, and else four times. */
const MANY_WATCHERS = 1_000;

/** Receives the changes of one space. */
export class SpaceChanges {
  readonly #watches: Watches;
  readonly name: string;
  readonly #nameBytes: Uint8Array;
  /**
   * The watchers of the space, valid for one generation. To look them up for each write would cost more than all the
   * rest.
   */
  #index: WatchIndex | undefined;
  #generation = 0;

  constructor(watches: Watches, name: string) {
    this.#watches = watches;
    this.name = name;
    this.#nameBytes = encoder.encode(name);
  }

  /** @param pair a PAIR of packraft, or only its key */
  add(kind: number, encoding: number, version: number, hash: number, pair: Uint8Array): void {
    const place = this.#watches.log.add(kind, encoding, this.#nameBytes, hash, version, pair);
    if (this.#generation !== this.#watches.generation) this.#findIndex();
    if (this.#index !== undefined) this.#index.touch(hash, pair, place);
    this.#watches.maybeWakeAll();
  }

  /** A pair with an end is written over. If it has ended and was not removed yet, nobody has been told so. */
  replace(end: PairEnd, version: number, hash: number, key: Uint8Array): void {
    if (end.isPast(this.#watches.now())) this.add(EXPIRED, 0, version, hash, key);
  }

  #findIndex(): void {
    this.#generation = this.#watches.generation;
    this.#index = this.#watches.indexOf(this.name);
  }

  /** The whole space was dropped. */
  drop(version: number): void {
    const place = this.#watches.log.add(DROPPED, 0, this.#nameBytes, 0, version, NO_BYTES);
    this.#watches.indexOf(this.name)?.touchAll(place);
  }
}

export class Watches {
  /** The present moment of the store. */
  readonly now: () => Moment;
  readonly #maxBytes: number;
  readonly #hashSeed: number;
  /** The watchers of each space that is watched. */
  readonly #indexes = new Map<string, WatchIndex>();
  readonly #watchers = new Set<StoreWatcher>();
  readonly #marks = new KeyMarks();
  #log: ChangeLog;
  /** Versions that imports skipped, within the watch history. Both bounds are exclusive. */
  #gaps: { readonly after: number; readonly before: number }[] = [];
  /** Counts how often a space got its first watcher or lost its last one. */
  #generation = 0;
  /** How many bytes the log had taken in all when the watchers were last woken. */
  #wokenAtBytes = 0;

  /**
   * @param maxBytes how many bytes of changes are kept
   * @param hashSeed the seed of the store whose changes are watched
   */
  constructor(maxBytes: number, hashSeed: number, now: () => Moment) {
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

  indexOf(space: string): WatchIndex | undefined {
    return this.#indexes.get(space);
  }

  addGap(after: number, before: number): void {
    this.#gaps = [...this.#gaps.filter((gap) => gap.before > this.#log.goneUpTo), { after, before }];
  }

  /** The first version after the gap that contains `version`, if there is one. */
  findGapEnd(version: number): number | undefined {
    return this.#gaps.find(({ after, before }) => after < version && version < before)?.before;
  }

  changesOf(space: string): SpaceChanges {
    return new SpaceChanges(this, space);
  }

  /**
   * A watcher without news must still hear how far the store has got. Else writes to other keys would push its version
   * out of the log, and it could not go on at another node.
   */
  maybeWakeAll(): void {
    const everyBytes = this.#maxBytes / (this.#watchers.size > MANY_WATCHERS ? 2 : 4);
    if (this.#log.addedBytes - this.#wokenAtBytes < everyBytes) return;
    this.#wokenAtBytes = this.#log.addedBytes;
    for (const watcher of this.#watchers) watcher.wake();
  }

  /** The state comes from a snapshot, so the changes up to this version are unknown here. */
  restart(goneUpTo: number): void {
    this.#log = new ChangeLog(this.#maxBytes, goneUpTo, this.#firstUnsent);
    this.#wokenAtBytes = 0;
    for (const watcher of this.#watchers) watcher.restart(goneUpTo);
  }

  subscribe(watch: Watch, changed: () => void): Subscription {
    const keys = new WatchedKeys(watch, this.#hashSeed);
    const watcher = new StoreWatcher(this, watch, keys, changed);
    const index = this.#indexes.get(watch.space) ?? this.#addIndex(watch.space);
    for (const hash of keys.hashes) index.addKey(watcher, hash);
    for (const range of keys.ranges) index.addRange(watcher, range);
    this.#watchers.add(watcher);
    return watcher;
  }

  end(watcher: StoreWatcher): void {
    const { space } = watcher.watch;
    const index = this.#indexes.get(space);
    // One that watches only empty ranges is in no index, and its space may have none by now.
    if (!this.#watchers.delete(watcher) || index === undefined) return;
    for (const hash of watcher.keys.hashes) index.removeKey(watcher, hash);
    for (const range of watcher.keys.ranges) index.removeRange(watcher, range);
    if (!index.isEmpty) return;
    this.#indexes.delete(space);
    this.#generation++;
  }

  /** A watcher before `start` has already lost changes, so nothing is retained for it. */
  readonly #firstUnsent = (start: number): number => {
    let first = Infinity;
    for (const { position } of this.#watchers) if (position >= start && position < first) first = position;
    return first;
  };

  #addIndex(space: string): WatchIndex {
    const index = new WatchIndex(this.#marks);
    this.#indexes.set(space, index);
    this.#generation++;
    return index;
  }
}

class StoreWatcher implements Watcher, Subscription {
  readonly watch: Watch;
  readonly keys: WatchedKeys;
  readonly #watches: Watches;
  readonly #changed: () => void;
  /** The first and the last change that may be news; -1 if there is none. */
  #from = -1;
  #upTo = -1;
  /** Those that have told it of a change since it last looked. They may know of later ones. */
  #audiences: Audience[] | undefined;
  /** Since the last pause. News in between does not count as one: the node takes many at once. */
  #passedCount = 0;
  #isGone = false;
  #isOver = false;

  constructor(watches: Watches, watch: Watch, keys: WatchedKeys, changed: () => void) {
    const { afterVersion } = watch;
    this.#watches = watches;
    this.watch = watch;
    this.keys = keys;
    this.#changed = changed;
    const { log } = watches;
    if (afterVersion === 0) return;
    this.#isGone = afterVersion < log.goneUpTo;
    const place = log.placeAfter(afterVersion);
    if (place < log.end) [this.#from, this.#upTo] = [place, log.end - 1];
  }

  get isOver(): boolean {
    return this.#isOver;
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

  touched(place: number, audience?: Audience): void {
    if (audience !== undefined) (this.#audiences ??= []).push(audience);
    this.#upTo = place;
    if (this.#from >= 0 || this.#isOver) return;
    this.#from = place;
    this.#changed();
  }

  wake(): void {
    this.#changed();
  }

  restart(goneUpTo: number): void {
    this.#catchUp();
    this.#from = -1;
    if (this.#isOver || this.keys.afterVersion >= goneUpTo) return;
    this.#isGone = true;
    this.#changed();
  }

  next(): Uint8Array | undefined {
    if (this.#isOver) return undefined;
    const { log } = this.#watches;
    if (this.#isGone) return this.#last(log.goneUpTo);
    // A skipped version comes from the exported cluster: the watcher may have seen writes that the backup lacks.
    const gapEnd = this.#watches.findGapEnd(this.watch.afterVersion);
    if (gapEnd !== undefined) return this.#last(gapEnd);
    this.#catchUp();
    while (this.#from >= 0 && this.#from <= this.#upTo) {
      if (this.#passedCount >= MAX_PASSED) {
        this.#passedCount = 0;
        return NO_BYTES;
      }
      if (this.#skip()) continue;
      const change = log.at(this.#from);
      if (change === undefined) return this.#last(log.goneUpTo);
      return change.kind === DROPPED ? this.#last(change.version) : this.#newsFrom(change);
    }
    this.#from = -1;
    this.#passedCount = 0;
    return undefined;
  }

  end(): void {
    this.#isOver = true;
    this.#watches.end(this);
  }

  #catchUp(): void {
    for (const audience of this.#audiences ?? []) this.#upTo = Math.max(this.#upTo, audience.catchUp(this));
    this.#audiences = undefined;
  }

  /** The news of one entry, or as much of it as fits into one message. */
  #newsFrom(first: Change): Uint8Array {
    const news = new NewsWriter(first.version);
    let change: Change | undefined = first;
    while (change !== undefined && change.version === first.version) {
      if (!this.#skip()) {
        if (!news.hasRoomFor(change) || change.kind === DROPPED) return news.finish(true);
        news.add(change);
        this.#from = change.next;
      }
      change = this.#from <= this.#upTo ? this.#watches.log.at(this.#from) : undefined;
    }
    this.keys.afterVersion = first.version;
    return news.finish(false);
  }

  /** The last message: the changes up to a version are not kept here. */
  #last(goneUpTo: number): Uint8Array {
    this.end();
    return new NewsWriter(goneUpTo).finish(false, goneUpTo);
  }

  /** Returns whether there was anything to skip. If not, the next change is news. */
  #skip(): boolean {
    const most = Math.max(1, MAX_PASSED - this.#passedCount); // there is no pause within the news of an entry
    const { count, next } = this.#watches.log.skip(this.#from, this.#upTo, most, this.keys);
    this.#from = next;
    this.#passedCount += count;
    return count > 0;
  }
}

const NO_BYTES = new Uint8Array();
const encoder = new TextEncoder();

/**
 * Writes NEWS of packraft, change by change. Keys and values are copied in the form that the store has.
 *
 * Finish one before you make the next: all share their memory.
 */
class NewsWriter {
  readonly #version: number;
  #count = 0;

  constructor(version: number) {
    this.#version = version;
    changes.reset();
  }

  /** A long change goes alone: behind others, the longest one would make more than the wire takes. */
  hasRoomFor({ pair }: Change): boolean {
    return this.#count === 0 || changes.length + pair.length <= NEWS_BYTES;
  }

  add({ kind, encoding, pair }: Change): void {
    changes.u8(kind);
    changes.raw(pair);
    if (kind !== SET) changes.varint(0); // no value
    changes.u8(encoding);
    this.#count++;
  }

  finish(isMore: boolean, goneUpTo = 0): Uint8Array {
    whole.reset();
    whole.varint(this.#version);
    whole.varint(this.#count);
    whole.raw(changes.view());
    whole.u8(isMore ? 1 : 0);
    whole.varint(goneUpTo);
    return arena.copy(whole.view());
  }
}
