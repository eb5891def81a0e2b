/**
 * `watch`: an endless response body that shows the state of some keys whenever they have changed.
 *
 * Each frame shows all keys at one moment, and is made when the client has taken the frame before. So a slow client
 * misses only values that were overwritten meanwhile.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import type { Semaphore } from "../../node/mod.ts";
import { type FrameRoom, type Outlet, SHORT_FRAME_BYTES } from "../limits/frame_budget.ts";
import { OwedAnswer, type OwedAnswers } from "../limits/pending_responses.ts";
import type { Writers } from "../limits/writers.ts";
import type { ClientLine, Exchange } from "../exchange.ts";
import { Refusal } from "../http_error.ts";
import type { Clock } from "./clock.ts";
import { checkWatch } from "./limits.ts";
import { decodedWatch } from "./messages.ts";
import { badRequest } from "./rejections.ts";
import { PING, SharedWatch } from "./shared_watch.ts";
import { type ConnectStore, NotDoneError } from "./store.ts";

/** This many frames of the greatest size take some milliseconds to write. */
const FRAMES_IN_A_ROW = 16;

/** How often a client gets a sign that its watch is still alive. */
const PING_MS = 5_000;
/**
 * Deno's client has one connection, and Deno's server lets that carry 200 requests. If all were watches, every other
 * call would wait for ever, without a word. A proxy opens another connection instead.
 */
const MAX_WATCHES_PER_LINE = 190;
/** Deno may hand over a request before it tells of the watches that the client has cancelled earlier. */
const CANCEL_MS = 250;
const NO_FRAME = new Uint8Array();
/** How often a node with watches checks that it would hear of changes. */
const CHECK_MS = 5_000;

/** What the watches of all tokens share. */
export interface WatchLimits {
  readonly answers: OwedAnswers;
  readonly frames: FrameRoom;
  /** Each watch has one. */
  readonly places: Semaphore;
  readonly writers: Writers;
}

/** The answer of a watch, from its beginning until it has left. */
interface Unsent {
  readonly line: ClientLine;
  cancelClosing?: () => void;
}

/** All watches of one token at one node. */
export class Watches {
  readonly #store: ConnectStore;
  readonly #limits: WatchLimits;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedWatch>();
  readonly #bodies = new Set<WatchBody>();
  readonly #unsent = new Set<Unsent>();
  readonly #countsByLine = new WeakMap<ClientLine, number>();
  readonly #pace: FramePace;
  #cancelCheck: (() => void) | undefined;
  #isClosed = false;

  constructor(store: ConnectStore, limits: WatchLimits, clock: Clock) {
    this.#store = store;
    this.#limits = limits;
    this.#clock = clock;
    this.#pace = new FramePace(clock);
  }

