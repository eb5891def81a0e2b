/**
 * Batches: commands that were proposed together and are one entry of the log. A log, a disk or a message holds an entry
 * of hundreds of commands at the same cost as an entry of one. Only the state machine takes them apart.
 *
 * ```
 * the data of a batch, for each of its `count` commands
 *   0   u32 BE  length of the command
 *   4   n       what a single command has as its data
 * ```
 *
 * @module
 */
import type { ByteArena } from "../bytes/byte_arena.ts";
import { wordAt } from "../bytes/byte_reader.ts";
import { ByteWriter } from "../bytes/byte_writer.ts";
import type { Entry } from "./records.ts";

/** In front of each command of a batch. */
const LENGTH_BYTES = 4;
const FIRST_BUFFER_BYTES = 4 * 1024;

/** Collects the commands of one entry. */
export class BatchWriter {
  readonly #writer = new ByteWriter(FIRST_BUFFER_BYTES);
  #count = 0;
  /** Where the last whole command ends. */
  #end = 0;

  /** The bytes of all commands, with their lengths. */
  get length(): number {
    return this.#end;
  }

  /** Begins a command, to be written after the writer's content. Drops an earlier one that was never ended. */
  begin(): ByteWriter {
    this.#writer.truncate(this.#end);
    this.#writer.u32(0); // its length, known later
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

  /** Hands over these commands as fields of an entry, in memory of their own. The writer is then empty. */
  take(arena: ByteArena): Pick<Entry, "count" | "data"> {
    const count = this.#count;
    // A single command has no length in front: the entry tells it.
    const data = arena.copy(this.#writer.view(count === 1 ? LENGTH_BYTES : 0, this.#end));
    this.#writer.reset();
    this.#count = 0;
    this.#end = 0;
    return count === 1 ? { data } : { count, data };
  }
}

/**
 * Goes through the commands of an entry, batch or not, and says where each lies in its data. A length that leads beyond
 * the data gives a command without any bytes, which does nothing, on every node alike.
 */
export class BatchCursor {
  /** Where the present command begins. */
  start = 0;
  /** Where it ends (exclusive). */
  end = 0;
  readonly #data: Uint8Array;
  readonly #isBatch: boolean;

  /** Stands before the first command. */
  constructor({ count, data }: Pick<Entry, "count" | "data">) {
    this.#data = data;
    this.#isBatch = count !== undefined;
  }

  /** Goes to the next command. */
  advance(): void {
    const { length } = this.#data;
    this.start = this.#isBatch ? Math.min(this.end + LENGTH_BYTES, length) : 0;
    this.end = this.#isBatch ? Math.min(this.start + wordAt(this.#data, this.end), length) : length;
  }
}

/** The single entries that an entry stands for: itself, or one for each command of a batch. Their data shares its memory. */
export function singlesOf(entry: Entry): readonly Entry[] {
  const { count, headers } = entry;
  if (count === undefined) return [entry];
  const { index, term, kind, data } = entry;
  const singles: Entry[] = [];
  const cursor = new BatchCursor(entry);
  for (let place = 0; place < count; place++) {
    cursor.advance();
    const single = { index: index + place, term, kind, data: data.subarray(cursor.start, cursor.end) };
    // The headers describe the moment when the batch was made: before its first command.
    singles.push(place === 0 && headers !== undefined ? { ...single, headers } : single);
  }
  return singles;
}

/** The single entries that these stand for, in their order. */
export function allSinglesOf(entries: readonly Entry[]): readonly Entry[] {
  return entries.some(({ count }) => count !== undefined) ? entries.flatMap(singlesOf) : entries;
}
