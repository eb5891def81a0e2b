/**
 * Validates keys, values and other bytes against the wire limits. Bytes are not copied, which would cost
 * about a quarter of a small put's time (docs/internals/design/client.md), so callers must not modify them
 * during a call.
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
import { describeKind } from "./validation.ts";

export function checkedKey(key: Uint8Array | string): Uint8Array {
  const bytes = toBytes(key, "key");
  if (bytes.length < MIN_KEY_BYTES || bytes.length > MAX_KEY_BYTES) {
    throw new RequestError(`key must be ${MIN_KEY_BYTES} to ${MAX_KEY_BYTES} bytes, got ${bytes.length}`);
  }
  return bytes;
}

export function checkedValue(value: Uint8Array | string): Uint8Array {
  return checkedBytes("value", value, MAX_VALUE_BYTES);
}

export function checkedBytes(what: string, data: Uint8Array | string, maxBytes: number): Uint8Array {
  const bytes = toBytes(data, what);
  if (bytes.length > maxBytes) {
    throw new RequestError(`${what} must be at most ${maxBytes} bytes, got ${bytes.length}`);
  }
  return bytes;
}

/** Returns the request field that selects a state machine. Without a name, any state machine matches. */
export function checkedMachine(machine: string | undefined): MachineField {
  if (machine === undefined) return {};
  if (typeof machine !== "string") {
    throw new RequestError(`machine must be a string, got ${describeKind(machine)}`);
  }
  // A UTF-16 code unit takes at most three bytes, so a short name need not be encoded.
  if (3 * machine.length > MAX_MACHINE_NAME_BYTES) checkedBytes("machine", machine, MAX_MACHINE_NAME_BYTES);
  return { machine };
}

export function checkedLine(line: string): string {
  const { length } = toBytes(line, "line");
  if (length <= MAX_CONSOLE_LINE_BYTES) return line;
  throw new RequestError(`console line must be at most ${MAX_CONSOLE_LINE_BYTES} bytes, got ${length}`);
}

const encoder = new TextEncoder();
/**
 * An ASCII string of up to this many characters is encoded with a loop, which at that length is faster than
 * `TextEncoder`.
 */
const MAX_SHORT_STRING_LENGTH = 128;
/**
 * The memory into which short ASCII strings are encoded. An arena suits them because they live only until
 * their request completes.
 */
const arena = new ByteArena(64 * 1024);

/** Encodes a string as UTF-8. `what` names it in errors. */
export function toBytes(data: Uint8Array | string, what: string): Uint8Array {
  if (typeof data !== "string") {
    if (isBytes(data)) return data;
    throw new RequestError(`${what} must be a string or Uint8Array, got ${describeKind(data)}`);
  }
  // Reject lone surrogates, which TextEncoder would silently replace with U+FFFD.
  if (!data.isWellFormed()) {
    throw new RequestError(
      `${what} contains a lone surrogate, which UTF-8 cannot encode; remove it, or send bytes`,
    );
  }
  return encodeShortAscii(data) ?? encoder.encode(data);
}

/**
 * Whether the value is a `Uint8Array`, including one from another realm (a test runner's sandbox, an iframe),
 * which fails `instanceof`.
 */
export function isBytes(data: unknown): data is Uint8Array {
  return data instanceof Uint8Array ||
    (ArrayBuffer.isView(data) && Object.prototype.toString.call(data) === "[object Uint8Array]");
}

/** Returns undefined if the string is too long or not ASCII. */
function encodeShortAscii(text: string): Uint8Array | undefined {
  if (text.length > MAX_SHORT_STRING_LENGTH) return undefined;
  const bytes = arena.allocate(text.length);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0x7f) return undefined;
    bytes[i] = unit;
  }
  return bytes;
}
