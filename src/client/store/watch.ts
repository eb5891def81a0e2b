/**
 * Tells the changes of keys in order, each once, even when connections break and leaders change. It remembers the
 * version up to which it has handed out everything, and the next connection goes on there.
 *
 * @module
 */
import { type Encoding, type News, versionOf, versionstampOf, type Watch } from "../../../packraft/mod.ts";
import {
  ClientClosedError,
  ForbiddenError,
  HistoryGoneError,
  OtherClusterError,
  PermissionError,
  RequestError,
  UnauthenticatedError,
} from "../errors.ts";
import type { StoreCalls } from "./calls.ts";
import { pause } from "./pause.ts";

/** A change of a key. */
export interface Change {
  /** "expired" means that the time of the pair was up, or that its lease ended. */
  readonly kind: "set" | "deleted" | "expired";
  /** The bytes of the key. */
  readonly key: Uint8Array;
  /** The new value; empty if the key is gone. */
  readonly value: Uint8Array;
  /** What the bytes of the value mean. */
  readonly encoding: Encoding;
  /** The version of the write. All changes of one atomic operation have the same. */
  readonly version: string;
}

/** Where a watch begins, and what ends it. */
export interface WatchOptions {
  /**
   * The watch tells the changes after this version: that of an entry, a list or a commit. Without it, the loop first
   * asks for the present version, and a write that is made meanwhile may not be told, even one of this client.
   */
  readonly after?: string | undefined;
  /** Ends the watch without an error. */
  readonly signal?: AbortSignal | undefined;
}

const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 1_000;

/** Where the news comes from. */
export type NewsSource = Pick<StoreCalls, "platform" | "serverCount" | "version" | "news">;

/** News without repetition, whichever nodes it comes from. */
export class NewsWalk {
  readonly #calls: NewsSource;
  readonly #watch: Omit<Watch, "afterVersion">;
  readonly #signal: AbortSignal | undefined;
  /** The reader has had everything up to this version, and has asked for more. */
  #version: number;
  /** The entry after that, of which a part has been handed out. */
  #handedOut = { version: 0, count: 0 };
  /** How many nodes in a row had nothing new, the leader first; and how many of them no longer keep the next change. */
  #fruitless = 0;
  #forgetful = 0;

  constructor(calls: NewsSource, { afterVersion, ...watch }: Watch, signal?: AbortSignal) {
    this.#calls = calls;
    this.#watch = watch;
    this.#version = afterVersion;
    this.#signal = signal;
  }

  get version(): number {
    return this.#version;
  }

  /** Whether the signal has ended the walk. */
  get isOver(): boolean {
    return this.#signal?.aborted === true;
  }

