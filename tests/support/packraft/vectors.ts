/**
 * The test vectors, with their `{"hex": …}` turned into bytes.
 *
 * @module
 */
import { type Membership, type Packet, type PackraftErrorCode } from "../../../packraft/mod.ts";
import vectors from "../../../packraft/vectors.json" with { type: "json" };

/** The failure message for a vector whose bytes do not match its value. */
export const STALE_VECTOR = "if you meant to change the format or this vector, run `deno task gen vectors`";

/** A valid frame and its decoded packet. */
export interface ValidVector {
  readonly name: string;
  readonly packet: Packet;
  readonly frame: Uint8Array;
}

/** An invalid frame and the expected error code. */
export interface InvalidVector {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly error: PackraftErrorCode;
}

export const VALID_VECTORS: readonly ValidVector[] = vectors.valid.map((
  { name, family, envelope, message, hex },
) => ({
  name: `${message.type}: ${name}`,
  packet: { family, envelope: withBytes(envelope), message: withBytes(message) } as Packet,
  frame: Uint8Array.fromHex(hex),
}));

export const INVALID_VECTORS: readonly InvalidVector[] = vectors.invalid.map(({ name, error, hex }) => ({
  name,
  error: error as PackraftErrorCode,
  bytes: Uint8Array.fromHex(hex),
}));

export const COMMAND_VECTORS: readonly { name: string; command: unknown; bytes: Uint8Array }[] = vectors
  .commands.map(({ name, command, hex }) => ({
    name,
    command: withBytes(command),
    bytes: Uint8Array.fromHex(hex),
  }));

/** The data of configuration entries. */
export const MEMBERSHIP_VECTORS: readonly { name: string; membership: Membership; bytes: Uint8Array }[] =
  vectors.members.map(({ name, membership, hex }) => ({
    name,
    membership: membership as Membership,
    bytes: Uint8Array.fromHex(hex),
  }));

/** Replaces each `{"hex": …}` with its bytes. */
export function withBytes(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withBytes);
  if (typeof value !== "object" || value === null) return value;
  if ("hex" in value && typeof value.hex === "string") return Uint8Array.fromHex(value.hex);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, withBytes(field)]));
}
