/**
 * A batch packs commands that were proposed together into one log entry, so the log, disk and network pay the
 * per-entry overhead once. It is unpacked only when applied.
 *
 * ```
 * batch data, repeated `count` times
 *   0   u32 BE  command length
 *   4   n       the command, encoded as in a single-command entry
 * ```
 *
 * @module
 */
import type { ByteArena } from "../bytes/byte_arena.ts";
import { readU32 } from "../bytes/byte_reader.ts";
import { ByteWriter } from "../bytes/byte_writer.ts";
import type { Entry } from "./records.ts";

const LENGTH_BYTES = 4;
const FIRST_BUFFER_BYTES = 4 * 1024;

/** Collects the commands of one entry. */
export class BatchWriter {
  readonly #writer = new ByteWriter(FIRST_BUFFER_BYTES);
  #count = 0;
  /** The end offset of the last complete command. */
  #end = 0;

  /** The size of all complete commands in bytes, including length prefixes. */
  get length(): number {
    return this.#end;
  }

  /** Starts a command and returns the writer to append it to. Discards an unfinished previous command. */
  begin(): ByteWriter {
    this.#writer.truncate(this.#end);
    this.#writer.u32(0); // length, patched by end()
    return this.#writer;
  }

  /** Ends the command. Returns its length. */
  end(): number {
    const bytes = this.#writer.length - this.#end - LENGTH_BYTES;
    this.#writer.patchU32(this.#end, bytes);
    this.#end = this.#writer.length;
    this.#count++;
    return bytes;
  }

  /** Copies the commands into `arena`, returns them as entry fields and resets the writer. */
  take(arena: ByteArena): Pick<Entry, "count" | "data"> {
    const count = this.#count;
    // A single command has no length prefix.
    const data = arena.copy(this.#writer.view(count === 1 ? LENGTH_BYTES : 0, this.#end));
    this.#writer.reset();
    this.#count = 0;
    this.#end = 0;
    return count === 1 ? { data } : { count, data };
  }
}

/**
 * Iterates over the offsets of the commands in an entry, batched or not. Offsets are clamped to the data, so
 * a corrupt length yields the same truncated or empty commands on every node.
 */
export class BatchCursor {
  /** The start offset of the current command. */
  start = 0;
  /** The end offset of the current command (exclusive). */
  end = 0;
  readonly #data: Uint8Array;
  readonly #isBatch: boolean;

  /** Creates a cursor positioned before the first command. */
  constructor({ count, data }: Pick<Entry, "count" | "data">) {
    this.#data = data;
    this.#isBatch = count !== undefined;
  }

  /** Moves to the next command. */
  advance(): void {
    const { length } = this.#data;
    this.start = this.#isBatch ? Math.min(this.end + LENGTH_BYTES, length) : 0;
    this.end = this.#isBatch ? Math.min(this.start + readU32(this.#data, this.end), length) : length;
  }
}

/** Splits a batch into one entry per command without copying data. Any other entry is returned as is. */
export function splitBatch(entry: Entry): readonly Entry[] {
  const { count, headers } = entry;
  if (count === undefined) return [entry];
  const { index, term, kind, data } = entry;
  const singles: Entry[] = [];
  const cursor = new BatchCursor(entry);
  for (let position = 0; position < count; position++) {
    cursor.advance();
    const single = { index: index + position, term, kind, data: data.subarray(cursor.start, cursor.end) };
    // Only the first command gets the headers. They hold the time elapsed since the previous timestamp, which
    // must be counted once.
    singles.push(position === 0 && headers !== undefined ? { ...single, headers } : single);
  }
  return singles;
}

/** Applies {@linkcode splitBatch} to each entry, preserving order. */
export function splitBatches(entries: readonly Entry[]): readonly Entry[] {
  return entries.some(({ count }) => count !== undefined) ? entries.flatMap(splitBatch) : entries;
}
