/**
 * Little-endian unsigned 64-bit integers, as used by Deno KV's sum, min and max.
 *
 * @module
 */

export const MAX_U64 = 2n ** 64n - 1n;
const U64_BYTES = 8;

/**
 * Encodes `value` modulo 2^64 as 8 little-endian bytes, matching the wraparound of Deno KV sums.
 *
 * @example
 * ```ts
 * console.log(encodeU64(258n).toHex()); // 0201000000000000
 * ```
 */
export function encodeU64(value: bigint): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(U64_BYTES);
  new DataView(bytes.buffer).setBigUint64(0, value, true);
  return bytes;
}

/**
 * Decodes a little-endian unsigned 64-bit integer. Returns undefined unless the input is exactly 8 bytes.
 *
 * @example
 * ```ts
 * console.log(decodeU64(Uint8Array.fromHex("0201000000000000"))); // 258n
 * ```
 */
export function decodeU64(bytes: Uint8Array): bigint | undefined {
  if (bytes.length !== U64_BYTES) return undefined;
  return new DataView(bytes.buffer, bytes.byteOffset, U64_BYTES).getBigUint64(0, true);
}

/** Whether `value` is a `KvU64` of the client library or of Deno. */
export function isU64(value: unknown): value is { readonly value: bigint } {
  return Object.prototype.toString.call(value) === "[object Deno.KvU64]";
}
