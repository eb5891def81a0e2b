/**
 * A file on the simulated disk. One buffer holds both the visible and the durable contents: bytes before
 * `durableBytes` survive a crash, and later ones may not. An fsync only moves that boundary and copies
 * nothing.
 *
 * @module
 */
import { SECTOR_BYTES } from "../../storage/mod.ts";

/** Decides whether to inject the given fault. */
export type FaultInjector = (
  fault: "loseSector" | "loseTail" | "tearInsideSector" | "loseNameChange",
) => boolean;

export class SimFile {
  /** Unique per file, like an inode number. */
  readonly identity: number;
  mode = 0o600;
  /** The time of the last chmod. The ctime is the later of this and `changedMs`. */
  chmodMs = 0;
  /** The time of the last write or rename. */
  changedMs = 0;
  #durableChangedMs = 0;
  #data = new Uint8Array(4096);
  #sizeBytes = 0;
  #durableBytes = 0;
  /** Durable bytes removed by an unsynced truncation, which a crash can restore. */
  #truncatedTail: Uint8Array | undefined;

  constructor(identity: number) {
    this.identity = identity;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Length of the prefix that is guaranteed to survive a crash. */
  get durableBytes(): number {
    return this.#durableBytes;
  }

  /** A view of the contents, not a copy. */
  bytes(): Uint8Array {
    return this.#data.subarray(0, this.#sizeBytes);
  }

  append(bytes: Uint8Array): void {
    const needed = this.#sizeBytes + bytes.length;
    if (needed > this.#data.length) {
      const grown = new Uint8Array(Math.max(needed, this.#data.length * 2));
      grown.set(this.bytes());
      this.#data = grown;
    }
    this.#data.set(bytes, this.#sizeBytes);
    this.#sizeBytes = needed;
  }

  truncate(sizeBytes: number): void {
    if (sizeBytes >= this.#sizeBytes) return;
    if (sizeBytes < this.#durableBytes) {
      // A second truncation removes bytes that precede those of the first.
      const cut = this.#data.slice(sizeBytes, this.#durableBytes);
      this.#truncatedTail = this.#truncatedTail === undefined ? cut : concatenate(cut, this.#truncatedTail);
      this.#durableBytes = sizeBytes;
    }
    this.#sizeBytes = sizeBytes;
  }

  sync(): void {
    this.#durableBytes = this.#sizeBytes;
    this.#durableChangedMs = this.changedMs;
    this.#truncatedTail = undefined;
  }

  /** A durable copy with the same identity and ctime, as in a disk image. */
  image(): SimFile {
    const image = new SimFile(this.identity);
    image.append(this.bytes());
    image.changedMs = this.changedMs;
    image.mode = this.mode;
    image.chmodMs = this.chmodMs;
    image.sync();
    return image;
  }

  flipBit(offset: number, bit: number): void {
    if (offset < 0 || offset >= this.#sizeBytes) {
      throw new RangeError(`offset ${offset} is out of range 0 to ${this.#sizeBytes - 1}`);
    }
    this.#data[offset] = (this.#data[offset] ?? 0) ^ (1 << bit);
  }

  /** Applies the effects of a power failure. */
  crash(shouldInject: FaultInjector, random: () => number): void {
    const truncatedTail = this.#truncatedTail;
    const isTruncationUndone = truncatedTail !== undefined && shouldInject("loseNameChange");
    if (isTruncationUndone) {
      // Undoing the truncation also discards everything appended after it.
      this.#sizeBytes = this.#durableBytes;
      this.append(truncatedTail);
    } else if (this.#sizeBytes > this.#durableBytes) {
      this.#loseUnsynced(shouldInject, random);
    }
    // Size and ctime are persisted together, so if no new bytes survive, neither does the new ctime.
    const isUnchanged = truncatedTail === undefined && this.#sizeBytes === this.#durableBytes;
    if (isTruncationUndone || isUnchanged) this.changedMs = this.#durableChangedMs;
    this.sync();
  }

  #loseUnsynced(shouldInject: FaultInjector, random: () => number): void {
    const from = this.#durableBytes;
    if (shouldInject("loseTail")) {
      this.#sizeBytes = from + Math.floor(random() * (this.#sizeBytes - from + 1));
    }
    let start = from;
    while (start < this.#sizeBytes) {
      const sectorEnd = Math.floor(start / SECTOR_BYTES + 1) * SECTOR_BYTES;
      const end = Math.min(sectorEnd, this.#sizeBytes);
      if (shouldInject("loseSector")) this.#data.fill(0, start, end);
      else if (shouldInject("tearInsideSector")) {
        this.#data.fill(0, start + Math.floor(random() * (end - start)), end);
      }
      start = sectorEnd;
    }
  }
}

function concatenate(first: Uint8Array, second: Uint8Array): Uint8Array {
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}
