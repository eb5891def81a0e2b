/**
 * The packet read loop of client and peer connections. A shared budget and buffer pools keep hundreds of
 * concurrent senders from delaying a leader's heartbeats or each holding a large buffer.
 *
 * @module
 */
import { countRequests, type Packet, type PacketReader, PackraftError } from "../../packraft/mod.ts";
import { LargeBuffers } from "./large_buffers.ts";
import type { ByteStream, LoopBudget } from "../runtime/mod.ts";

const INITIAL_READ_BYTES = 16 * 1024;
/**
 * A connection that fills its initial buffer is upgraded to this size, which fits a batch of writes; a batch
 * split across two reads would cost two fsyncs on each node. If this fills too, a large buffer is borrowed
 * for the burst.
 */
const BATCH_READ_BYTES = 64 * 1024;
/** Batch buffers are held until the connection closes, so their number is capped. */
const MAX_BATCH_READERS = 128;
/** Shared by all connections of a listener. */
export const READ_BYTES_PER_ITERATION = 1024 * 1024;

/**
 * Budget charge per packet, which allows about 1,000 per iteration. Small packets cost CPU time too: 8,000
 * pipelined reads stalled the event loop for 100 ms.
 */
const PACKET_COST_BYTES = 1024;
/** Budget charge for each additional put in a packet. */
const PUT_COST_BYTES = 128;

/**
 * Light clients bypass an exhausted budget, so that a single request does not queue behind thousands. This
 * many packets are handled from a read that drained its socket, and the next read starts immediately
 * if the last was at most `EXEMPT_READ_BYTES`.
 */
const EXEMPT_PACKETS = 2;
const EXEMPT_READ_BYTES = 4 * 1024;
export const EXEMPT_BYTES_PER_ITERATION = 256 * PACKET_COST_BYTES;

/** Smaller reads from peers hold too few packets to be worth timing, and are charged by size only. */
const TIMED_READ_BYTES = 512;

/** Read resources shared by all connections of a listener. */
export class ReadResources {
  readonly budget: LoopBudget;
  /**
   * Limits the packets that bypass `budget`, because hundreds of light clients add up to a heavy one. Unset for peers,
   * whose heartbeats must never wait.
   */
  exemptBudget: LoopBudget | undefined;
  readonly buffers: LargeBuffers;
  readonly batchBuffers: LargeBuffers;

  constructor(
    budget: LoopBudget,
    buffers = new LargeBuffers(),
    batchBuffers = new LargeBuffers(BATCH_READ_BYTES, MAX_BATCH_READERS),
  ) {
    this.budget = budget;
    this.buffers = buffers;
    this.batchBuffers = batchBuffers;
  }
}

export interface PacketHandler {
  /**
   * Handles a packet. It may alias the read buffer, which is reused once all packets from the same read are
   * handled. Returns false to pause until {@linkcode PacketReceiver.resume}.
   */
  handle(packet: Packet): boolean;
  /**
   * Called after each read, and on pausing partway through one. `pendingBytes` is the size of the incomplete
   * frame.
   */
  recordRead(completedFrame: boolean, pendingBytes: number): void;
  /** Called at the end of the input. `error` is set if it was truncated or malformed. */
  onEnd(error: PackraftError | undefined): void;
}

export class PacketReceiver {
  readonly #stream: ByteStream;
  readonly #reader: PacketReader;
  readonly #handler: PacketHandler;
  readonly #shared: ReadResources;
  #ownBuffer: Uint8Array<ArrayBuffer> = new Uint8Array(INITIAL_READ_BYTES);
  #largeBuffer: Uint8Array<ArrayBuffer> | undefined;
  #lastReadBytes = 0;
  #completedFrame = false;
  /** Whether the last read drained the socket. */
  #isDrained = true;
  #exemptPacketsLeft = 0;
  #isClosed = false;

  constructor(stream: ByteStream, reader: PacketReader, handler: PacketHandler, shared: ReadResources) {
    this.#stream = stream;
    this.#reader = reader;
    this.#handler = handler;
    this.#shared = shared;
  }