  /** Begins a watch for a client. Rejects if it cannot; else the first frame follows. */
  async open(
    space: string,
    request: Uint8Array,
    { line, whenSent }: Pick<Exchange, "line" | "whenSent">,
    isFromProxy: boolean,
  ): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
    // Copies: a view would keep the whole request, which may be padded to 2 MB, for as long as the watch lasts.
    const keys = checkWatch(decodedWatch(request)).keys.map(({ key }) => key.slice());
    const isFull = () => !isFromProxy && (this.#countsByLine.get(line) ?? 0) >= MAX_WATCHES_PER_LINE;
    if (isFull()) await new Promise<void>((resolve) => this.#clock.after(CANCEL_MS, resolve));
    if (isFull()) {
      throw badRequest(
        `Too many watches on one connection (max ${MAX_WATCHES_PER_LINE}); open another Kv for more`,
      );
    }
    if (this.#isClosed) throw new Refusal("overloaded", "this node takes no more watches at the moment");
    const { places } = this.#limits;
    const giveBack = places.tryAcquire(1, this);
    if (giveBack === undefined) {
      throw new Refusal(
        "overloaded",
        `this node has no room for more than ${places.capacity} watches; use another node, or raise limits.memory_bytes`,
      );
    }
    this.#count(line, 1);
    const shared = this.#sharedBy(space, keys);
    const body = new WatchBody(shared, {
      pace: this.#pace,
      clock: this.#clock,
      limits: this.#limits,
      line,
      ended: () => {
        if (this.#bodies.delete(body)) this.#count(line, -1);
      },
    });
    this.#bodies.add(body);
    const unsent: Unsent = { line };
    this.#unsent.add(unsent);
    const release = () => {
      this.#unsent.delete(unsent);
      unsent.cancelClosing?.();
      giveBack();
    };
    this.#cancelCheck ??= this.#clock.after(CHECK_MS, () => void this.#check());
    try {
      await shared.begun;
    } catch (error) {
      // If this node has ended it meanwhile, the error says only that. Clients do not try again after such a one.
      const wasEnded = shared.isOver;
      body.end();
      release();
      throw wasEnded ? new NotDoneError("this node cannot begin a watch at the moment") : error;
    }
    void whenSent().then(() => {
      // Deno neither reads nor cancels the body if the connection has gone by now.
      body.cancel();
      // Not when the watch ends: Deno keeps its answer until the client has taken the rest.
      release();
    });
    return body.stream;
  }

  /** Ends all watches, and begins no more. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
    this.#endAll();
  }

  /**
   * Closes, because the token was taken back. A client that never takes the end of its watches would keep their room for
   * ever, and only closing its connection makes Deno let go.
   */
  dismiss(): void {
    this.close();
    for (const unsent of this.#unsent) {
      unsent.cancelClosing = this.#limits.writers.closeLater(
        unsent.line,
        (limitS) => `has not taken the end of a watch ${limitS} s after its token was taken back`,
      );
    }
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

  #count(line: ClientLine, more: number): void {
    this.#countsByLine.set(line, (this.#countsByLine.get(line) ?? 0) + more);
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

interface WatchBodyParts {
  readonly pace: FramePace;
  readonly clock: Clock;
  readonly limits: WatchLimits;
  readonly line: ClientLine;
  readonly ended: () => void;
}

/** The response body of one client. */
class WatchBody {
  readonly stream: ReadableStream<Uint8Array<ArrayBuffer>>;
  readonly #shared: SharedWatch;
  readonly #parts: WatchBodyParts;
  readonly #leave: () => void;
  readonly #outlet: Outlet;
  /** The versions in the last frame. */
  #versions: string | undefined;
  /** The count of changes that the last frame includes. */
  #changeCount = -1;
  /** A long frame that is on its way. It is finished even after the end: half a frame would be an error. */
  #leaving: OwedAnswer | undefined;
  #isOver = false;
  #isCancelled = false;
  #wake: (() => void) | undefined;

  constructor(shared: SharedWatch, parts: WatchBodyParts) {
    this.#shared = shared;
    this.#parts = parts;
    this.#leave = shared.join(() => this.#wake?.());
    this.#outlet = parts.limits.frames.outletOn(parts.line, () => this.#wake?.());
    this.stream = new ReadableStream({
      pull: async (controller) => {
        const piece = await this.#nextPiece();
        if (this.#isCancelled) return this.#leaving?.settle();
        this.#outlet.handOver(piece?.length ?? 0);
        if (piece === undefined) controller.close();
        else controller.enqueue(piece);
      },
      cancel: () => this.cancel(),
    }, { highWaterMark: 0 });
  }

  /** Nobody reads it any more. */
  cancel(): void {
    this.#isCancelled = true;
    this.#leaving?.settle();
    this.#outlet.close();
    this.end();
  }

  /**
   * Ends the body in the normal way, so that clients begin a new watch. To some of them a broken body would be an
   * error.
   */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#leave();
    this.#parts.ended();
    this.#wake?.();
  }

  /** Waits for a short frame, or a piece of a long one. Resolves to undefined at the end. */
  async #nextPiece(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const piece = this.#leaving?.nextPiece();
    if (piece !== undefined) return piece;
    this.#leaving?.settle();
    this.#leaving = undefined;
    const frame = await this.#nextFrame();
    if (!(frame instanceof OwedAnswer)) return frame;
    this.#leaving = frame;
    return frame.nextPiece();
  }

  async #nextFrame(): Promise<Uint8Array<ArrayBuffer> | OwedAnswer | undefined> {
    try {
      while (!this.#isOver && !this.#shared.isOver) {
        if (this.#changeCount !== this.#shared.changeCount && this.#outlet.mayMake()) {
          const frame = await this.#frameOfChange();
          if (frame !== undefined) return frame;
          this.#outlet.handOver(0);
        } else if (!await this.#isWokenWithin(PING_MS)) return PING;
      }
    } catch {
      // The store does not answer, or there is no room. The client begins a new watch, and gets the error then.
    }
    this.end();
    return undefined;
  }

  /** Undefined if the client has seen this state. */
  async #frameOfChange(): Promise<Uint8Array<ArrayBuffer> | OwedAnswer | undefined> {
    const { limits: { answers }, line, pace } = this.#parts;
    const before = this.#versions;
    const frame = await answers.make(line, SHORT_FRAME_BYTES, async () => {
      await pace.turn();
      this.#changeCount = this.#shared.changeCount;
      const { versions, frame } = await this.#shared.state();
      this.#versions = versions;
      return versions === before ? NO_FRAME : frame;
    });
    return frame === NO_FRAME ? undefined : frame;
  }

  async #isWokenWithin(limitMs: number): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#wake = () => resolve(true);
    const cancel = this.#parts.clock.after(limitMs, () => resolve(false));
    try {
      return await promise;
    } finally {
      this.#wake = undefined;
      cancel();
    }
  }
}

/**
 * Makes pauses between frames. A change that ten thousand clients watch needs as many frames. If the node did nothing
 * else meanwhile, the other nodes would take it for dead.
 */
class FramePace {
  readonly #clock: Clock;
  #left = FRAMES_IN_A_ROW;
  #nextRow: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the next frame may be written. */
  async turn(): Promise<void> {
    while (this.#left === 0) await (this.#nextRow ??= this.#begun());
    this.#left--;
  }

  async #begun(): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.after(0, resolve));
    this.#left = FRAMES_IN_A_ROW;
    this.#nextRow = undefined;
  }
}
