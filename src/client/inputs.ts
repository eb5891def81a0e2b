/**
 * Checks keys, values and other bytes from callers against the limits of the wire. Bytes are not copied: a copy would
 * cost a small put about a quarter of its time (docs/internals/design/client.md). So the caller must not change them
 * during the
 * call.
 *
 * @module
 */
import {
  ByteArena,
  type MachineField,
  MAX_CONSOLE_LINE_BYTES,
  MAX_KEY_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_VALUE_BYTES,
  MIN_KEY_BYTES,
} from "../../packraft/mod.ts";
import { RequestError } from "./errors.ts";
import { kindOf } from "./options.ts";

export function checkedKey(key: Uint8Array | string): Uint8Array {
  const bytes = bytesOf(key, "key");
  if (bytes.length < MIN_KEY_BYTES || bytes.length > MAX_KEY_BYTES) {
    throw new RequestError(`key has ${bytes.length} B; give ${MIN_KEY_BYTES} to ${MAX_KEY_BYTES}`);
  }
  return bytes;
}

export function checkedValue(value: Uint8Array | string): Uint8Array {
  return checkedBytes("value", value, MAX_VALUE_BYTES);
}

/** The same for all other bytes. */
export function checkedBytes(what: string, data: Uint8Array | string, maxBytes: number): Uint8Array {
  const bytes = bytesOf(data, what);
  if (bytes.length > maxBytes) {
    throw new RequestError(`${what} has ${bytes.length} B; give at most ${maxBytes}`);
  }
  return bytes;
}

/** The name that was checked last. A program names the same machine in each call. */
let lastMachine: MachineField = {};

/** The field of a request that names this state machine; none for any. */
export function checkedMachine(machine: string | undefined): MachineField {
  if (machine === undefined) return {};
  if (machine === lastMachine.machine) return lastMachine;
  if (typeof machine !== "string") throw new RequestError(`machine is ${kindOf(machine)}; give its name`);
  checkedBytes("machine", machine, MAX_MACHINE_NAME_BYTES);
  return lastMachine = { machine };
}

/** A line for the console of a node. */
export function checkedLine(line: string): string {
  const { length } = bytesOf(line, "line");
  if (length <= MAX_CONSOLE_LINE_BYTES) return line;
  throw new RequestError(`the line has ${length} B; a console takes at most ${MAX_CONSOLE_LINE_BYTES}`);
}

const encoder = new TextEncoder();
/** Up to this many characters, a loop is faster than the encoder. */
const SHORT_TEXT = 128;
/** Bytes to send stay here until they are answered, and no longer. */
const arena = new ByteArena(64 * 1024);

function bytesOf(data: Uint8Array | string, what: string): Uint8Array {
  if (typeof data !== "string") {
    if (isBytes(data)) return data;
    throw new RequestError(`${what} is ${kindOf(data)}; give text or a Uint8Array`);
  }
  // The encoder would silently replace such a character by U+FFFD.
  if (!data.isWellFormed()) {
    throw new RequestError(`${what} holds a lone surrogate; give text that UTF-8 can carry`);
  }
  return shortAscii(data) ?? encoder.encode(data);
}

/**
 * Checked by its shape: an array of another realm (a test runner's sandbox, a frame) is no instance of this realm's
 * class.
 */
function isBytes(data: unknown): data is Uint8Array {
  return data instanceof Uint8Array ||
    (ArrayBuffer.isView(data) && Object.prototype.toString.call(data) === "[object Uint8Array]");
}

/** The bytes of a short text of ASCII characters; else undefined. */
function shortAscii(text: string): Uint8Array | undefined {
  if (text.length > SHORT_TEXT) return undefined;
  const bytes = arena.take(text.length);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0x7f) return undefined;
    bytes[i] = unit;
  }
  return bytes;
}
