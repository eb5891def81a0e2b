/**
 * `watch`: an endless response body that shows the state of some keys whenever they have changed.
 *
 * Each frame shows all keys at one moment, and is made when the client has taken the frame before. So a slow client
 * misses only values that were overwritten meanwhile.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import type { Clock } from "./clock.ts";
import { WatchSchema } from "./datapath_pb.ts";
import { checkWatch } from "./limits.ts";
import { FramePace } from "./frame_pace.ts";
import { decoded } from "./messages.ts";
import { Refusal } from "./refusals.ts";
import { PING, SharedWatch } from "./shared_watch.ts";
import type { ConnectStore } from "./store.ts";

/** How often a client gets a sign that its watch is still alive. */
const PING_MS = 5_000;
const MAX_WATCHES = 10_000;
/** How often a node with watches checks that it would hear of changes. */
const CHECK_MS = 5_000;

/** All watches of one node. */
export class Watches {
  readonly #store: ConnectStore;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedWatch>();
  readonly #bodies = new Set<WatchBody>();
  readonly #pace: FramePace;
  #cancelCheck: (() => void) | undefined;
  #isClosed = false;

  constructor(store: ConnectStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    this.#pace = new FramePace(clock);
  }

  /** Begins a watch for a client. Rejects if it cannot; else the first frame follows. */
  async open(space: string, request: Uint8Array): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
    const keys = checkWatch(decoded(WatchSchema, request)).keys.map(({ key }) => key);
    if (this.#isClosed || this.#bodies.size >= MAX_WATCHES) {
      throw new Refusal("overloaded", "this node takes no more watches at the moment");
    }
    const shared = this.#sharedBy(space, keys);
    const body = new WatchBody(shared, this.#pace, this.#clock, () => this.#bodies.delete(body));
    this.#bodies.add(body);
    this.#cancelCheck ??= this.#clock.after(CHECK_MS, () => void this.#check());
    try {
      await shared.begun;
    } catch (error) {
      body.end();
      throw error;
    }
    return body.stream;
  }

  /** Ends all watches, and begins no more. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
    this.#endAll();
  }

  /**
   * A node that is cut off from the others gets no news, and its clients would wait for ever because none of them minds
   * silence. So the node ends their watches, and they can find another node.
   */
  async #check(): Promise<void> {
    try {
      await this.#store.read({ space: DEFAULT_DATABASE, ranges: [] });
    } catch {
      this.#endAll();
    }
    const isDue = this.#bodies.size > 0 && !this.#isClosed;
    this.#cancelCheck = isDue ? this.#clock.after(CHECK_MS, () => void this.#check()) : undefined;
  }

  #endAll(): void {
    for (const body of [...this.#bodies]) body.end();
  }

  #sharedBy(space: string, keys: readonly Uint8Array[]): SharedWatch {
    const name = [space, ...keys.map((key) => key.toHex())].join(" ");
    const known = this.#shared.get(name);
    if (known !== undefined) return known;
    const shared = new SharedWatch(this.#store, space, keys, () => this.#shared.delete(name));
    this.#shared.set(name, shared);
    return shared;
  }
}

/** The response body of one client. */
class WatchBody {
  readonly stream: ReadableStream<Uint8Array<ArrayBuffer>>;
  readonly #shared: SharedWatch;
  readonly #pace: FramePace;
  readonly #clock: Clock;
  readonly #leave: () => void;
  readonly #ended: () => void;
  /** The versions in the last frame. */
  #versions: string | undefined;
  /** The count of changes that the last frame includes. */
  #changeCount = -1;
  #isOver = false;
  #wake: (() => void) | undefined;

  constructor(shared: SharedWatch, pace: FramePace, clock: Clock, ended: () => void) {
    this.#shared = shared;
    this.#pace = pace;
    this.#clock = clock;
    this.#ended = ended;
    this.#leave = shared.join(() => this.#wake?.());
    this.stream = new ReadableStream({
      pull: async (controller) => {
        const frame = await this.#nextFrame();
        if (frame === undefined) controller.close();
        else controller.enqueue(frame);
      },
      cancel: () => this.end(),
    }, { highWaterMark: 0 });
  }

  /**
   * Ends the body in the normal way, so that clients begin a new watch. To some of them a broken body would be an
   * error.
   */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#leave();
    this.#ended();
    this.#wake?.();
  }

  /** Waits for the next frame. Resolves to undefined at the end. */
  async #nextFrame(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    try {
      while (!this.#isOver && !this.#shared.isOver) {
        if (this.#changeCount !== this.#shared.changeCount) {
          await this.#pace.turn();
          this.#changeCount = this.#shared.changeCount;
          const { versions, frame } = await this.#shared.state();
          if (versions === this.#versions) continue;
          this.#versions = versions;
          return frame;
        }
        if (!await this.#isWokenWithin(PING_MS)) return PING;
      }
    } catch {
      // The store does not answer. The client begins a new watch, and gets the error then.
    }
    this.end();
    return undefined;
  }

  async #isWokenWithin(limitMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#wake = () => resolve(true);
    const cancel = this.#clock.after(limitMs, () => resolve(false));
    try {
      return await promise;
    } finally {
      this.#wake = undefined;
      cancel();
    }
  }
}
