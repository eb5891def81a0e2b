/**
 * A queue of bytes that have been received but not yet read.
 *
 * @module
 */
export class ReceiveBuffer {
  readonly #chunks: Uint8Array[] = [];
  /** Read offset in the first chunk. */
  #offset = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(bytes: Uint8Array): void {
    this.#chunks.push(bytes);
    this.#length += bytes.length;
  }

  /** Moves as many bytes as fit into `buffer` and returns the count. */
  readInto(buffer: Uint8Array): number {
    let byteCount = 0;
    for (let first = this.#chunks[0]; first !== undefined; first = this.#chunks[0]) {
      const part = first.subarray(this.#offset, this.#offset + buffer.length - byteCount);
      buffer.set(part, byteCount);
      byteCount += part.length;
      this.#offset += part.length;
      if (this.#offset < first.length) break;
      this.#chunks.shift();
      this.#offset = 0;
    }
    this.#length -= byteCount;
    return byteCount;
  }

  clear(): void {
    this.#chunks.length = this.#offset = this.#length = 0;
  }
}
