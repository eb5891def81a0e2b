/**
 * Memory for many small pieces of bytes, in large pages. An array for each piece would cost a microsecond and some 200
 * B. A view into the buffer in which a piece arrived would keep that whole buffer.
 *
 * The size of a piece is rounded up to a size class. There are eight classes for each doubling, and all blocks of a
 * page have one class. A piece over {@linkcode MAX_SHARED_BYTES} has a page of its own. The slab can adopt a page from
 * elsewhere, such as a snapshot: the pieces stay where they are, and are never overwritten. A page is freed with its
 * last piece.
 *
 * Each piece has an owner, which is a number. Owners can move their pieces: {@linkcode Slab.sparsePage} names a page
 * that is mostly empty and should be cleared. So the memory stays close to what is used, whatever is written.
 *
 * @module
 */

/** Longer pieces get a page of their own. */
export const MAX_SHARED_BYTES = 32 * 1024;
/** The usual size of a page. The first pages of a class are smaller, so that a small store needs little memory. */
const PAGE_BYTES = 256 * 1024;
const FIRST_PAGE_BYTES = 4 * 1024;
/** Pieces up to 2 to the power of this belong to the smallest class. */
const SMALLEST_BITS = 4;
/** In place of an owner: the block is free, and the other bits name the next free block. */
const FREE = 0x80000000;
const NO_BLOCK = 0x7fffffff;
/** A class clears pages when more than this part of its blocks is free. */
const FREE_PART = 1 / 8;
/** An adopted page is cleared when less than this part of it is in use. */
const ADOPTED_PART = 3 / 4;

interface Page {
  readonly bytes: Uint8Array;
  /** Undefined for an adopted page, and for a page with a single long piece. */
  readonly sizeClass: SizeClass | undefined;
  /**
   * For each block its owner, or {@linkcode FREE} and the next free block. For an adopted page, the first owners of all
   * pieces.
   */
  readonly owners: Uint32Array;
  readonly isAdopted: boolean;
  usedCount: number;
  /** The bytes in use, for an adopted page. */
  usedBytes: number;
  firstFree: number;
  /** The position in the list of its class; -1 if the page is full or retired. */
  listed: number;
  /** A retired page takes no new pieces, and its free blocks do not count. */
  isRetired: boolean;
}

interface SizeClass {
  readonly blockBytes: number;
  /** The pages that have free blocks. */
  readonly withRoom: number[];
  blockCount: number;
  freeCount: number;
}

/** Pages of blocks. A piece stays at its `page` and `offset` until it is released. */
export class Slab {
  readonly #pages: (Page | undefined)[] = [];
  readonly #unusedNumbers: number[] = [];
  readonly #classes: (SizeClass | undefined)[] = [];
  #heldBytes = 0;
  #offset = 0;

  /** The size of all pages in bytes. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The offset in its page of the piece that was allocated last. */
  get offset(): number {
    return this.#offset;
  }

  bytesOf(page: number): Uint8Array {
    return this.#pages[page]?.bytes ?? NO_BYTES;
  }

  /** Allocates a piece. Returns the number of its page; {@linkcode Slab.offset} is its position there. */
  allocate(sizeBytes: number, owner: number): number {
    if (sizeBytes > MAX_SHARED_BYTES) {
      this.#offset = 0;
      return this.#add(new Uint8Array(sizeBytes), undefined, Uint32Array.of(owner), false, 1);
    }
    const sizeClass = this.#classOf(sizeBytes);
    const number = sizeClass.withRoom.at(-1) ?? this.#addBlocks(sizeClass);
    const page = this.#pageAt(number);
    const block = page.firstFree;
    const next = (page.owners[block] ?? 0) & NO_BLOCK;
    page.firstFree = next;
    if (next === NO_BLOCK) this.#unlist(page, sizeClass);
    page.owners[block] = owner;
    page.usedCount++;
    sizeClass.freeCount--;
    this.#offset = block * sizeClass.blockBytes;
    return number;
  }

  /** Whether a piece of this size can replace one in this page. */
  fits(page: number, sizeBytes: number): boolean {
    const { sizeClass, isAdopted, bytes } = this.#pageAt(page);
    if (isAdopted) return false;
    if (sizeClass === undefined) return bytes.length === sizeBytes;
    return sizeBytes <= MAX_SHARED_BYTES && sizeClass.blockBytes === blockBytesOf(classNumberOf(sizeBytes));
  }

  /** Frees the piece at this position. */
  release(number: number, offset: number, sizeBytes: number): void {
    const page = this.#pageAt(number);
    const { sizeClass } = page;
    page.usedCount--;
    page.usedBytes -= sizeBytes;
    if (sizeClass !== undefined && !page.isRetired) {
      const block = offset / sizeClass.blockBytes;
      page.owners[block] = FREE + page.firstFree;
      const wasFull = page.firstFree === NO_BLOCK;
      page.firstFree = block;
      sizeClass.freeCount++;
      if (wasFull) list(page, number, sizeClass);
    }
    if (page.usedCount === 0) this.#giveBack(number, page);
  }

  /** Adopts a page that consists of `owners.length` pieces, all in use. Its memory belongs to the slab from now on. */
  adopt(bytes: Uint8Array, owners: Uint32Array): number {
    return this.#add(bytes, undefined, owners, true, owners.length);
  }

