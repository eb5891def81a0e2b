/**
 * Reads packets from a connection. All listeners share this loop. Hundreds of senders at once must not delay a leader's
 * heartbeats, nor keep a large buffer each.
 *
 * @module
 */
import { type Packet, type PacketReader, PackraftError, requestCountOf } from "../../../packraft/mod.ts";
import { LargeBuffers } from "./large_buffers.ts";
import type { ByteStream } from "../platform.ts";
import type { TurnBudget } from "../loop/loop_budget.ts";

/** The size of the first read buffer of a connection. */
const FIRST_READ_BYTES = 16 * 1024;
/**
 * A connection that fills its first buffer gets one of this size, which holds a batch of writes: a batch that comes in
 * two reads would cost two syncs on each node. If it fills this one too, it reads into a large buffer while so much
 * comes at once.
 */
const BATCH_READ_BYTES = 64 * 1024;
/**
 * How many connections can have such a buffer. The others do without: hundreds that once sent something long would
 * otherwise hold hundreds of buffers.
 */
const MAX_BATCH_READERS = 128;
/** How much the connections of a listener may read in one turn of the event loop. */
export const READ_BYTES_PER_TURN = 1024 * 1024;

/**
 * Short packets cost work too: a client that sent eight thousand reads at once stopped everything else for a tenth of a
 * second. So each packet counts as `PACKET_BYTES`, which allows a thousand in a turn.
 */
const PACKET_BYTES = 1024;
/** What each further put in a packet counts as. */
const PUT_BYTES = 128;

/**
 * A client that sends little is served in any case. Of a read that has emptied its socket, this many packets are
 * handled although the budget of the turn is used up. The next read follows at once if the last one was no longer than
 * this. Otherwise a single request would wait behind thousands of others' requests.
 */
const PROMPT_PACKETS = 2;
const PROMPT_READ_BYTES = 4 * 1024;

/** A shorter read has few packets, and counts by its bytes alone: to look at the clock would cost more than it tells. */
const TIMED_READ_BYTES = 512;

/** What the connections of a listener share for reading. */
export class SharedReading {
  /** Limits how much is read in one turn of the event loop. The rest waits for the next turn. */
  readonly budget: TurnBudget;
  readonly buffers: LargeBuffers;
  readonly batchBuffers: LargeBuffers;

  constructor(
    budget: TurnBudget,
    buffers = new LargeBuffers(),
    batchBuffers = new LargeBuffers(BATCH_READ_BYTES, MAX_BATCH_READERS),
  ) {
    this.budget = budget;
    this.buffers = buffers;
    this.batchBuffers = batchBuffers;
  }
}

/** Receives the packets of a connection. */
export interface PacketUser {
  /**
   * Takes a packet. Bytes that the packet shares with the read buffer are overwritten after all packets of the same
   * read have been taken. Returns false to get no more packets before {@linkcode PacketIntake.resume}.
   */
  handle(packet: Packet): boolean;
  /** Called at the end of a read in which the reader has passed over a frame. Returns false for a break, as `handle`. */
  goesOnAfterSkip?(): boolean;
  /**
   * Called after each read, and when the rest of a read must wait: whether it completed a frame, and how many
   * bytes of an incomplete frame wait.
   */
  heard(isWhole: boolean, pendingBytes: number): void;
  /** Called when nothing more will come. `error` is set if the stream ended within a packet, or was no packraft. */
  finished(error: PackraftError | undefined): void;
}

export class PacketIntake {
  readonly #stream: ByteStream;
  readonly #reader: PacketReader;
  readonly #user: PacketUser;
  readonly #shared: SharedReading;
  #own: Uint8Array<ArrayBuffer> = new Uint8Array(FIRST_READ_BYTES);
  #large: Uint8Array<ArrayBuffer> | undefined;
  /** The size of the last read, and whether it completed a frame. */
  #cameBytes = 0;
  #isWhole = false;
  #hasSkipped = false;
  /** Whether the last read has emptied the socket. */
  #isCaughtUp = true;
  #promptLeft = 0;
  #isClosed = false;

  constructor(stream: ByteStream, reader: PacketReader, user: PacketUser, shared: SharedReading) {
    this.#stream = stream;
    this.#reader = reader;
    this.#user = user;
    this.#shared = shared;
  }

