/**
 * Limits how many bytes of one kind all connections together hold in memory. When there are too many, whoever wants to
 * add more waits.
 *
 * @module
 */
import type { Timers } from "./platform.ts";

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

/** The part of a room that one kind of holder may have, so that the others always have the rest. */
export class RoomPart {
  readonly #room: ByteRoom;
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(room: ByteRoom, maxBytes: number) {
    this.#room = room;
    this.#maxBytes = maxBytes;
  }

  hasRoomFor(bytes: number): boolean {
    return this.#bytes + bytes <= this.#maxBytes;
  }

  /** Counts bytes until the returned function is called, once. */
  hold(bytes: number): () => void {
    this.#change(bytes);
    return () => this.#change(-bytes);
  }

  #change(bytes: number): void {
    this.#bytes += bytes;
    this.#room.change(bytes);
  }
}
