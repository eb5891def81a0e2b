/**
 * Limits how many bytes of one kind all connections together hold in memory. When there are too many, whoever wants to
 * add more waits.
 *
 * @module
 */
import type { Timers } from "../platform.ts";

export class ByteRoom {
  readonly #maxBytes: number;
  readonly #timers: Pick<Timers, "soon">;
  #bytes = 0;
  #waiting: (() => void)[] = [];

  constructor(maxBytes: number, timers: Pick<Timers, "soon">) {
    this.#maxBytes = maxBytes;
    this.#timers = timers;
  }

  /** What is held now. */
  get bytes(): number {
    return this.#bytes;
  }

  get hasRoom(): boolean {
    return this.#bytes < this.#maxBytes;
  }

  /** Whether anybody waits for room. */
  get isWanted(): boolean {
    return this.#waiting.length > 0;
  }

  /** Adds to the count, or subtracts from it. */
  change(bytes: number): void {
    const hadRoom = this.hasRoom;
    this.#bytes += bytes;
    if (hadRoom || !this.hasRoom) return;
    // In a later step: the caller that makes room is in the middle of its own work.
    for (const run of this.#waiting.splice(0)) this.#timers.soon(run);
  }

  /** Calls `run` when there is room. `run` must check again, because others who waited may have taken the room. */
  whenRoom(run: () => void): void {
    if (this.hasRoom) this.#timers.soon(run);
    else this.#waiting.push(run);
  }
}

/**
 * The part of a room that one kind of data may have, so that the others always have the rest. Each holder may have a
 * little of its own outside the part: else one that fills the part would lock all others out.
 */
export class RoomPart {
  readonly #room: ByteRoom;
  readonly #maxBytes: number;
  readonly #ownBytes: number;
  /** What each holder has of its own. */
  readonly #owned = new WeakMap<object, { bytes: number }>();
  #bytes = 0;

  constructor(room: ByteRoom, maxBytes: number, ownBytes: number) {
    this.#room = room;
    this.#maxBytes = maxBytes;
    this.#ownBytes = ownBytes;
  }

  /** Whether it has less left than one holder may have of its own. */
  get isNearlyFull(): boolean {
    return this.#bytes + this.#ownBytes > this.#maxBytes;
  }

  /** Counts bytes until the returned function is called, once. Returns undefined if there is no room for them. */
  hold(holder: object, bytes: number): (() => void) | undefined {
    const owned = this.#owned.get(holder) ?? { bytes: 0 };
    this.#owned.set(holder, owned);
    if (owned.bytes + bytes <= this.#ownBytes) {
      owned.bytes += bytes;
      return () => void (owned.bytes -= bytes);
    }
    if (this.#bytes + bytes > this.#maxBytes) return undefined;
    this.#change(bytes);
    return () => this.#change(-bytes);
  }

  #change(bytes: number): void {
    this.#bytes += bytes;
    this.#room.change(bytes);
  }
}
