/**
 * A file on the simulated disk. As on Linux, reads and writes use the page cache, and an fsync copies the dirty
 * sectors to the disk. A failed fsync marks them clean too: they stay readable, the next fsync succeeds without
 * writing them, and a power failure loses them.
 *
 * @module
 */
import { SECTOR_BYTES } from "../../src/storage/mod.ts";

/** Decides whether to inject the given fault. */
export type FaultInjector = (
  fault: "loseSector" | "loseTail" | "tearInsideSector" | "loseNameChange",
) => boolean;

/** A resizable byte array. New bytes are zeros. */
class Contents {
  #buffer = new Uint8Array(SECTOR_BYTES);
  sizeBytes = 0;

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.sizeBytes);
  }

  resize(sizeBytes: number): void {
    if (sizeBytes > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(sizeBytes, this.#buffer.length * 2));
      grown.set(this.bytes);
      this.#buffer = grown;
    }
    this.#buffer.fill(0, sizeBytes, this.sizeBytes);
    this.sizeBytes = sizeBytes;
  }

  write(bytes: Uint8Array, offset: number): void {
    this.resize(Math.max(this.sizeBytes, offset + bytes.length));
    this.#buffer.set(bytes, offset);
  }
}

export class SimFile {
  /** Unique per file, like an inode number. */
  readonly identity: number;
  mode = 0o600;
  /** The offset at which the latest write stopped, if it was a short one. */
  shortWriteEnd: number | undefined;
  readonly #cache = new Contents();
  readonly #disk = new Contents();
  /** The ranges written since the last fsync, in order of writing. */
  #dirty: { readonly from: number; readonly to: number }[] = [];
  /**
   * The smallest size that the file was truncated to since the last successful fsync; `Infinity` if it was
   * not truncated.
   */
  #truncatedTo = Infinity;

  constructor(identity: number) {
    this.identity = identity;
  }

  get sizeBytes(): number {
    return this.#cache.sizeBytes;
  }

  /** A view of the contents, not a copy. */
  bytes(): Uint8Array {
    return this.#cache.bytes;
  }

  /** A view of the contents that are guaranteed to survive a crash. */
  durableBytes(): Uint8Array {
    return this.#disk.bytes.subarray(0, this.#truncatedTo);
  }

  read(offset: number, into: Uint8Array): number {
    const part = this.bytes().subarray(offset, offset + into.length);
    into.set(part);
    return part.length;
  }

  write(bytes: Uint8Array, offset = this.sizeBytes): void {
    this.shortWriteEnd = undefined;
    this.#cache.write(bytes, offset);
    this.#dirty.push({ from: offset, to: offset + bytes.length });
  }

  truncate(sizeBytes: number): void {
    if (sizeBytes >= this.sizeBytes) return;
    this.#cache.resize(sizeBytes);
    this.#truncatedTo = Math.min(this.#truncatedTo, sizeBytes);
  }

  sync(): void {
    this.#persistSize(this.sizeBytes);
    for (const { from, to } of this.#dirty.splice(0)) this.#writeBack(from, to);
  }

  /**
   * Simulates a failed fsync. The dirty data stays readable but is no longer due to be written to disk.
   * Metadata changes stay pending, since a journal would still commit them.
   */
  failSync(): void {
    this.#dirty = [];
  }

  /** A durable copy with the same identity, as in a disk image. */
  image(): SimFile {
    const image = new SimFile(this.identity);
    image.write(this.bytes());
    image.mode = this.mode;
    image.shortWriteEnd = this.shortWriteEnd;
    image.sync();
    return image;
  }

  flipBit(offset: number, bit: number): void {
    if (offset < 0 || offset >= this.sizeBytes) {
      throw new RangeError(`offset ${offset} is out of range 0 to ${this.sizeBytes - 1}`);
    }
    for (const bytes of [this.bytes(), this.durableBytes()]) {
      bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit);
    }
  }

  /** Applies the effects of a power failure. */
  crash(shouldInject: FaultInjector, random: () => number): void {
    const oldBytes = this.#disk.sizeBytes;
    const isTruncated = this.#truncatedTo < oldBytes;
    // Undoing a truncation also discards everything written after it.
    const isUndone = isTruncated && shouldInject("loseNameChange");
    if (!isUndone) this.#writeBackSome(shouldInject, random);
    this.#dirty = [];
    this.#truncatedTo = Infinity;
    this.#cache.resize(0);
    this.#cache.write(this.#disk.bytes, 0);
    this.sync();
  }

  #writeBackSome(shouldInject: FaultInjector, random: () => number): void {
    const durableBytes = this.durableBytes().length;
    const from = Math.min(durableBytes, ...this.#dirty.map(({ from }) => from));
    const to = Math.min(this.sizeBytes, Math.max(from, ...this.#dirty.map(({ to }) => to)));
    const isCut = to > from && shouldInject("loseTail");
    const cutAt = isCut ? from + Math.floor(random() * (to - from + 1)) : this.sizeBytes;
    this.#persistSize(Math.max(durableBytes, cutAt));
    for (let start = from, end; start < cutAt; start = end) {
      end = Math.floor(start / SECTOR_BYTES + 1) * SECTOR_BYTES;
      // Only the end of the file can divide a sector.
      if (cutAt < Math.min(end, to, durableBytes)) break;
      if (!this.#dirty.some((range) => range.from < end && range.to > start) || shouldInject("loseSector")) {
        continue;
      }
      const isTorn = shouldInject("tearInsideSector");
      this.#writeBack(start, isTorn ? start + Math.floor(random() * (Math.min(end, to) - start)) : end);
    }
  }

  #persistSize(sizeBytes: number): void {
    this.#disk.resize(this.durableBytes().length);
    this.#disk.resize(sizeBytes);
    this.#truncatedTo = Infinity;
  }

  /**
   * Copies a range from the page cache to the disk. The copy starts at the beginning of the sector that
   * contains `from`, so it may include bytes whose fsync failed.
   */
  #writeBack(from: number, to: number): void {
    const start = from - from % SECTOR_BYTES;
    const end = Math.min(to, this.#disk.sizeBytes);
    if (start < end) this.#disk.write(this.bytes().subarray(start, end), start);
  }
}
