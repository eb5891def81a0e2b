/**
 * Limits the memory of long answers that clients have not taken.
 *
 * Nobody knows how long an answer is before it is made. So it is made first. If there is no room for it, it is thrown
 * away, and made again when there is room. That is safe, because only reads have long answers. Short answers never
 * wait.
 *
 * A connection that holds a quarter of the room gets no more. An answer that is longer than that counts as that quarter,
 * and there is only one of these at a time: a read can bring 67 MB, and must not be impossible or stop all others.
 *
 * Only closing a connection makes Deno let go of an answer. That is done if the answer stalls and is in the way of
 * others. A connection that has written gets more time (`writers.ts`).
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import type { ClientLine } from "../exchange.ts";
import { Refusal } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";
import { PATIENCE_MS } from "../kv_connect/store.ts";
import type { Writers } from "./writers.ts";

type Bytes = Uint8Array<ArrayBuffer>;

const LINE_PART = 1 / 4;
/** Deno takes about this much of a stream ahead of the socket. */
const PIECE_BYTES = 64 * 1024;
const SWEEP_MS = 1_000;

/** An answer that counts until it is settled. */
export class OwedAnswer {
  readonly line: ClientLine;
  /** Its whole length. */
  readonly byteCount: number;
  /** False if it only holds the room for an answer that is being made. */
  readonly isMade: boolean;
  /** Ends the counting. A second call does nothing. */
  readonly settle: () => void;
  /** How long others have waited since the last piece was taken. */
  stalledMs = 0;
  #rest: Bytes | undefined;

  constructor(line: ClientLine, byteCount: number, bytes: Bytes | undefined, settle: () => void) {
    this.line = line;
    this.byteCount = byteCount;
    this.isMade = bytes !== undefined;
    this.#rest = bytes;
    this.settle = settle;
  }

  /** Undefined after the last one. Each piece is a copy, so that it does not keep the whole in memory. */
  nextPiece(): Bytes | undefined {
    const rest = this.#rest;
    this.#rest = rest !== undefined && rest.length > PIECE_BYTES ? rest.subarray(PIECE_BYTES) : undefined;
    this.stalledMs = 0;
    return rest?.slice(0, PIECE_BYTES);
  }

  /** All pieces, each when it is asked for. */
  stream(): ReadableStream<Bytes> {
    return new ReadableStream({
      pull: (controller) => {
        const piece = this.nextPiece();
        if (piece === undefined) controller.close();
        else controller.enqueue(piece);
      },
    }, { highWaterMark: 0 });
  }
}

/** An answer that was thrown away. */
interface Waiting {
  readonly line: ClientLine;
  readonly byteCount: number;
  waitedMs: number;
  readonly resolve: (reserved: OwedAnswer) => void;
  readonly reject: (refusal: Refusal) => void;
}

export class OwedAnswers {
  readonly #clock: Clock;
  readonly #roomBytes: number;
  readonly #lineBytes: number;
  readonly #limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs">;
  readonly #writers: Writers;
  readonly #owed = new Set<OwedAnswer>();
  readonly #waiting = new Set<Waiting>();
  readonly #bytesByLine = new WeakMap<ClientLine, number>();
  #bytes = 0;
  /** How many answers are longer than the share of a connection. */
  #oversizedCount = 0;
  #cancelSweep: (() => void) | undefined;

  constructor(
    clock: Clock,
    roomBytes: number,
    limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs">,
    writers: Writers,
  ) {
    this.#clock = clock;
    this.#writers = writers;
    this.#roomBytes = roomBytes;
    this.#lineBytes = Math.floor(roomBytes * LINE_PART);
    this.#limits = limits;
  }

  /** What counts now. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Makes an answer, once or twice. Resolves to its bytes if it has up to `shortBytes`; else the caller must settle it.
   * Rejects with a {@linkcode Refusal} if no room comes.
   */
  make(
    line: ClientLine,
    shortBytes: number,
    make: (isAgain: boolean) => Promise<Bytes>,
  ): Promise<Bytes | OwedAnswer> {
    // Not `await`: a suspended function would keep the bytes that are to be thrown away.
    return make(false).then((bytes) => {
      if (bytes.length <= shortBytes) return bytes;
      if (this.#hasRoom(line, bytes.length)) return this.#add(line, bytes.length, bytes);
      return this.#makeAgain(line, bytes.length, shortBytes, make);
    });
  }

  /** Refuses those that wait. */
  close(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    for (const waiting of this.#waiting) this.#refuse(waiting, "this node is stopping");
  }

  async #makeAgain(
    line: ClientLine,
    byteCount: number,
    shortBytes: number,
    make: (isAgain: boolean) => Promise<Bytes>,
  ): Promise<Bytes | OwedAnswer> {
    const reserved = await new Promise<OwedAnswer>((resolve, reject) => {
      this.#waiting.add({ line, byteCount, waitedMs: 0, resolve, reject });
      this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    });
    try {
      const bytes = await make(true);
      return bytes.length <= shortBytes ? bytes : this.#add(line, bytes.length, bytes);
    } finally {
      reserved.settle();
    }
  }

  #hasRoom(line: ClientLine, byteCount: number): boolean {
    return !this.#isFull && this.#isWithinShare(line) &&
      (byteCount <= this.#lineBytes || this.#oversizedCount === 0);
  }

  /** It does not ask for a length, so that shorter answers do not pass a long one for ever. */
  get #isFull(): boolean {
    return this.#bytes + this.#lineBytes > this.#roomBytes;
  }

