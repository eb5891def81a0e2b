/**
 * The watch cursor of every API: a position in the watch buffer or in a database's undo log. `peek` and
 * `advance` step through the matching changes, which stay in the log until an API encodes them.
 *
 * @module
 */
import type { HistoryEntry, RevisionFields } from "../../../packraft/mod.ts";
import type { Watcher, WatcherSet } from "./watcher_set.ts";

/** The number of non-matching changes that a cursor skips before it pauses. */
export const MAX_SKIPPED = 2_000;
/**
 * The kind of watch event for each numeric kind of change: `SET`, `DELETED`, `EXPIRED` and the undo log's
 * `CREATED`.
 */
export const EVENT_KINDS = ["set", "deleted", "expired", "set"] as const;

/** A change in the watch buffer or in an undo log. Valid until the next write. */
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

/** One watch's view of a log of changes, which is either the watch buffer or a database's undo log. */
export interface ChangeSource<Change extends LoggedChange = LoggedChange> {
  readonly logName: "buffer" | "history";
  /** The approximate memory of the watch. */
  readonly sizeBytes: number;
  /** Once `scan` has returned "compacted", the version up to which changes may be missing. */
  readonly compactedVersion: number;
  /** Initializes the cursor's `position` and `upTo`, and starts notifying the cursor of changes. */
  attach(cursor: WatchCursor): void;
  detach(cursor: WatchCursor): void;
  /**
   * Moves the cursor to the next matching change and returns that change, or the reason for stopping. Returns
   * "paused" once the cursor has skipped `MAX_SKIPPED` changes.
   */
  scan(cursor: WatchCursor): Change | Stop;
  /** A change's version or revision, whichever the cursor's `after` counts in. */
  getTime(change: Change): number;
  getChangeAt(position: number): Change | undefined;
  getNextPosition(change: Change): number;
  readEvent(change: Change): WatchEvent;
}

/**
 * Why a cursor has no change to return. "paused" asks the caller to yield and call again. "idle" means that
 * the cursor has caught up, and the next matching change calls its `wake`. "compacted" means that changes it
 * may need are gone.
 */
export type Stop = "paused" | "idle" | "compacted";

export class WatchCursor<
  Change extends LoggedChange = LoggedChange,
  Source extends ChangeSource<Change> = ChangeSource<Change>,
> implements Watcher {
  /**
   * The log position of the first change that may be pending; Infinity if there is none. `upTo` is the
   * position of the last.
   */
  position = Infinity;
  upTo = -1;
  /**
   * The number of non-matching changes skipped since the last pause. Finding an event does not reset it,
   * because a node takes many events without yielding.
   */
  skippedCount = 0;
  isClosed = false;
  /**
   * Called once, with the first result of `peek` other than "paused". It may return another source, such as
   * history instead of the watch buffer, for the cursor to continue in.
   */
  reconsider: ((first: LoggedChange | Stop) => Source | undefined) | undefined;
  /**
   * A watcher set that has notified this cursor since the last `peek`. Any further ones are in `#otherSets`,
   * but most watches are in only one set.
   */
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
   * Moves past a change that `peek` returned. Returns whether another matching change may follow with the
   * same version or revision.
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

  /**
   * Extends `upTo` over the changes whose notifications were coalesced, and asks the watcher sets to notify
   * this cursor again.
   */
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
