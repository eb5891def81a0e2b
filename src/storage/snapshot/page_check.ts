/**
 * Validates a snapshot body incrementally, in chunks of any size and in constant memory.
 *
 * @module
 */
import { crc32 } from "../../../packraft/mod.ts";
import { MAX_PAGE_BYTES } from "../durable_storage.ts";
import { BadSnapshotError } from "../errors.ts";
import { beginPageCrc, PAGE_HEADER_BYTES } from "./snapshot_format.ts";

export class PageCheck {
  /** The current page's header, possibly incomplete. */
  readonly #header = new Uint8Array(PAGE_HEADER_BYTES);
  readonly #headerView = new DataView(this.#header.buffer);
  #headerBytes = 0;
  #remainingPayloadBytes = 0;
  /** The running CRC. */
  #crc = 0;
  #totalBytes = 0;
  #isComplete = false;

  /** Whether the terminator has been read. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** The checksum of the body, once it is complete. */
  get checksum(): number {
    return this.#crc;
  }

  /** @throws BadSnapshotError as soon as the data is known to be invalid */
  push(data: Uint8Array): void {
    let at = 0;
    while (at < data.length) {
      if (this.#isComplete) throw this.#error(at, `${data.length - at} B of trailing data`);
      at += this.#headerBytes < PAGE_HEADER_BYTES
        ? this.#handleHeader(data.subarray(at))
        : this.#handlePayload(data.subarray(at));
      if (this.#headerBytes === PAGE_HEADER_BYTES && this.#remainingPayloadBytes === 0) this.#endPage(at);
    }
    this.#totalBytes += data.length;
  }

  #handleHeader(data: Uint8Array): number {
    const part = data.subarray(0, PAGE_HEADER_BYTES - this.#headerBytes);
    this.#header.set(part, this.#headerBytes);
    this.#headerBytes += part.length;
    if (this.#headerBytes === PAGE_HEADER_BYTES) {
      const length = this.#headerView.getUint32(0);
      if (length > MAX_PAGE_BYTES) {
        throw this.#error(part.length, `page size ${length} B exceeds the limit of ${MAX_PAGE_BYTES} B`);
      }
      this.#remainingPayloadBytes = length;
      this.#crc = beginPageCrc(length, this.#crc);
    }
    return part.length;
  }

  #handlePayload(data: Uint8Array): number {
    const part = data.subarray(0, this.#remainingPayloadBytes);
    this.#crc = crc32(part, this.#crc);
    this.#remainingPayloadBytes -= part.length;
    return part.length;
  }

  #endPage(at: number): void {
    if (this.#crc !== this.#headerView.getUint32(4)) {
      throw this.#error(at, "page checksum mismatch");
    }
    this.#isComplete = this.#headerView.getUint32(0) === 0;
    this.#headerBytes = 0;
  }

  #error(at: number, problem: string): BadSnapshotError {
    return new BadSnapshotError(
      `received snapshot is invalid before byte ${this.#totalBytes + at}: ${problem}`,
    );
  }
}
