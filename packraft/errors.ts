/**
 * Codec errors. For any input, a decoder either returns a value or throws a {@linkcode PackraftError}.
 *
 * @module
 */
import { DraftyError } from "./drafty_error.ts";

/** Why decoding or encoding failed. */
export type PackraftErrorCode =
  /** The magic number is wrong: the peer is using another protocol. */
  | "badMagic"
  /** This build does not support the frame's protocol version. */
  | "unsupportedVersion"
  /** Flag bits that this version does not define. */
  | "unknownFlags"
  /** A message type number that this version does not define. */
  | "unknownType"
  /** The length in a frame header is 0 or over the limit; nothing was allocated for it. */
  | "badFrameLength"
  /** Header and body do not match their checksum. */
  | "badChecksum"
  /** The input ends in the middle of a value. */
  | "truncated"
  /** Extra bytes follow a valid message. */
  | "trailingBytes"
  /** A varint is not minimally encoded. */
  | "nonCanonicalVarint"
  /** A number is not an integer from 0 to 2^53-1, or is outside its field's range. */
  | "integerOutOfRange"
  /** A length or count outside its field's limits, or a count over what the rest of the frame can hold. */
  | "limitExceeded"
  /** Text that is not UTF-8 (or, when encoding, has a lone surrogate). */
  | "invalidText"
  /** A tag, flag or fixed-size field has an undefined value. */
  | "invalidValue";

/**
 * Thrown for bytes or values that violate the wire format.
 *
 * @example
 * ```ts
 * import { assertEquals, assertThrows } from "@std/assert";
 * import { PacketReader, PackraftError } from "./mod.ts";
 *
 * const reader = new PacketReader();
 * reader.push(new TextEncoder().encode("GET / HTTP/1.1"));
 * assertEquals(assertThrows(() => reader.next(), PackraftError).code, "badMagic");
 * ```
 */
export class PackraftError extends DraftyError {
  /** Identifies the error where `instanceof` is unavailable. */
  override readonly name = "PackraftError";
  /** A stable, machine-readable error code. */
  override readonly code: PackraftErrorCode;
  /** The responsible party. */
  override readonly fault = "sender";
  /**
   * The protocol or message family that was received instead of the expected one, if it was recognized. This
   * suggests a wrong port.
   */
  readonly detected: "http" | "http2" | "tls" | "peer" | "request" | "response" | undefined;

  /** `message` should include the offending value and the limit. */
  constructor(code: PackraftErrorCode, message: string, detected?: PackraftError["detected"]) {
    super(message);
    this.detected = detected;
    this.code = code;
  }
}