  /**
   * Call this after a release in page `number`. If it returns a page, that page is mostly empty and takes no new
   * pieces. The owners of its pieces ({@linkcode Slab.ownersOf}) should move them.
   */
  sparsePage(number: number): number | undefined {
    const page = this.#pages[number];
    if (page === undefined) return undefined;
    const { sizeClass } = page;
    if (sizeClass === undefined) {
      if (!page.isAdopted || page.usedBytes >= page.bytes.length * ADOPTED_PART) return undefined;
      // One request is enough: whatever stays in the page after it cannot be moved.
      page.usedBytes = Infinity;
      return number;
    }
    const slack = sizeClass.blockCount * FREE_PART + PAGE_BYTES / sizeClass.blockBytes;
    if (sizeClass.freeCount <= slack) return undefined;
    let emptiest: number | undefined;
    let least = Infinity;
    for (const candidate of sizeClass.withRoom) {
      const { usedCount, owners } = this.#pageAt(candidate);
      if (usedCount / owners.length >= least) continue;
      least = usedCount / owners.length;
      emptiest = candidate;
    }
    if (emptiest !== undefined) this.#retire(this.#pageAt(emptiest), sizeClass);
    return emptiest;
  }

  /**
   * Captures may keep pieces of the page for long. If its free blocks still counted meanwhile, the class would clear
   * one page after another.
   */
  #retire(page: Page, sizeClass: SizeClass): void {
    this.#unlist(page, sizeClass);
    page.isRetired = true;
    sizeClass.blockCount -= page.owners.length;
    sizeClass.freeCount -= page.owners.length - page.usedCount;
  }

  /** The possible owners of pieces in a page. Some may have moved theirs already. */
  ownersOf(number: number): number[] {
    const { owners } = this.#pageAt(number);
    return Array.from(owners).filter((owner) => owner < FREE);
  }

  #pageAt(number: number): Page {
    const page = this.#pages[number];
    if (page === undefined) throw new RangeError(`there is no page ${number}`);
    return page;
  }

  #classOf(sizeBytes: number): SizeClass {
    const number = classNumberOf(sizeBytes);
    return this.#classes[number] ??= {
      blockBytes: blockBytesOf(number),
      withRoom: [],
      blockCount: 0,
      freeCount: 0,
    };
  }

  #addBlocks(sizeClass: SizeClass): number {
    const { blockBytes } = sizeClass;
    const wantedBytes = Math.min(PAGE_BYTES, Math.max(FIRST_PAGE_BYTES, sizeClass.blockCount * blockBytes));
    const count = Math.max(1, Math.floor(wantedBytes / blockBytes));
    const owners = new Uint32Array(count);
    for (let i = 0; i < count; i++) owners[i] = FREE + i + 1;
    owners[count - 1] = FREE + NO_BLOCK;
    const number = this.#add(new Uint8Array(count * blockBytes), sizeClass, owners, false, 0);
    sizeClass.blockCount += count;
    sizeClass.freeCount += count;
    list(this.#pageAt(number), number, sizeClass);
    return number;
  }

  #add(
    bytes: Uint8Array,
    sizeClass: SizeClass | undefined,
    owners: Uint32Array,
    isAdopted: boolean,
    usedCount: number,
  ): number {
    const number = this.#unusedNumbers.pop() ?? this.#pages.length;
    const usedBytes = isAdopted ? bytes.length : 0;
    this.#pages[number] = {
      bytes,
      sizeClass,
      owners,
      isAdopted,
      usedCount,
      usedBytes,
      firstFree: 0,
      listed: -1,
      isRetired: false,
    };
    this.#heldBytes += bytes.length;
    return number;
  }

  #giveBack(number: number, page: Page): void {
    const { sizeClass, owners, bytes } = page;
    if (sizeClass !== undefined && !page.isRetired) {
      this.#unlist(page, sizeClass);
      sizeClass.blockCount -= owners.length;
      sizeClass.freeCount -= owners.length;
    }
    this.#pages[number] = undefined;
    this.#unusedNumbers.push(number);
    this.#heldBytes -= bytes.length;
  }

  #unlist(page: Page, { withRoom }: SizeClass): void {
    const last = withRoom.at(-1);
    if (page.listed < 0 || last === undefined) return;
    withRoom[page.listed] = last;
    this.#pageAt(last).listed = page.listed;
    withRoom.pop();
    page.listed = -1;
  }
}

function list(page: Page, number: number, { withRoom }: SizeClass): void {
  page.listed = withRoom.length;
  withRoom.push(number);
}

/** The class for a size of up to {@linkcode MAX_SHARED_BYTES}. */
function classNumberOf(sizeBytes: number): number {
  const last = Math.max(sizeBytes - 1, 1 << SMALLEST_BITS);
  const bits = 31 - Math.clz32(last);
  return (bits - SMALLEST_BITS) * 8 + (last >>> (bits - 3)) - 8;
}

/** The block size of a class in bytes. */
function blockBytesOf(classNumber: number): number {
  return (9 + classNumber % 8) << ((classNumber >>> 3) + SMALLEST_BITS - 3);
}

const NO_BYTES = new Uint8Array();
