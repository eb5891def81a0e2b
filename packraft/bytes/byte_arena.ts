/**
 * Short pieces of bytes that share large buffers: an array of its own costs more than half a microsecond. A buffer
 * lives as long as any of its pieces, so this is for pieces that are short-lived, or go in the order in which they
 * came.
 *
 * @module
 */

const BUFFER_BYTES = 64 * 1024;
/** A piece that is longer than this part of a buffer gets a buffer of its own, so that little memory stays unused. */
const PIECES = 8;
const NO_BYTES = new Uint8Array();

/** Gives out pieces of memory that share buffers. */
export class ByteArena {
  readonly #bufferBytes: number;
  /** None until it is needed: there are many stores that are never asked. */
  #buffer = NO_BYTES;
  /** Its memory. Asking the array for it costs a call into the engine. */
  #memory = NO_BYTES.buffer;
  #used = 0;

  /**
   * Takes no memory yet.
   *
   * @param bufferBytes smaller buffers free memory sooner if somebody keeps one piece for long
   */
  constructor(bufferBytes = BUFFER_BYTES) {
    this.#bufferBytes = bufferBytes;
  }

  /** A copy of bytes. */
  copy(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** Room for `sizeBytes`, which is nobody else's; zeroed. */
  take(sizeBytes: number): Uint8Array<ArrayBuffer> {
    if (sizeBytes > this.#bufferBytes / PIECES) return new Uint8Array(sizeBytes);
    // The length is looked at each time: it is 0 once someone has transferred a piece's buffer to another thread.
    if (this.#used + sizeBytes > this.#buffer.length || this.#buffer === NO_BYTES) {
      this.#buffer = new Uint8Array(this.#bufferBytes);
      this.#memory = this.#buffer.buffer;
      this.#used = 0;
    }
    const start = this.#used;
    this.#used += sizeBytes;
    // `subarray` would do the same in twice the time.
    return new Uint8Array(this.#memory, start, sizeBytes);
  }
}
