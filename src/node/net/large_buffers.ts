/**
 * A few large buffers that many connections share. A connection has one only while many bytes come. If each kept one
 * while it is open, hundreds that once sent something long would hold hundreds of megabytes.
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

  /** A free buffer; undefined if all are in use. */
  take(): Uint8Array<ArrayBuffer> | undefined {
    const free = this.#free.pop();
    if (free !== undefined || this.#count === this.#maxBuffers) return free;
    this.#count++;
    return new Uint8Array(this.#bufferBytes);
  }

  /** Returns a buffer. Nobody may read it any more. */
  giveBack(buffer: Uint8Array<ArrayBuffer>): void {
    this.#free.push(buffer);
  }
}
