/**
 * The watch buffer: a size-limited log of recent changes. A watcher is just a position in it, so slow
 * watchers need no queues of their own, and a watch can resume on any node.
 *
 * Changes are packed into chunks, and the oldest chunk is recycled at the limit. Writes can arrive faster
 * than a node sends events, so changes that a connected watcher has not received yet are retained beyond the
 * limit, up to a backlog bound that all watchers share. The largest version does not count towards it,
 * because no watcher can read a version before it is complete.
 *
 * ```
 * word 0  payload length (low 24 bits), encoding (4 bits), change kind (4 bits)
 *      1  length of the database name (low 8 bits) and of the revisions
 *      2  key hash
 *      3  low 32 bits of the version
 *      4  high bits of the version
 * payload: the database name, the length-prefixed key, for SET the length-prefixed value, and with history the
 *          RevisionFields
 * ```
 *
 * @module
 */

/** Change kinds, numbered as in packraft's watch events. `DROPPED` applies to a whole database. */
export const SET = 0, DELETED = 1, EXPIRED = 2, DROPPED = 3;

/** The default size of the watch buffer. */
export const CHANGE_LOG_BYTES = 8 * 1024 * 1024;
/**
 * For watchers that lag, the watch buffer may grow beyond its size limit by this multiple of the limit, but
 * by no more than the memory budget allows.
 */
const BACKLOG_FACTOR = 8;
export const MAX_BACKLOG_BYTES = 64 * 1024 * 1024;
const CHUNK_BYTES = 256 * 1024;
const HEADER_WORDS = 5;
const SIZE_BITS = 24, ENCODING_BITS = 4, NAME_BITS = 8;
const NAME_MASK = (1 << NAME_BITS) - 1;

interface Chunk {
  readonly words: Uint32Array;
  readonly bytes: Uint8Array;
  /** The position in the change log at which the chunk starts. Like `used`, it is in 32-bit words. */
  start: number;
  used: number;
  /** The version of the chunk's last change. */
  version: number;
}

export interface Change {
  readonly position: number;
  readonly kind: number;
  readonly encoding: number;
  readonly version: number;
  /** The encoded key and, for `SET`, the value. Valid until the next write. */
  readonly entry: Uint8Array;
  /** The key's encoded RevisionFields. Undefined in a database without history. */
  readonly revisions: Uint8Array | undefined;
  /** The position of the next change. */
  readonly next: number;
}

export interface ChangeFilter {
  readonly afterVersion: number;
  hasDatabase(bytes: Uint8Array, start: number, length: number): boolean;
  hasKey(hash: number, bytes: Uint8Array, entryStart: number): boolean;
}

export class ChangeLog {
  readonly #maxBytes: number;
  readonly #backlogBytes: number;
  readonly #firstUnsent: (start: number) => number;
  /** Oldest first. */
  readonly #chunks: Chunk[] = [];
  #last: Chunk | undefined;
  #heldBytes = 0;
  /**
   * The newest version and the total size of its chunks, if its changes span several chunks. `#largest` is
   * the largest such version.
   */
  #newest = { version: 0, sizeBytes: 0 };
  #largest = this.#newest;
  #end = 0;
  #compactedVersion: number;

  /**
   * @param compactedVersion changes up to this version are unavailable
   * @param firstUnsent the lowest position of a watcher with pending changes, at or after `start`; Infinity
   * if none
   */
  constructor(
    maxBytes: number,
    maxBacklogBytes: number,
    compactedVersion: number,
    firstUnsent: (start: number) => number,
  ) {
    this.#maxBytes = maxBytes;
    this.#backlogBytes = Math.min(BACKLOG_FACTOR * maxBytes, maxBacklogBytes);
    this.#firstUnsent = firstUnsent;
    this.#compactedVersion = compactedVersion;
  }

  /** Changes up to and including this version may be missing. */
  get compactedVersion(): number {
    return this.#compactedVersion;
  }

  /** The position of the oldest change that is still available. */
  get start(): number {
    return this.#chunks[0]?.start ?? this.#end;
  }

  /** The position after the last change. */
  get end(): number {
    return this.#end;
  }

  /** Total bytes ever appended. */
  get addedBytes(): number {
    return 4 * this.#end;
  }

  /** Adds a change. Returns its position. */
  add(
    kind: number,
    encoding: number,
    database: Uint8Array,
    hash: number,
    version: number,
    entry: Uint8Array,
    revisions?: Uint8Array,
  ): number {
    const revisionBytes = revisions?.length ?? 0;
    const sizeBytes = database.length + entry.length + revisionBytes;
    const sizeWords = HEADER_WORDS + ((sizeBytes + 3) >>> 2);
    let chunk = this.#last;
    if (chunk === undefined || chunk.used + sizeWords > chunk.words.length) {
      chunk = this.#addChunk(sizeWords, version);
    }
    const { words, used } = chunk;
    words[used] = sizeBytes | (encoding << SIZE_BITS) | (kind << (SIZE_BITS + ENCODING_BITS));
    words[used + 1] = database.length | (revisionBytes << NAME_BITS);
    words[used + 2] = hash;
    words[used + 3] = version;
    words[used + 4] = version <= 0xffffffff ? 0 : Math.floor(version / 2 ** 32);
    const first = 4 * (used + HEADER_WORDS);
    if (database.length > 0) chunk.bytes.set(database, first);
    chunk.bytes.set(entry, first + database.length);
    if (revisions !== undefined) chunk.bytes.set(revisions, first + sizeBytes - revisionBytes);
    chunk.used += sizeWords;
    chunk.version = version;
    const position = this.#end;
    this.#end += sizeWords;
    return position;
  }

