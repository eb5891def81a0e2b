/**
 * The recent changes of a store, in order and up to a limit of bytes, for watchers. A watcher is only a position in
 * this log, so a slow one costs no more than a quick one. Any node can continue the watch of another.
 *
 * The changes follow each other in pieces of memory. When the limit is reached, the oldest piece is used again.
 * Writes can arrive faster than a node sends events, so changes that a connected watcher has not received yet are
 * retained beyond the limit, up to a backlog bound that all watchers share.
 *
 * ```
 * word 0  how many bytes follow, in the lower 24 bits; the encoding, in 4; what became of the key, in 4
 *      1  how many of them the name of the space has
 *      2  the hash of the key
 *      3  the lower 32 bits of the version
 *      4  the upper ones
 * then the name of the space, and PAIR of packraft, or for a key that has gone its first field alone
 * ```
 *
 * @module
 */

/** What happened to a key, with the numbers of NEWS of packraft. `DROPPED` concerns a whole space. */
export const SET = 0, DELETED = 1, EXPIRED = 2, DROPPED = 3;

/** The default limit. */
export const CHANGE_LOG_BYTES = 8 * 1024 * 1024;
/** The backlog may exceed the limit by this multiple of it, and by no more than `MAX_BACKLOG_BYTES`. */
const BACKLOG_FACTOR = 8;
const MAX_BACKLOG_BYTES = 64 * 1024 * 1024;
const PIECE_BYTES = 256 * 1024;
const HEAD_WORDS = 5;
const SIZE_BITS = 24, ENCODING_BITS = 4;

interface Piece {
  readonly words: Uint32Array;
  readonly bytes: Uint8Array;
  /** The position at which the piece begins, and how many of its words are in use. */
  start: number;
  used: number;
  /** The last version in the piece. */
  version: number;
}

export interface Change {
  readonly kind: number;
  readonly encoding: number;
  readonly version: number;
  /** A PAIR of packraft, or only its key. Valid until the next write. */
  readonly pair: Uint8Array;
  /** The position of the next change. */
  readonly next: number;
}

/** What a reader looks for. */
export interface WantedChanges {
  readonly afterVersion: number;
  hasSpace(bytes: Uint8Array, start: number, length: number): boolean;
  hasKey(hash: number, bytes: Uint8Array, pairStart: number): boolean;
}

export class ChangeLog {
  readonly #maxBytes: number;
  readonly #firstUnsent: (start: number) => number;
  /** The pieces in their order, the oldest first. */
  readonly #pieces: Piece[] = [];
  #last: Piece | undefined;
  #heldBytes = 0;
  #end = 0;
  #goneUpTo: number;

  /**
   * @param goneUpTo the log does not contain the changes up to this version
   * @param firstUnsent the lowest position of a watcher with pending changes, at or after `start`; Infinity if none
   */
  constructor(maxBytes: number, goneUpTo: number, firstUnsent: (start: number) => number) {
    this.#maxBytes = maxBytes;
    this.#firstUnsent = firstUnsent;
    this.#goneUpTo = goneUpTo;
  }

  /** The log lacks some or all changes up to this version. */
  get goneUpTo(): number {
    return this.#goneUpTo;
  }

  /** The position after the last change. */
  get end(): number {
    return this.#end;
  }

  /** How many bytes were added in all. */
  get addedBytes(): number {
    return 4 * this.#end;
  }

  /** Adds a change. Returns its position. */
  add(
    kind: number,
    encoding: number,
    space: Uint8Array,
    hash: number,
    version: number,
    pair: Uint8Array,
  ): number {
    const sizeBytes = space.length + pair.length;
    const sizeWords = HEAD_WORDS + ((sizeBytes + 3) >>> 2);
    let piece = this.#last;
    if (piece === undefined || piece.used + sizeWords > piece.words.length) piece = this.#addPiece(sizeWords);
    const { words, used } = piece;
    words[used] = sizeBytes | (encoding << SIZE_BITS) | (kind << (SIZE_BITS + ENCODING_BITS));
    words[used + 1] = space.length;
    words[used + 2] = hash;
    words[used + 3] = version;
    words[used + 4] = version <= 0xffffffff ? 0 : Math.floor(version / 2 ** 32);
    const first = 4 * (used + HEAD_WORDS);
    if (space.length > 0) piece.bytes.set(space, first);
    piece.bytes.set(pair, first + space.length);
    piece.used += sizeWords;
    piece.version = version;
    const place = this.#end;
    this.#end += sizeWords;
    return place;
  }

