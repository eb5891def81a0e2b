/**
 * What a log entry of kind `command` carries: who wrote, which of that client's writes it is, and a command of the
 * state machine, which is only bytes here. The byte format is in `docs/protocol.md`, because disks and wires hold it
 * for the life of a cluster.
 *
 * ```
 *   0  16  client id
 *  16      varint sequence, varint answeredUpTo
 *          text name of the principal, empty if there is none; after a non-empty name, bool isAdmin
 *          the command, to the end
 * ```
 *
 * @module
 */
import { wordAt } from "../../packraft/bytes/byte_reader.ts";
import {
  bool,
  ByteReader,
  type ByteWriter,
  CLIENT_ID_BYTES,
  type Entry,
  MAX_IDENTITY_NAME_BYTES,
} from "../../packraft/mod.ts";
import { digestOf, mixed, mixText } from "./digests.ts";
import type { Principal } from "./state_machine.ts";

/** The name under which a principal owns sessions and leases. Clients without one share "", which no token can have. */
export function ownerName(principal: Principal | undefined): string {
  return principal?.name ?? "";
}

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
  principal?: Principal,
  place = 0,
): void {
  writer.raw(clientId);
  writer.varint(sequence + place);
  writer.varint(answeredUpTo);
  writer.text(ownerName(principal), MAX_IDENTITY_NAME_BYTES);
  if (principal !== undefined) bool.write(writer, principal.isAdmin);
}

/** A write as its entry holds it, and where it stands in the log. Byte strings share the memory of the entry. */
export class LoggedCommand implements SessionFields {
  readonly index: number;
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly answeredUpTo: number;
  readonly principal: Principal | undefined;
  /** The machine's part. */
  readonly command: Uint8Array;
  /** With a sign: V8 keeps a greater number in an object of its own. */
  #digest = 0;

  /**
   * Reads the write that `data` has from `start` to `end`.
   *
   * @param previous the preceding write. It usually has the same client id and principal, which saves allocating them
   * @throws PackraftError if the data is not that of a write
   */
  constructor(
    { index, data }: Pick<Entry, "index" | "data">,
    start = 0,
    end = data.length,
    previous?: LoggedCommand,
  ) {
    const reader = new ByteReader(data, start + CLIENT_ID_BYTES, end);
    this.index = index;
    this.sequence = reader.varint();
    this.answeredUpTo = reader.varint();
    this.principal = readPrincipal(reader, previous?.principal);
    this.command = data.subarray(reader.offset, end);
    this.clientId = previous !== undefined && isIdAt(data, start, previous.clientId)
      ? previous.clientId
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
    const { principal } = this;
    return principal === undefined
      ? digest
      : mixText(mixed(digest, principal.isAdmin ? 1 : 0), principal.name);
  }
}

function readPrincipal(reader: ByteReader, likely: Principal | undefined): Principal | undefined {
  const name = reader.text(MAX_IDENTITY_NAME_BYTES, likely?.name);
  if (name === "") return undefined;
  const isAdmin = bool.read(reader);
  return name === likely?.name && isAdmin === likely.isAdmin ? likely : { name, isAdmin };
}

function isIdAt(data: Uint8Array, start: number, clientId: Uint8Array): boolean {
  for (let i = 0; i < CLIENT_ID_BYTES; i++) if (data[start + i] !== clientId[i]) return false;
  return true;
}