  /** Begins the next read as soon as the turn has room for it. */
  readonly readOn = (): void => {
    if (this.#isClosed) return;
    const { budget } = this.#shared;
    const isPrompt = this.#cameBytes <= PROMPT_READ_BYTES;
    if (!budget.hasRoom && !isPrompt) return budget.whenRoom(this.readOn, this.#isCaughtUp);
    // Paid ahead, as if as much came again. Else all who wait would find room, and begin their reads in the same turn.
    budget.spend(this.#cameBytes);
    this.#stream.read(this.#large ?? this.#own);
  };

  /** The stream has read this many bytes. */
  came(byteCount: number | null): void {
    if (this.#isClosed) return;
    if (byteCount === null) return this.#finish(incompletenessOf(this.#reader));
    // Short reads too: hundreds of connections that were read in short pieces held up a leader until it was deposed.
    this.#shared.budget.spend(Math.max(0, byteCount - this.#cameBytes));
    const buffer = this.#large ?? this.#own;
    this.#cameBytes = byteCount;
    this.#isCaughtUp = byteCount < buffer.length;
    this.#promptLeft = this.#isCaughtUp ? PROMPT_PACKETS : 0;
    this.#isWhole = false;
    this.#reader.push(buffer.subarray(0, byteCount));
    this.resume();
  }

  /** The reader has passed over a frame that was too long. That one is whole too, though it gave no packet. */
  noteSkipped(): void {
    this.#isWhole = this.#hasSkipped = true;
  }

  /** Continues after the user had asked for a break. */
  readonly resume = (): void => {
    if (this.#isClosed) return;
    if (this.#cameBytes < TIMED_READ_BYTES) this.#handleRead();
    else this.#shared.budget.during(this.#handleRead);
  };

  readonly #handleRead = (): void => {
    try {
      if (!this.#handlePackets()) return this.#notePause();
    } catch (error) {
      if (!(error instanceof PackraftError)) throw error;
      return this.#finish(error);
    }
    this.#user.heard(this.#isWhole, this.#reader.pendingBytes);
    if (this.#isClosed) return;
    this.#fitBuffer();
    this.readOn();
  };

  /** The frame that the last read left open may be whole now. It must not count as incomplete while the node is slow. */
  #notePause(): void {
    if (this.#isWhole && !this.#isClosed) this.#user.heard(true, 0);
  }

  /** Hands over the packets of the last read. Returns whether it came to their end. */
  #handlePackets(): boolean {
    const { budget } = this.#shared;
    while (this.#reader.hasUnread) {
      // Checked for each packet: hundreds of connections that waited for the same room continue in one turn.
      if (!budget.hasRoom && this.#promptLeft <= 0) {
        budget.whenRoom(this.resume, this.#isCaughtUp);
        return false;
      }
      const packet = this.#reader.next();
      if (packet === undefined) break;
      const count = packet.family === "request" ? Math.max(1, requestCountOf(packet.message)) : 1;
      budget.spend(PACKET_BYTES + (count - 1) * PUT_BYTES);
      this.#promptLeft -= count;
      this.#isWhole = true;
      if (!this.#user.handle(packet) || this.#isClosed) return false;
    }
    if (!this.#hasSkipped) return true;
    this.#hasSkipped = false;
    return this.#user.goesOnAfterSkip?.() ?? true;
  }

  /** Stops reading, and gives back the buffers at once. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#large !== undefined) this.#shared.buffers.giveBack(this.#large);
    this.#large = undefined;
    if (this.#own.length > FIRST_READ_BYTES) this.#shared.batchBuffers.giveBack(this.#own);
    this.#reader.close();
  }

  #fitBuffer(): void {
    const { buffers, batchBuffers } = this.#shared;
    if (!this.#isCaughtUp) {
      const batchBuffer = this.#own.length === FIRST_READ_BYTES ? batchBuffers.take() : undefined;
      if (batchBuffer !== undefined) this.#own = batchBuffer;
      else this.#large ??= buffers.take();
    } else if (this.#large !== undefined && this.#cameBytes < this.#own.length) {
      buffers.giveBack(this.#large);
      this.#large = undefined;
    }
  }

  #finish(error: PackraftError | undefined): void {
    this.close();
    this.#user.finished(error);
  }
}

/** The error if the stream ends here; undefined between two frames. */
function incompletenessOf(reader: PacketReader): PackraftError | undefined {
  try {
    reader.end();
    return undefined;
  } catch (error) {
    if (error instanceof PackraftError) return error;
    throw error;
  }
}
