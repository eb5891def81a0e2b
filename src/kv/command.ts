/**
 * The commands of the key-value store as bytes. A put is a PAIR of packraft and nothing else, so the store keeps it
 * unchanged. A key has at least one byte. So a command that begins with zero is no put, and its second byte names its
 * kind.
 *
 * ```
 * put     PAIR: bytes key, bytes value
 * delete  0, 1, bytes key
 * ```
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  KEY,
  MAX_KEY_BYTES,
  MAX_VALUE_BYTES,
  MIN_KEY_BYTES,
  PackraftError,
  VALUE,
} from "../../packraft/mod.ts";
import { LoggedCommand, type Principal, type SessionFields, writeSession } from "../state_machine/mod.ts";
import { keyLengthAt, startOfKey } from "./engine/entry_records.ts";

/** Stands where a put has the length of its key. */
export const NO_PUT = 0;
const DELETE = 1;

/** A write that a client asks for. */
export interface KeyValueCommand {
  readonly kind: "put" | "delete";
  readonly key: Uint8Array;
  /** The value; empty for a delete. */
  readonly value: Uint8Array;
}

/** A write in the form of the log. */
export interface Command extends SessionFields, KeyValueCommand {
  readonly principal?: Principal | undefined;
}

/** Appends a command to the writer. */
export function writeCommand(writer: ByteWriter, { kind, key, value }: KeyValueCommand): void {
  if (kind === "put") return writePut(writer, key, value);
  writeDelete(writer, key);
}

export function writePut(writer: ByteWriter, key: Uint8Array, value: Uint8Array): void {
  KEY.write(writer, key);
  VALUE.write(writer, value);
}

export function writeDelete(writer: ByteWriter, key: Uint8Array): void {
  writer.u8(NO_PUT);
  writer.u8(DELETE);
  KEY.write(writer, key);
}

/**
 * Whether a command that does not begin with {@linkcode NO_PUT} is exactly one pair. Almost every command is checked,
 * so the usual cases need no reader.
 */
export function isPair(command: Uint8Array): boolean {
  const keyLength = command[0] ?? 0;
  if (keyLength >= 0x80) return isLongPair(command);
  const at = 1 + keyLength;
  const first = command[at] ?? 0;
  const second = command[at + 1] ?? 0;
  if (first < 0x80) return command.length === at + 1 + first;
  if (second > 0 && second < 0x80) return command.length === at + 2 + (first - 0x80) + second * 0x80;
  return isLongPair(command);
}

function isLongPair(command: Uint8Array): boolean {
  try {
    const reader = new ByteReader(command);
    if (reader.skipBytes(MAX_KEY_BYTES) < MIN_KEY_BYTES) return false;
    reader.skipBytes(MAX_VALUE_BYTES);
    return reader.remaining === 0;
  } catch (error) {
    if (error instanceof PackraftError) return false;
    throw error;
  }
}

/** The key that a command deletes; undefined if it is no delete. */
export function deletedKeyIn(command: Uint8Array): Uint8Array | undefined {
  if (command[0] !== NO_PUT || command[1] !== DELETE) return undefined;
  const key = command.subarray(2);
  return isKey(key) ? key.subarray(startOfKey(keyLengthAt(key, 0))) : undefined;
}

/** Whether the bytes are exactly one key with its length. */
export function isKey(bytes: Uint8Array): boolean {
  try {
    const reader = new ByteReader(bytes);
    return reader.skipBytes(MAX_KEY_BYTES) >= MIN_KEY_BYTES && reader.remaining === 0;
  } catch (error) {
    if (error instanceof PackraftError) return false;
    throw error;
  }
}

/** Whether a command is a put or a delete. {@linkcode decodeCommand} reads no others. */
export function isSingleWrite(command: Uint8Array): boolean {
  return command[0] !== NO_PUT || command[1] === DELETE;
}

/** Decodes the data of an entry. The result shares the memory of `data`. @throws PackraftError */
export function decodeCommand(data: Uint8Array): Command {
  const { clientId, sequence, answeredUpTo, principal, command } = new LoggedCommand({ index: 0, data });
  const session = { clientId, sequence, answeredUpTo, ...(principal && { principal }) };
  const reader = new ByteReader(command);
  if (command[0] !== NO_PUT) {
    const put = { kind: "put", ...session, key: KEY.read(reader), value: VALUE.read(reader) } as const;
    return requireEnd(reader, put);
  }
  reader.u8();
  const kind = reader.u8();
  if (kind !== DELETE) throw new PackraftError("invalidValue", `a command of the unknown kind ${kind}`);
  return requireEnd(reader, { kind: "delete", ...session, key: KEY.read(reader), value: NO_VALUE });
}

/** Encodes the data of an entry. */
export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter();
  writeSession(writer, command, command.principal);
  writeCommand(writer, command);
  return writer.finish();
}

const NO_VALUE = new Uint8Array();

function requireEnd(reader: ByteReader, command: Command): Command {
  if (reader.remaining === 0) return command;
  throw new PackraftError("trailingBytes", `command is followed by ${reader.remaining} B`);
}
