/**
 * Pools of read and write buffers. A connection holds a large one only while it is busy. With per-connection
 * buffers, 1,000 idle connections could retain 250 MB that no limit accounts for.
 *
 * @module
 */
import { ByteWriter } from "../../packraft/mod.ts";

const INITIAL_BYTES = 4 * 1024;
/** Maximum total size of the free list. */
const MAX_FREE_BYTES = 4 * 1024 * 1024;
/**
 * The size of the largest buffer that is returned to the pool. It fits the responses of one event loop
 * iteration, allowing for growth by doubling.
 */
const MAX_POOLED_BYTES = 1280 * 1024;

export class ResponseBuffers {
  readonly #free: ByteWriter[] = [];
  #freeBytes = 0;

  /**
   * @param isMemoryLow whether to pass over a pooled buffer that has grown. A client that stops reading would
   * hold all of that buffer, however little is written to it.
   */
  acquire(isMemoryLow = false): ByteWriter {
    const writer = this.#free.at(-1);
    if (writer === undefined || (isMemoryLow && writer.capacity > INITIAL_BYTES)) {
      return new ByteWriter(INITIAL_BYTES);
    }
    this.#free.pop();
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

/** Read buffers of increasing sizes. A connection moves to the next size when a read fills its buffer. */
export class ReadBuffers {
  readonly #sizes: { readonly sizeBytes: number; leftCount: number; readonly free: Uint8Array[] }[];

  /**
   * @param sizes the buffer sizes, smallest first. `count` limits how many buffers of a size exist; without
   * it, every connection can have one. A connection holds the largest size only during a burst.
   */
  constructor(...sizes: readonly { readonly kib: number; readonly count?: number }[]) {
    this.#sizes = sizes.map(({ kib, count = Infinity }) => ({
      sizeBytes: kib * 1024,
      leftCount: count,
      free: [],
    }));
  }

  /**
   * Moves a connection to a larger or smaller read buffer, depending on how much its last read returned.
   * `held` has the connection's buffers, one per size. Returns the buffer for the next read.
   */
  adapt(held: Uint8Array[], readBytes: number, mayGrow: boolean): Uint8Array {
    const next = this.#sizes[held.length];
    if (next === undefined) {
      if (readBytes < held.at(-2)!.length) this.release(held, held.length - 1);
    } else if (mayGrow && readBytes === (held.at(-1)?.length ?? 0) && next.leftCount > 0) {
      next.leftCount--;
      held.push(next.free.pop() ?? new Uint8Array(next.sizeBytes));
    }
    return held.at(-1)!;
  }

  /**
   * Releases a connection's read buffers, except for the first `keptCount`. The released buffers must no
   * longer be in use.
   */
  release(held: Uint8Array[], keptCount = 0): void {
    while (held.length > keptCount) {
      const buffer = held.pop()!;
      const size = this.#sizes[held.length]!;
      if (++size.leftCount < Infinity) size.free.push(buffer);
    }
  }
}