  /** The change at a position. Undefined if it is no longer kept, or does not exist yet. */
  at(place: number): Change | undefined {
    const piece = this.#pieceOf(place);
    if (piece === undefined) return undefined;
    const { words, bytes, start } = piece;
    const at = place - start;
    const marks = words[at] ?? 0;
    const sizeBytes = marks & ((1 << SIZE_BITS) - 1);
    const first = 4 * (at + HEAD_WORDS);
    const pairStart = first + (words[at + 1] ?? 0);
    return {
      kind: marks >>> (SIZE_BITS + ENCODING_BITS),
      encoding: (marks >>> SIZE_BITS) & ((1 << ENCODING_BITS) - 1),
      version: versionAt(words, at),
      pair: bytes.subarray(pairStart, first + sizeBytes),
      next: place + HEAD_WORDS + ((sizeBytes + 3) >>> 2),
    };
  }

  /**
   * Goes from `place` past the changes that are not wanted: `most` of them, up to the one at `upTo`, and within a piece.
   * Returns how many, and where it has got. None only if the change at `place` is wanted, or no longer kept.
   */
  skip(place: number, upTo: number, most: number, wanted: WantedChanges): { count: number; next: number } {
    const piece = this.#pieceOf(place);
    if (piece === undefined) return { count: 0, next: place };
    const { words, bytes, start, used } = piece;
    const end = Math.min(used, upTo + 1 - start);
    let at = place - start;
    let count = 0;
    for (; at < end && count < most; count++) {
      const marks = words[at] ?? 0;
      const first = 4 * (at + HEAD_WORDS);
      const spaceBytes = words[at + 1] ?? 0;
      const isDropped = marks >>> (SIZE_BITS + ENCODING_BITS) === DROPPED;
      const isWanted = (isDropped || wanted.hasKey(words[at + 2] ?? 0, bytes, first + spaceBytes)) &&
        wanted.hasSpace(bytes, first, spaceBytes) && versionAt(words, at) > wanted.afterVersion;
      if (isWanted) break;
      at += HEAD_WORDS + (((marks & ((1 << SIZE_BITS) - 1)) + 3) >>> 2);
    }
    return { count, next: start + at };
  }

  /** A position from which a reader finds all changes after a version, and few earlier ones. */
  placeAfter(version: number): number {
    const piece = this.#pieces.find((piece) => piece.version > version);
    return piece?.start ?? this.#end;
  }

  #pieceOf(place: number): Piece | undefined {
    let low = 0;
    let high = this.#pieces.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const piece = this.#pieces[middle];
      if (piece === undefined || place < piece.start) high = middle;
      else if (place >= piece.start + piece.used) low = middle + 1;
      else return piece;
    }
  }

  #addPiece(sizeWords: number): Piece {
    const sizeBytes = Math.max(PIECE_BYTES, 4 * sizeWords);
    let spare: Piece | undefined;
    const hardLimitBytes = this.#maxBytes + Math.min(BACKLOG_FACTOR * this.#maxBytes, MAX_BACKLOG_BYTES);
    let unsent: number | undefined;
    while (this.#pieces[0] !== undefined && this.#heldBytes + sizeBytes > this.#maxBytes) {
      const { start, used } = this.#pieces[0];
      const mayRetain = this.#heldBytes + sizeBytes <= hardLimitBytes;
      if (mayRetain && (unsent ??= this.#firstUnsent(start)) < start + used) break;
      spare = this.#pieces.shift();
      this.#heldBytes -= spare?.bytes.length ?? 0;
      this.#goneUpTo = spare?.version ?? 0;
    }
    const bytes = spare?.bytes.length === sizeBytes ? spare.bytes : new Uint8Array(sizeBytes);
    const piece = { words: new Uint32Array(bytes.buffer), bytes, start: this.#end, used: 0, version: 0 };
    this.#pieces.push(piece);
    this.#last = piece;
    this.#heldBytes += sizeBytes;
    return piece;
  }
}

function versionAt(words: Uint32Array, at: number): number {
  return (words[at + 4] ?? 0) * 2 ** 32 + (words[at + 3] ?? 0);
}
