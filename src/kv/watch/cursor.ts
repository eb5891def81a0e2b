/**
 * The watch cursor of every API: a position in the watch buffer or in a database's undo log. `peek` and
 * `advance` step through the matching changes, which stay in the log until an API encodes them.
 *
 * @module
 */
import type { HistoryEntry, RevisionFields } from "../../../packraft/mod.ts";
import type { Watcher, WatcherSet } from "./watcher_set.ts";

/** The number of other changes that are skipped before yielding. */
export const MAX_SKIPPED = 2_000;
/** By kind of change. */
export const EVENT_KINDS = ["set", "deleted", "expired", "set"] as const;

/** A record of either log. Valid until the next write. */
export interface LoggedChange {
  readonly position: number;
  readonly version: number;
}

/** A decoded change. Its bytes are views, which are valid until the next write. */
export interface WatchEvent {
  readonly kind: typeof EVENT_KINDS[number];
  readonly kv: Pick<HistoryEntry, "key" | "value" | "encoding"> & RevisionFields;
  readonly prevKv?: HistoryEntry | undefined;
}

/** One watch's view of a log. */
export interface ChangeSource<Change extends LoggedChange = LoggedChange> {
  readonly logName: "buffer" | "history";
  /** The approximate memory of the watch. */
  readonly sizeBytes: number;
  /** After "compacted": changes up to this version may be missing. */
  readonly compactedVersion: number;
  /** Sets the cursor's first positions, and starts notifying it of changes. */
  attach(cursor: WatchCursor): void;
  detach(cursor: WatchCursor): void;
  /** Moves the cursor to the next matching change, skipping no more than it may. */
  scan(cursor: WatchCursor): Change | Stop;
  /** What the cursor's `after` counts: the change's version or its revision. */
  getTime(change: Change): number;
  getChangeAt(position: number): Change | undefined;
  getNextPosition(change: Change): number;
  readEvent(change: Change): WatchEvent;
}

/** "paused" asks the caller to yield and call again. After "idle", a change calls `wake`. */
export type Stop = "paused" | "idle" | "compacted";

export class WatchCursor<
  Change extends LoggedChange = LoggedChange,
  Source extends ChangeSource<Change> = ChangeSource<Change>,
> implements Watcher {
  /**
   * The positions of the first and last change that may be pending. `position` is Infinity if there is none.
   */
  position = Infinity;
  upTo = -1;
  /** Since the last pause. Events don't reset it, because a node takes many without yielding. */
  skippedCount = 0;
  isClosed = false;
  /** Called once, with the first result of `peek`. It may return the other log to continue in. */
  reconsider: ((first: LoggedChange | Stop) => Source | undefined) | undefined;
  /** The sets that have notified it since the last `peek`. Most watches are in only one. */
  #watcherSet: WatcherSet | undefined;
  #otherSets: WatcherSet[] | undefined;

  /**
   * @param after everything up to this version or revision has been delivered
   * @param wake runs during an apply, so it must only schedule
   */
  constructor(public source: Source, public after: number, readonly wake: () => void) {
    source.attach(this);
  }

  onChange(position: number, watcherSet?: WatcherSet): void {
    if (this.#watcherSet === undefined) this.#watcherSet = watcherSet;
    else if (watcherSet !== undefined) (this.#otherSets ??= []).push(watcherSet);
    this.upTo = Math.max(this.upTo, position);
    if (this.position < Infinity) return;
    this.position = position;
    this.wake();
  }

  peek(): Change | Stop {
    if (this.isClosed) return "idle";
    this.catchUp();
    const found = this.source.scan(this);
    if (found === "idle") this.position = Infinity;
    if (typeof found === "string") this.skippedCount = 0;
    if (this.reconsider === undefined || found === "paused") return found;
    const other = this.reconsider(found);
    this.reconsider = undefined;
    if (other === undefined) return found;
    this.source.detach(this);
    (this.source = other).attach(this);
    return this.peek();
  }

  /**
   * Moves past the result of `peek`. Returns whether its version or revision may have another matching
   * change.
   */
  advance(change: Change): boolean {
    const { source } = this;
    const time = source.getTime(change);
    this.position = source.getNextPosition(change);
    const found = this.position > this.upTo ? "idle" : source.scan(this);
    const next = found === "paused" ? source.getChangeAt(this.position) ?? change : found;
    const hasMore = next === "compacted"
      ? source.compactedVersion <= change.version
      : next !== "idle" && source.getTime(next) === time;
    if (!hasMore) this.after = Math.max(this.after, time);
    return hasMore;
  }

  /** Learns of the changes whose notifications were coalesced, and asks for the next one. */
  catchUp(): void {
    for (; this.#watcherSet !== undefined; this.#watcherSet = this.#otherSets?.pop()) {
      this.upTo = Math.max(this.upTo, this.#watcherSet.catchUp(this));
    }
  }

  /** Idempotent. */
  close(): void {
    if (!this.isClosed) this.source.detach(this);
    this.isClosed = true;
  }
}
