/**
 * An arena allocator for small byte arrays, since allocating each one separately costs over 0.5 µs. Any live
 * allocation retains its whole buffer, so use it only for data that is short-lived or released in FIFO order.
 *
 * @module
 */

const BUFFER_BYTES = 64 * 1024;
/**
 * Allocations larger than the buffer size divided by this get their own buffer, which limits wasted space.
 */
const LARGE_ALLOCATION_DIVISOR = 8;
const NO_BYTES = new Uint8Array();

/** Allocates small byte arrays from shared buffers. */
export class ByteArena {
  readonly #bufferBytes: number;
  /**
   * The shared buffer from which allocations are currently taken. It is created on first use, since many
   * arenas are never used.
   */
  #buffer = NO_BYTES;
  /** Caches `#buffer.buffer`, whose getter calls into the engine. */
  #memory = NO_BYTES.buffer;
  #used = 0;

  /**
   * Creates an empty arena.
   *
   * @param bufferBytes size of each shared buffer, which is how much one long-lived allocation can retain
   */
  constructor(bufferBytes = BUFFER_BYTES) {
    this.#bufferBytes = bufferBytes;
  }

  /** Copies `bytes` into the arena. */
  copy(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
    const copy = this.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** Allocates `sizeBytes` zeroed bytes. */
  allocate(sizeBytes: number): Uint8Array<ArrayBuffer> {
    if (sizeBytes > this.#bufferBytes / LARGE_ALLOCATION_DIVISOR) return new Uint8Array(sizeBytes);
    // Read the buffer's length each time: it drops to 0 if a caller transfers the buffer to another thread.
    if (this.#used + sizeBytes > this.#buffer.length || this.#buffer === NO_BYTES) {
      this.#buffer = new Uint8Array(this.#bufferBytes);
      this.#memory = this.#buffer.buffer;
      this.#used = 0;
    }
    const start = this.#used;
    this.#used += sizeBytes;
    // This constructor is twice as fast as `subarray`.
    return new Uint8Array(this.#memory, start, sizeBytes);
  }
}
