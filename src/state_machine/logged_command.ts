/**
 * The payload of a `command` log entry: session fields, the principal, and an opaque state machine command.
 * This format is persistent and is specified in `docs/reference/protocol.md`.
 *
 * ```
 *   0  16  client id
 *  16      only for an ordered write: varint 0, which is no sequence number; varint sequence minus after
 *          varint sequence, varint acknowledgedUpTo
 *          text name of the principal, empty if there is none; after a non-empty name, bool isAdmin
 *          the command, to the end
 * ```
 *
 * @module
 */
import { readU32 } from "../../packraft/bytes/byte_reader.ts";
import {
  bool,
  ByteReader,
  type ByteWriter,
  CLIENT_ID_BYTES,
  type Entry,
  MAX_IDENTITY_NAME_BYTES,
} from "../../packraft/mod.ts";
import { hashBytes, mixNumber, mixText } from "./digests.ts";
import type { Principal } from "./state_machine.ts";

/**
 * The name under which a principal owns sessions and leases. Clients without one share "", which no token can
 * have.
 */
export function ownerName(principal: Principal | undefined): string {
  return principal?.name ?? "";
}

/** The fields used to deduplicate a write. */
export interface SessionFields {
  readonly clientId: Uint8Array;
  /** The per-client sequence number, starting at 1. */
  readonly sequence: number;
  /** The client has received the responses to all its writes up to this sequence number. */
  readonly acknowledgedUpTo: number;
  /**
   * Set for an ordered write: the sequence number of the ordered write that must be applied before it, or 0
   * for none.
   */
  readonly after?: number | undefined;
}

const ORDERED = 0;

/**
 * Writes the header that precedes a command. `sequenceOffset` is the write's position in a multi-put request,
 * whose puts, if it is ordered, follow each other.
 */
export function writeSession(
  writer: ByteWriter,
  { clientId, sequence, acknowledgedUpTo, after }: SessionFields,
  principal?: Principal,
  sequenceOffset = 0,
): void {
  writer.raw(clientId);
  if (after !== undefined) {
    writer.varint(ORDERED);
    writer.varint(sequenceOffset === 0 ? sequence - after : 1);
  }
  writer.varint(sequence + sequenceOffset);
  writer.varint(acknowledgedUpTo);
  writer.text(ownerName(principal), MAX_IDENTITY_NAME_BYTES);
  if (principal !== undefined) bool.write(writer, principal.isAdmin);
}

/** A decoded write and its log index. Byte fields are views into the entry. */
export class LoggedCommand implements SessionFields {
  readonly index: number;
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly acknowledgedUpTo: number;
  readonly after: number | undefined;
  readonly principal: Principal | undefined;
  /** The state machine's payload. */
  readonly command: Uint8Array;
  /**
   * The cached hash of `command`, or 0 until it is computed. Signed, because V8 boxes integers outside the
   * int32 range.
   */
  #digest = 0;

  /**
   * Decodes the write in `data` between `start` and `end`.
   *
   * @throws PackraftError if the data is malformed
   */
  constructor({ index, data }: Pick<Entry, "index" | "data">, start = 0, end = data.length) {
    const reader = new ByteReader(data, start + CLIENT_ID_BYTES, end);
    this.index = index;
    const first = reader.varint();
    const distance = first === ORDERED ? reader.varint() : undefined;
    this.sequence = distance === undefined ? first : reader.varint();
    this.after = distance === undefined ? undefined : this.sequence - distance;
    this.acknowledgedUpTo = reader.varint();
    this.principal = readPrincipal(reader);
    this.command = data.subarray(reader.offset, end);
    this.clientId = data.subarray(start, start + CLIENT_ID_BYTES);
  }

  /** The hash of `command`. Never 0. */
  get digest(): number {
    return (this.#digest ||= hashBytes(this.command) | 0) >>> 0;
  }

  /** Extends a log digest with all fields of this write, reusing the cached command hash. */
  digestAfter(logDigest: number): number {
    let digest = mixNumber(
      mixNumber(mixNumber(logDigest, this.digest), this.sequence),
      this.acknowledgedUpTo,
    );
    if (this.after !== undefined) digest = mixNumber(digest, this.after);
    for (let at = 0; at < CLIENT_ID_BYTES; at += 4) digest = mixNumber(digest, readU32(this.clientId, at));
    const { principal } = this;
    return principal === undefined
      ? digest
      : mixText(mixNumber(digest, principal.isAdmin ? 1 : 0), principal.name);
  }
}

function readPrincipal(reader: ByteReader): Principal | undefined {
  const name = reader.text(MAX_IDENTITY_NAME_BYTES);
  return name === "" ? undefined : { name, isAdmin: bool.read(reader) };
}