  /** Nor does this: the frame of a watch that a program has paused must not keep out a long list. */
  #isWithinShare(line: ClientLine): boolean {
    return this.#bytesOf(line) < this.#lineBytes;
  }

  #bytesOf(line: ClientLine): number {
    return this.#bytesByLine.get(line) ?? 0;
  }

  #add(line: ClientLine, byteCount: number, bytes?: Bytes): OwedAnswer {
    const owed = new OwedAnswer(line, byteCount, bytes, () => {
      if (!this.#owed.delete(owed)) return;
      this.#count(owed, -1);
      this.#letIn();
    });
    this.#owed.add(owed);
    this.#count(owed, 1);
    return owed;
  }

  #count({ line, byteCount }: OwedAnswer, sign: 1 | -1): void {
    const bytes = sign * Math.min(byteCount, this.#lineBytes);
    this.#bytes += bytes;
    this.#bytesByLine.set(line, this.#bytesOf(line) + bytes);
    if (byteCount > this.#lineBytes) this.#oversizedCount += sign;
  }

  #letIn(): void {
    for (const waiting of this.#waiting) {
      if (this.#isFull) return;
      if (!this.#hasRoom(waiting.line, waiting.byteCount)) continue;
      this.#waiting.delete(waiting);
      waiting.resolve(this.#add(waiting.line, waiting.byteCount));
    }
  }

  #sweep(): void {
    const all = [...this.#owed].sort((one, other) => other.byteCount - one.byteCount);
    let isInTheWay = this.#hindrances();
    for (const owed of all) {
      const isStalled = this.#owed.has(owed) && owed.isMade;
      owed.stalledMs = isStalled && isInTheWay(owed) ? owed.stalledMs + SWEEP_MS : 0;
      // The longest go first, and that may be enough.
      if (this.#maybeClose(owed)) isInTheWay = this.#hindrances();
    }
    for (const waiting of this.#waiting) {
      waiting.waitedMs += SWEEP_MS;
      if (waiting.waitedMs < PATIENCE_MS) continue;
      this.#refuse(waiting, "clients take their answers too slowly (limits.memory_bytes)");
    }
    this.#cancelSweep = this.#waiting.size === 0
      ? undefined
      : this.#clock.after(SWEEP_MS, () => this.#sweep());
  }

  /** Tells of an answer whether somebody waits because of it. */
  #hindrances(): (owed: OwedAnswer) => boolean {
    // Whoever waits behind his own answers has nobody to blame.
    const isWanted = this.#waiting.values().some(({ line }) => this.#isWithinShare(line));
    // Where the room is not full, they wait for the one place of an oversized answer.
    const leastBytes = this.#isFull ? 0 : this.#lineBytes + 1;
    return ({ byteCount }) => isWanted && byteCount >= leastBytes;
  }

  /** Returns whether it has closed the connection. */
  #maybeClose({ line, stalledMs }: OwedAnswer): boolean {
    const [limitMs, setting] = this.#writers.hasWritten(line)
      ? [this.#limits.idleTimeoutMs, "idle_timeout_ms"]
      : [this.#limits.frameTimeoutMs, "frame_timeout_ms"];
    // The first sweep may have come right after a piece was taken.
    if (stalledMs <= limitMs || !this.#writers.mayClose(line)) return false;
    line.closeAsStalled(
      `took nothing of an answer for ${limitMs / 1_000} s while others waited (limits.${setting})`,
    );
    for (const waiting of this.#waiting) {
      if (waiting.line === line) this.#refuse(waiting, "the connection is closed");
    }
    for (const owed of [...this.#owed]) if (owed.line === line) owed.settle();
    return true;
  }

  #refuse(waiting: Waiting, why: string): void {
    this.#waiting.delete(waiting);
    waiting.reject(new Refusal("overloaded", `no room for an answer of ${waiting.byteCount} B: ${why}`));
  }
}