  /**
   * Yields the changes of one entry at a time; a version without changes yields nothing. Ends with the signal.
   *
   * @param maxFruitless also ends after so many attempts in a row that brought nothing
   */
  async *walk(maxFruitless = Infinity): AsyncGenerator<Pick<News, "version" | "changes" | "more">, void> {
    let pauseMs = FIRST_PAUSE_MS;
    while (!this.isOver && this.#fruitless < maxFruitless) {
      const startedAt = this.#version;
      try {
        // Without this, a connection that breaks before the first news would leave a gap.
        if (this.#version === 0) this.#version = await this.#calls.version({ signal: this.#signal });
        yield* this.#connection();
      } catch (error) {
        if (this.isOver) return;
        if (isFinalError(error)) throw error;
      }
      const isFruitful = this.#version > startedAt;
      this.#fruitless = isFruitful ? 0 : this.#fruitless + 1;
      if (isFruitful) this.#forgetful = 0;
      pauseMs = isFruitful ? FIRST_PAUSE_MS : Math.min(2 * pauseMs, MAX_PAUSE_MS);
      const { platform } = this.#calls;
      await pause(platform, pauseMs * (0.5 + platform.random() / 2), this.#signal);
    }
  }

  /** One node may have started with an empty history lately, while others still have theirs. */
  #forgotten(goneUpTo: number): void {
    this.#forgetful++;
    if (this.#forgetful > this.#calls.serverCount) throw new HistoryGoneError(versionstampOf(goneUpTo));
  }

  /** The news of one node, for as long as it answers and keeps up with the others. */
  async *#connection(): AsyncGenerator<Pick<News, "version" | "changes" | "more">, void> {
    const watch: Watch = { ...this.#watch, afterVersion: this.#version };
    let inEntry = 0;
    let isReached = false;
    const serverNumber = this.#fruitless === 0 ? undefined : (this.#fruitless - 1) % this.#calls.serverCount;
    for await (const { news, toldUpTo } of this.#calls.news(watch, { signal: this.#signal, serverNumber })) {
      for (const { version, changes, more, goneUpTo } of news) {
        if (goneUpTo > 0) return this.#forgotten(goneUpTo);
        if (version <= this.#version) continue; // a node that lags tells what others have told
        const known = version === this.#handedOut.version ? Math.max(0, this.#handedOut.count - inEntry) : 0;
        const fresh = known === 0 ? changes : changes.slice(known);
        inEntry += changes.length;
        if (fresh.length > 0) {
          this.#handedOut = { version, count: inEntry };
          yield { version, changes: fresh, more };
        }
        if (more) continue;
        this.#version = version;
        inEntry = 0;
      }
      if (toldUpTo > this.#version) this.#version = toldUpTo;
      if (isReached || toldUpTo === 0 || toldUpTo === this.#version) continue;
      await this.#requireReached();
      isReached = true;
    }
  }

  /**
   * A node is behind the watch. Mostly it only lags. But after a backup was put back, the whole cluster is behind, and
   * the watch would be silent about all changes until the versions have grown again.
   */
  async #requireReached(): Promise<void> {
    const present = await this.#calls.version({ signal: this.#signal });
    if (present >= this.#version) return;
    throw new HistoryGoneError(versionstampOf(this.#version), versionstampOf(present));
  }
}

/** Errors that no other node would avoid. */
const FINAL_ERRORS = [
  ClientClosedError,
  ForbiddenError,
  HistoryGoneError,
  OtherClusterError,
  PermissionError,
  RequestError,
  UnauthenticatedError,
] as const;

export function isFinalError(error: unknown): boolean {
  return FINAL_ERRORS.some((FinalError) => error instanceof FinalError);
}

/** Changes in order: walk it with `for await`. */
export class ChangeWatch implements AsyncIterable<Change> {
  readonly #news: NewsWalk;
  /** The rest of the last part, in reverse order. The walk tells it only once, so it waits here for the next loop. */
  #untold: Change[] = [];
  /** All loops share one walk. With two, each would tell the same changes. */
  #walk: ReturnType<NewsWalk["walk"]> | undefined;
  #fetching: Promise<void> | undefined;
  #loopCount = 0;

  /** Use `store.watch()`. */
  constructor(news: NewsWalk) {
    this.#news = news;
  }

  /**
   * The version up to which the loop has taken every change and asked for the next. A program that stores it, and
   * watches after it when it starts again, misses nothing. That holds for one loop at a time: of several, one may ask
   * for more while another still works on its change.
   */
  get resumeAfter(): string {
    return versionstampOf(this.#news.version);
  }

  /**
   * The changes in the order in which they happened. A second loop goes on after the last that the first one got. Loops
   * that run at the same time share the changes: each goes to one of them.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Change, void> {
    this.#loopCount++;
    try {
      while (!this.#news.isOver) {
        const change = this.#untold.pop();
        if (change !== undefined) yield change;
        else await (this.#fetching ??= this.#fetch().finally(() => this.#fetching = undefined));
      }
    } finally {
      if (--this.#loopCount === 0) await this.#endWalk();
    }
  }

  async #fetch(): Promise<void> {
    try {
      const { done, value: part } = await (this.#walk ??= this.#news.walk()).next();
      if (done) return;
      const version = versionstampOf(part.version);
      this.#untold = part.changes.map(({ kind, key, value, encoding }) => ({
        kind,
        key,
        value,
        encoding,
        version,
      }))
        .reverse();
    } catch (error) {
      this.#walk = undefined; // it has ended, and would tell the next loop nothing for ever
      throw error;
    }
  }

  async #endWalk(): Promise<void> {
    const walk = this.#walk;
    this.#walk = undefined;
    await walk?.return();
  }
}

/** @param after a version in the form that people see; undefined for the present */
export function afterVersionOf(after: string | undefined): number {
  if (after === undefined) return 0;
  // To a node, 0 means "from now on". The first entry of a log changes no pair, so 1 is before all changes too.
  if (/^[0-9a-f]{16}0000$/.test(after)) return Math.max(1, versionOf(after));
  throw new RequestError(`after is ${JSON.stringify(after)}; give a version: 20 hex digits`);
}
