/**
 * One store watch shared by all clients that watch the same keys. Concurrent reads of the state are
 * coalesced, so a thousand watchers of a key cost one read per change.
 *
 * @module
 */
import { nextKey, type Range } from "../../../packraft/mod.ts";
import type { StoreService, WatchCursor } from "../../service/mod.ts";
import { encodeWatchFrame, FRAME_LENGTH_BYTES } from "./messages.ts";

/** An empty frame, used as a keepalive. */
export const PING = new Uint8Array(FRAME_LENGTH_BYTES);

/** The watched keys at a single point in time. */
export interface WatchedState {
  /** The versions of all keys. Two states with equal versions are equal. */
  readonly versions: string;
  readonly frame: Uint8Array<ArrayBuffer>;
}

export class SharedWatch {
  isClosed = false;
  readonly #store: StoreService;
  readonly #database: string;
  readonly #keys: readonly Uint8Array[];
  readonly #cursor: WatchCursor;
  readonly #onClose: () => void;
  readonly #watchers = new Set<() => void>();
  /** The read in flight. Its result is not cached because it can be 650 KB. */
  #reading: Promise<WatchedState> | undefined;
  #changeCount = 0;

  /** @param onClose called when the last client unsubscribes or the store watch stops */
  constructor(store: StoreService, database: string, keys: readonly Uint8Array[], onClose: () => void) {
    this.#store = store;
    this.#database = database;
    this.#keys = keys;
    this.#onClose = onClose;
    this.#cursor = store.watch({ database, keys, ranges: [], afterVersion: 0 });
    void this.#follow();
  }

  /** Incremented whenever the keys may have changed. */
  get changeCount(): number {
    return this.#changeCount;
  }

  /** Calls `notify` after each change and when the watch closes. Returns an unsubscribe function. */
  subscribe(notify: () => void): () => void {
    // The read in flight may predate a write that this client has seen but whose event has not arrived yet.
    this.#reading = undefined;
    this.#watchers.add(notify);
    return () => {
      this.#watchers.delete(notify);
      if (this.#watchers.size === 0) this.#close();
    };
  }

  /** Reads the current state of the keys. */
  state(): Promise<WatchedState> {
    if (this.#reading !== undefined) return this.#reading;
    const reading = this.#read().finally(() => {
      if (this.#reading === reading) this.#reading = undefined;
    });
    return this.#reading = reading;
  }

  #close(): void {
    if (!this.isClosed) this.#onClose();
    this.isClosed = true;
    this.#cursor.close();
  }

  /** The cursor is only a signal. It fails on a partitioned node, so that the clients can reconnect to another. */
  async #follow(): Promise<void> {
    // Only the count, because a suspended function would retain the events.
    const next = () => this.#cursor.next().then((response) => response?.events.length);
    try {
      for (let count = await next(); count !== undefined; count = await next()) {
        if (count === 0) continue;
        this.#changeCount++;
        // The read in flight may predate this change.
        this.#reading = undefined;
        this.#notifyAll();
      }
    } catch {
      // Clients reopen the watch and receive the error then.
    }
    this.#close();
    this.#notifyAll();
  }

  #notifyAll(): void {
    for (const notify of [...this.#watchers]) notify();
  }

  async #read(): Promise<WatchedState> {
    const { ranges } = await this.#store.read({
      database: this.#database,
      ranges: this.#keys.map(singleKeyRange),
    });
    const entries = ranges.map(({ entries: [entry] }) => entry);
    return {
      versions: entries.map((entry) => entry?.version ?? 0).join(" "),
      frame: encodeWatchFrame(entries),
    };
  }
}

function singleKeyRange(key: Uint8Array): Range {
  return { from: key, before: nextKey(key), limit: 1, reverse: false, select: "entries" };
}
