/**
 * A bounded pool of large read buffers, lent to connections while they receive heavily. Per-connection
 * buffers would let hundreds of idle connections retain hundreds of megabytes.
 *
 * @module
 */

export class LargeBuffers {
  readonly #bufferBytes: number;
  readonly #maxBuffers: number;
  readonly #free: Uint8Array<ArrayBuffer>[] = [];
  #count = 0;

  constructor(bufferBytes = 256 * 1024, maxBuffers = 32) {
    this.#bufferBytes = bufferBytes;
    this.#maxBuffers = maxBuffers;
  }

  /** Returns undefined if all buffers are in use. */
  acquire(): Uint8Array<ArrayBuffer> | undefined {
    const free = this.#free.pop();
    if (free !== undefined || this.#count === this.#maxBuffers) return free;
    this.#count++;
    return new Uint8Array(this.#bufferBytes);
  }

  /** Returns a buffer to the pool. It must no longer be in use. */
  release(buffer: Uint8Array<ArrayBuffer>): void {
    this.#free.push(buffer);
  }
}
