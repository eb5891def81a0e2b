/**
 * The buffers in which answers wait for their clients. A connection has one only while it has answers. If each kept its
 * own, a thousand idle connections that once read much would hold a quarter of a gigabyte, which no limit counts.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";

const FIRST_BYTES = 4 * 1024;
/** The size of all buffers that wait to be used again. */
const MAX_FREE_BYTES = 4 * 1024 * 1024;
/** A buffer that has grown by doubling to hold all answers of a turn is still kept. */
const MAX_KEPT_BYTES = 1280 * 1024;

export class AnswerBuffers {
  readonly #free: ByteWriter[] = [];
  #freeBytes = 0;

  /** An empty buffer. */
  take(): ByteWriter {
    const writer = this.#free.pop() ?? new ByteWriter(FIRST_BYTES);
    this.#freeBytes -= writer.capacity;
    return writer;
  }

  /** Returns a buffer. Nobody may read it any more. */
  giveBack(writer: ByteWriter): void {
    const { capacity } = writer;
    if (capacity > MAX_KEPT_BYTES || this.#freeBytes + capacity > MAX_FREE_BYTES) return free(writer);
    writer.reset();
    this.#free.push(writer);
    this.#freeBytes += capacity;
  }
}

/** Frees a long buffer at once: if the garbage collector frees it late, the process keeps its memory. */
export function free(writer: ByteWriter): void {
  if (writer.capacity > FIRST_BYTES) writer.take().buffer.transfer(0);
}