  /** Starts the next read as soon as the budget allows. */
  readonly readNext = (): void => {
    if (this.#isClosed) return;
    const { budget } = this.#shared;
    const isExempt = this.#lastReadBytes <= EXEMPT_READ_BYTES;
    if (!budget.hasCapacity && !isExempt) return budget.whenAvailable(this.readNext, this.#isDrained);
    // Charge in advance, assuming a read of the same size. Otherwise all waiters would start reading in one
    // iteration.
    budget.spend(this.#lastReadBytes);
    this.#stream.read(this.#largeBuffer ?? this.#ownBuffer);
  };

  onRead(byteCount: number | null): void {
    if (this.#isClosed) return;
    if (byteCount === null) return this.#finish(checkTruncation(this.#reader));
    // Charge small reads too: across hundreds of connections they can stall a leader until it is deposed.
    this.#shared.budget.spend(Math.max(0, byteCount - this.#lastReadBytes));
    const buffer = this.#largeBuffer ?? this.#ownBuffer;
    this.#lastReadBytes = byteCount;
    this.#isDrained = byteCount < buffer.length;
    this.#exemptPacketsLeft = this.#isDrained ? EXEMPT_PACKETS : 0;
    this.#completedFrame = false;
    this.#reader.push(buffer.subarray(0, byteCount));
    this.resume();
  }

  readonly resume = (): void => {
    if (this.#isClosed) return;
    const { budget, exemptBudget } = this.#shared;
    if (exemptBudget === undefined && this.#lastReadBytes < TIMED_READ_BYTES) this.#handleRead();
    else (budget.hasCapacity ? budget : exemptBudget ?? budget).measure(this.#handleRead);
  };

  readonly #handleRead = (): void => {
    try {
      if (!this.#handlePackets()) return this.#recordPause();
    } catch (error) {
      if (!(error instanceof PackraftError)) throw error;
      return this.#finish(error);
    }
    this.#handler.recordRead(this.#completedFrame, this.#reader.pendingBytes);
    if (this.#isClosed) return;
    this.#resizeBuffer();
    this.readNext();
  };

  /**
   * Reports a completed frame before pausing, so that the node's own delay does not trigger the frame
   * timeout.
   */
  #recordPause(): void {
    if (this.#completedFrame && !this.#isClosed) this.#handler.recordRead(true, 0);
  }

  /** Dispatches the packets from the last read. Returns false if paused or closed. */
  #handlePackets(): boolean {
    const { budget, exemptBudget } = this.#shared;
    while (this.#reader.hasUnread) {
      // Check per packet: hundreds of connections can resume in the same iteration.
      if (!budget.hasCapacity) {
        const fallback = this.#exemptPacketsLeft > 0 ? exemptBudget : budget;
        if (fallback?.hasCapacity === false) {
          fallback.whenAvailable(this.resume, this.#isDrained);
          return false;
        }
        fallback?.spend(PACKET_COST_BYTES);
      }
      const packet = this.#reader.next();
      if (packet === undefined) break;
      const count = packet.family === "request" ? Math.max(1, countRequests(packet.message)) : 1;
      budget.spend(PACKET_COST_BYTES + (count - 1) * PUT_COST_BYTES);
      this.#exemptPacketsLeft -= count;
      this.#completedFrame = true;
      if (!this.#handler.handle(packet) || this.#isClosed) return false;
    }
    return true;
  }

  /** Stops reading and returns the buffers to their pools. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#largeBuffer !== undefined) this.#shared.buffers.release(this.#largeBuffer);
    this.#largeBuffer = undefined;
    if (this.#ownBuffer.length > INITIAL_READ_BYTES) this.#shared.batchBuffers.release(this.#ownBuffer);
    this.#reader.close();
  }

  #resizeBuffer(): void {
    const { buffers, batchBuffers } = this.#shared;
    if (!this.#isDrained) {
      const batchBuffer = this.#ownBuffer.length === INITIAL_READ_BYTES ? batchBuffers.acquire() : undefined;
      if (batchBuffer !== undefined) this.#ownBuffer = batchBuffer;
      else this.#largeBuffer ??= buffers.acquire();
    } else if (this.#largeBuffer !== undefined && this.#lastReadBytes < this.#ownBuffer.length) {
      buffers.release(this.#largeBuffer);
      this.#largeBuffer = undefined;
    }
  }

  #finish(error: PackraftError | undefined): void {
    this.close();
    this.#handler.onEnd(error);
  }
}

/** Returns an error if the stream ended in the middle of a frame. */
function checkTruncation(reader: PacketReader): PackraftError | undefined {
  try {
    reader.end();
    return undefined;
  } catch (error) {
    if (error instanceof PackraftError) return error;
    throw error;
  }
}
