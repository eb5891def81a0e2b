/**
 * What a log entry of kind `command` carries: who wrote, which of that client's writes it is, and a command of the
 * state machine, which is only bytes here. The byte format is in `docs/protocol.md`, because disks and wires hold it
 * for the life of a cluster.
 *
 * ```
 *   0  16  client id
 *  16      varint sequence, varint answeredUpTo, then the command, to the end
 * ```
 *
 * @module
 */
import { wordAt } from "../../packraft/byte_reader.ts";
import { ByteReader, type ByteWriter, CLIENT_ID_BYTES, type Entry } from "../../packraft/mod.ts";
import { digestOf, mixed } from "./digests.ts";

/** What makes a write take effect once. */
export interface SessionFields {
  readonly clientId: Uint8Array;
  /** The number of this write among those of the client, from 1. */
  readonly sequence: number;
  /** The client holds the answers of all its writes up to this one. */
  readonly answeredUpTo: number;
}

/** Begins the data of a write, or of the one that follows `place` writes later. The machine's command is to be written behind it. */
export function writeSession(
  writer: ByteWriter,
  { clientId, sequence, answeredUpTo }: SessionFields,
  place = 0,
): void {
  writer.raw(clientId);
  writer.varint(sequence + place);
  writer.varint(answeredUpTo);
}

/** A write as its entry holds it, and where it stands in the log. Byte strings share the memory of the entry. */
export class LoggedCommand implements SessionFields {
  readonly index: number;
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly answeredUpTo: number;
  /** The machine's part. */
  readonly command: Uint8Array;
  /** With a sign: V8 keeps a greater number in an object of its own. */
  #digest = 0;

  /**
   * Reads the write that `data` has from `start` to `end`.
   *
   * @param likelyId the client of the write before. Most often it is the same, and both share one view of it
   * @throws PackraftError if the data is not that of a write
   */
  constructor(
    { index, data }: Pick<Entry, "index" | "data">,
    start = 0,
    end = data.length,
    likelyId?: Uint8Array,
  ) {
    const reader = new ByteReader(data, start + CLIENT_ID_BYTES, end);
    this.index = index;
    this.sequence = reader.varint();
    this.answeredUpTo = reader.varint();
    this.command = data.subarray(reader.offset, end);
    this.clientId = likelyId !== undefined && isIdAt(data, start, likelyId)
      ? likelyId
      : data.subarray(start, start + CLIENT_ID_BYTES);
  }

  /** The digest of the machine's part. Never 0. */
  get digest(): number {
    return (this.#digest ||= digestOf(this.command) | 0) >>> 0;
  }

  /** The digest of a history that goes on with this write. It covers the whole write, and reads the bytes once. */
  digestAfter(history: number): number {
    let digest = mixed(mixed(mixed(history, this.digest), this.sequence), this.answeredUpTo);
    for (let at = 0; at < CLIENT_ID_BYTES; at += 4) digest = mixed(digest, wordAt(this.clientId, at));
    return digest;
  }
}

function isIdAt(data: Uint8Array, start: number, clientId: Uint8Array): boolean {
  for (let i = 0; i < CLIENT_ID_BYTES; i++) if (data[start + i] !== clientId[i]) return false;
  return true;
}
