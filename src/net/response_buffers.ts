/**
 * A pool of response buffers. A connection holds one only while it has unsent responses. With per-connection
 * buffers, 1,000 idle connections could retain 250 MB that no limit accounts for.
 *
 * @module
 */
import { ByteWriter } from "../../packraft/mod.ts";

const INITIAL_BYTES = 4 * 1024;
/** Maximum total size of the free list. */
const MAX_FREE_BYTES = 4 * 1024 * 1024;
/** Largest pooled buffer. Fits one iteration's responses, allowing for growth by doubling. */
const MAX_POOLED_BYTES = 1280 * 1024;

export class ResponseBuffers {
  readonly #free: ByteWriter[] = [];
  #freeBytes = 0;

  acquire(): ByteWriter {
    const writer = this.#free.pop() ?? new ByteWriter(INITIAL_BYTES);
    this.#freeBytes -= writer.capacity;
    return writer;
  }

  /** Returns a buffer to the pool. It must no longer be in use. */
  release(writer: ByteWriter): void {
    const { capacity } = writer;
    if (capacity > MAX_POOLED_BYTES || this.#freeBytes + capacity > MAX_FREE_BYTES) return free(writer);
    writer.reset();
    this.#free.push(writer);
    this.#freeBytes += capacity;
  }
}

/** Frees a large buffer eagerly. If left to the GC, the memory is not returned to the OS. */
export function free(writer: ByteWriter): void {
  if (writer.capacity > INITIAL_BYTES) writer.take().buffer.transfer(0);
}
