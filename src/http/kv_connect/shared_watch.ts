/**
 * A watch that several clients share because they watch the same keys. It hears of changes for all of them, and clients
 * that ask for the state at the same moment get the same answer. So a thousand clients of one key cost one read for
 * each change.
 *
 * @module
 */
import type { Range } from "../../../packraft/mod.ts";
import { encodeWatchFrame, FRAME_LENGTH_BYTES } from "./messages.ts";
import type { ConnectStore } from "./store.ts";

/** A frame of 0 bytes. */
export const PING = new Uint8Array(FRAME_LENGTH_BYTES);

/** The state of all keys at one moment. */
export interface WatchedState {
  /** The versions of all keys. Two states with equal versions are equal. */
  readonly versions: string;
  /** The frame that clients get. */
  readonly frame: Uint8Array<ArrayBuffer>;
}

export class SharedWatch {
  readonly #store: ConnectStore;
  readonly #space: string;
  readonly #keys: readonly Uint8Array[];
  readonly #over = new AbortController();
  /** Resolves when the watch will hear of every later change. Rejects if it cannot. */
  readonly begun: Promise<void>;
  readonly #watchers = new Set<() => void>();
  /** The present read. Its result is not kept, because it may have 650 KB. */
  #reading: Promise<WatchedState> | undefined;
  #changeCount = 0;

  /** @param ended called when the watch has ended: it has no clients left, or the store has given up */
  constructor(store: ConnectStore, space: string, keys: readonly Uint8Array[], ended: () => void) {
    this.#store = store;
    this.#space = space;
    this.#keys = keys;
    this.#over.signal.addEventListener("abort", ended);
    this.begun = this.#begin();
  }

  /** Grows with each possible change of the keys. */
  get changeCount(): number {
    return this.#changeCount;
  }

  /** Whether the watch has ended. */
  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  /** Calls `tell` after each change, and at the end of the watch. The returned function stops that. */
  join(tell: () => void): () => void {
    // The present read may be older than a write that this client has seen, and whose news has not come yet.
    this.#reading = undefined;
    this.#watchers.add(tell);
    return () => {
      this.#watchers.delete(tell);
      if (this.#watchers.size === 0) this.#over.abort();
    };
  }

  /** Reads the present state of the keys. */
  state(): Promise<WatchedState> {
    if (this.#reading !== undefined) return this.#reading;
    const reading = this.#read().finally(() => {
      if (this.#reading === reading) this.#reading = undefined;
    });
    return this.#reading = reading;
  }

  async #begin(): Promise<void> {
    const changes = this.#store.watch(this.#space, this.#keys, this.#over.signal)[Symbol.asyncIterator]();
    await changes.next();
    void this.#follow(changes);
  }

  async #follow(changes: AsyncIterator<unknown>): Promise<void> {
    try {
      while ((await changes.next()).done !== true) {
        this.#changeCount++;
        // The present read may show the state before this change.
        this.#reading = undefined;
        this.#tellAll();
      }
    } catch {
      // The clients begin a new watch, and get the error then.
    }
    this.#over.abort();
    this.#tellAll();
  }

  #tellAll(): void {
    for (const tell of [...this.#watchers]) tell();
  }

  async #read(): Promise<WatchedState> {
    const ranges = await this.#store.read({ space: this.#space, ranges: this.#keys.map(rangeOfKey) });
    const pairs = ranges.map(({ pairs: [pair] }) => pair);
    return { versions: pairs.map((pair) => pair?.version ?? 0).join(" "), frame: encodeWatchFrame(pairs) };
  }
}

function rangeOfKey(key: Uint8Array): Range {
  const before = new Uint8Array(key.length + 1);
  before.set(key);
  return { from: key, before, limit: 1, reverse: false, select: "pairs" };
}
