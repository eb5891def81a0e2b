/**
 * Encodes key-value commands. A put is a bare packraft key-value pair, which the engine stores as is. Keys
 * are never empty, so a leading zero marks any other command and is followed by its opcode.
 *
 * ```
 * put     bytes key, bytes value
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
  type Schema,
  VALUE,
} from "../../packraft/mod.ts";
import { LoggedCommand, type Principal, type SessionFields, writeSession } from "../state_machine/mod.ts";

/** The first byte of every command except a put, which starts with its key length. */
export const OPCODE_MARKER = 0;
const DELETE = 1;

export interface KeyValueCommand {
  readonly kind: "put" | "delete";
  readonly key: Uint8Array;
  /** The value; empty for a delete. */
  readonly value: Uint8Array;
}

/** A write as stored in the log. */
export interface Command extends SessionFields, KeyValueCommand {
  readonly principal?: Principal | undefined;
}

export function writeCommand(writer: ByteWriter, { kind, key, value }: KeyValueCommand): void {
  if (kind === "put") return writePut(writer, key, value);
  writeDelete(writer, key);
}

export function writePut(writer: ByteWriter, key: Uint8Array, value: Uint8Array): void {
  KEY.write(writer, key);
  VALUE.write(writer, value);
}

export function writeDelete(writer: ByteWriter, key: Uint8Array): void {
  writer.u8(OPCODE_MARKER);
  writer.u8(DELETE);
  KEY.write(writer, key);
}

/**
 * Whether a command without {@linkcode OPCODE_MARKER} is exactly one key-value pair. This is a hot path, so
 * common lengths avoid allocating a reader.
 */
export function isValidPut(command: Uint8Array): boolean {
  const keyLength = command[0] ?? 0;
  if (keyLength >= 0x80) return isValidLongPut(command);
  const at = 1 + keyLength;
  const first = command[at] ?? 0;
  const second = command[at + 1] ?? 0;
  if (first < 0x80) return command.length === at + 1 + first;
  if (second > 0 && second < 0x80) return command.length === at + 2 + (first - 0x80) + second * 0x80;
  return isValidLongPut(command);
}

function isValidLongPut(command: Uint8Array): boolean {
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

/** Decodes a command or query after its two-byte header. @throws PackraftError */
export function readFields<T>(schema: Pick<Schema<T>, "read">, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes, 2);
  return requireEnd(reader, schema.read(reader));
}

/** Like {@linkcode readFields}, but returns undefined for malformed input. */
export function tryReadFields<T>(schema: Pick<Schema<T>, "read">, bytes: Uint8Array): T | undefined {
  try {
    return readFields(schema, bytes);
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}

/** Whether the bytes are exactly one length-prefixed key. */
export function isKey(bytes: Uint8Array): boolean {
  try {
    const reader = new ByteReader(bytes);
    return reader.skipBytes(MAX_KEY_BYTES) >= MIN_KEY_BYTES && reader.remaining === 0;
  } catch (error) {
    if (error instanceof PackraftError) return false;
    throw error;
  }
}

/** Whether a command is a put or a delete, the only kinds that {@linkcode decodeCommand} supports. */
export function isSingleWrite(command: Uint8Array): boolean {
  return command[0] !== OPCODE_MARKER || command[1] === DELETE;
}

/** Decodes a log entry's payload into views of `data`. @throws PackraftError */
export function decodeCommand(data: Uint8Array): Command {
  const { clientId, sequence, acknowledgedUpTo, after, principal, command } = new LoggedCommand({
    index: 0,
    data,
  });
  const optional = { ...(after !== undefined && { after }), ...(principal && { principal }) };
  const session = { clientId, sequence, acknowledgedUpTo, ...optional };
  const reader = new ByteReader(command);
  if (command[0] !== OPCODE_MARKER) {
    const put = { kind: "put", ...session, key: KEY.read(reader), value: VALUE.read(reader) } as const;
    return requireEnd(reader, put);
  }
  reader.u8();
  const kind = reader.u8();
  if (kind !== DELETE) throw new PackraftError("invalidValue", `unknown command kind ${kind}`);
  return requireEnd(reader, { kind: "delete", ...session, key: KEY.read(reader), value: NO_VALUE });
}

/** Encodes a log entry's payload. */
export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter();
  writeSession(writer, command, command.principal);
  writeCommand(writer, command);
  return writer.finish();
}

const NO_VALUE = new Uint8Array();

function requireEnd<T>(reader: ByteReader, fields: T): T {
  if (reader.remaining === 0) return fields;
  throw new PackraftError("trailingBytes", `${reader.remaining} trailing bytes`);
}