  /** Returns undefined if the position has been compacted or not yet written. */
  at(position: number): Change | undefined {
    const chunk = this.#findChunk(position);
    if (chunk === undefined) return undefined;
    const { words, bytes, start } = chunk;
    const at = position - start;
    const header = words[at] ?? 0;
    const sizeBytes = header & ((1 << SIZE_BITS) - 1);
    const first = 4 * (at + HEADER_WORDS);
    const lengths = words[at + 1] ?? 0;
    const end = first + sizeBytes;
    const entryEnd = end - (lengths >>> NAME_BITS);
    return {
      position,
      kind: header >>> (SIZE_BITS + ENCODING_BITS),
      encoding: (header >>> SIZE_BITS) & ((1 << ENCODING_BITS) - 1),
      version: versionAt(words, at),
      entry: bytes.subarray(first + (lengths & NAME_MASK), entryEnd),
      revisions: entryEnd < end ? bytes.subarray(entryEnd, end) : undefined,
      next: position + HEADER_WORDS + ((sizeBytes + 3) >>> 2),
    };
  }

  /**
   * Skips up to `limit` changes that do not match `filter`, stopping after position `upTo` or at the end of
   * the chunk. `count` is 0 only if the change at `position` matches or has been compacted.
   */
  skip(position: number, upTo: number, limit: number, filter: ChangeFilter): { count: number; next: number } {
    const chunk = this.#findChunk(position);
    if (chunk === undefined) return { count: 0, next: position };
    const { words, bytes, start, used } = chunk;
    const end = Math.min(used, upTo + 1 - start);
    let at = position - start;
    let count = 0;
    for (; at < end && count < limit; count++) {
      const header = words[at] ?? 0;
      const first = 4 * (at + HEADER_WORDS);
      const nameBytes = (words[at + 1] ?? 0) & NAME_MASK;
      const isDropped = header >>> (SIZE_BITS + ENCODING_BITS) === DROPPED;
      const matches = (isDropped || filter.hasKey(words[at + 2] ?? 0, bytes, first + nameBytes)) &&
        filter.hasDatabase(bytes, first, nameBytes) && versionAt(words, at) > filter.afterVersion;
      if (matches) break;
      at += HEADER_WORDS + (((header & ((1 << SIZE_BITS) - 1)) + 3) >>> 2);
    }
    return { count, next: start + at };
  }

  /** The start of the first chunk that has changes after `version`. It may hold earlier changes too. */
  positionAfter(version: number): number {
    const chunk = this.#chunks.find((chunk) => chunk.version > version);
    return chunk?.start ?? this.#end;
  }

  #findChunk(position: number): Chunk | undefined {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const chunk = this.#chunks[middle];
      if (chunk === undefined || position < chunk.start) high = middle;
      else if (position >= chunk.start + chunk.used) low = middle + 1;
      else return chunk;
    }
  }

  /**
   * Tracks the versions whose changes span several chunks, and returns the size in bytes of the largest, or
   * 0. When that version leaves the buffer, tracking restarts from the newest. Must be called for each new
   * chunk.
   */
  #measureLargestVersion(version: number, chunkBytes: number): number {
    if (version !== this.#last?.version) this.#newest = { version: 0, sizeBytes: 0 };
    else if (version === this.#newest.version) this.#newest.sizeBytes += chunkBytes;
    else this.#newest = { version, sizeBytes: this.#last.bytes.length + chunkBytes };
    const isDropped = this.#largest.version < (this.#chunks[0]?.version ?? 0);
    if (isDropped || this.#newest.sizeBytes > this.#largest.sizeBytes) this.#largest = this.#newest;
    return this.#largest.sizeBytes;
  }

  #addChunk(sizeWords: number, version: number): Chunk {
    const sizeBytes = 4 * Math.max(Math.min(CHUNK_BYTES, this.#maxBytes) >>> 2, sizeWords);
    let spare: Chunk | undefined;
    const hardLimitBytes = this.#maxBytes + this.#backlogBytes +
      this.#measureLargestVersion(version, sizeBytes);
    let unsent: number | undefined;
    while (this.#chunks[0] !== undefined && this.#heldBytes + sizeBytes > this.#maxBytes) {
      const { start, used } = this.#chunks[0];
      const mayRetain = this.#heldBytes + sizeBytes <= hardLimitBytes;
      if (mayRetain && (unsent ??= this.#firstUnsent(start)) < start + used) break;
      spare = this.#chunks.shift();
      this.#heldBytes -= spare?.bytes.length ?? 0;
      this.#compactedVersion = spare?.version ?? 0;
    }
    const bytes = spare?.bytes.length === sizeBytes ? spare.bytes : new Uint8Array(sizeBytes);
    const chunk = { words: new Uint32Array(bytes.buffer), bytes, start: this.#end, used: 0, version: 0 };
    this.#chunks.push(chunk);
    this.#last = chunk;
    this.#heldBytes += sizeBytes;
    return chunk;
  }
}

function versionAt(words: Uint32Array, at: number): number {
  return (words[at + 4] ?? 0) * 2 ** 32 + (words[at + 3] ?? 0);
}
