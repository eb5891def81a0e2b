/**
 * What has come on a connection before anybody read it.
 *
 * @module
 */
export class UnreadBytes {
  readonly #pieces: Uint8Array[] = [];
  /** The first piece has been read up to here. */
  #offset = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(bytes: Uint8Array): void {
    this.#pieces.push(bytes);
    this.#length += bytes.length;
  }

  /** Moves as much as there is room for into the buffer. Returns how many bytes that is. */
  readInto(buffer: Uint8Array): number {
    let byteCount = 0;
    for (let first = this.#pieces[0]; first !== undefined; first = this.#pieces[0]) {
      const part = first.subarray(this.#offset, this.#offset + buffer.length - byteCount);
      buffer.set(part, byteCount);
      byteCount += part.length;
      this.#offset += part.length;
      if (this.#offset < first.length) break;
      this.#pieces.shift();
      this.#offset = 0;
    }
    this.#length -= byteCount;
    return byteCount;
  }

  clear(): void {
    this.#pieces.length = this.#offset = this.#length = 0;
  }
}
