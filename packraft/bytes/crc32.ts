/**
 * CRC-32 as in IEEE 802.3, zip and zlib: reflected, polynomial 0xedb88320.
 *
 * @module
 */

/** Computes what {@linkcode crc32} does. */
export type Crc32 = (bytes: Uint8Array, seed: number) => number;

/** The platform's own, where a program has offered one. */
let native: Crc32 | undefined;

/** Below this size one table is fastest: the alternatives call a native function, or fetch seven more tables. */
const SHORT_BYTES = 64;

/** Eight tables of 256 words let the loop take eight bytes a step: about four times as fast as one byte a step. */
const TABLES = makeTables();

/**
 * The checksum of `bytes` from `start` (inclusive) to `end` (exclusive), as an unsigned 32-bit number.
 *
 * @param seed the checksum of what stands before these bytes, to go on from it
 */
export function crc32(bytes: Uint8Array, seed = 0, start = 0, end = bytes.length): number {
  if (native === undefined || end - start < SHORT_BYTES) return crc32InScript(bytes, seed, start, end);
  const isAll = start === 0 && end === bytes.length;
  // Unsigned: zlib throws at a seed below zero, which is what an XOR of two checksums may be.
  return native(isAll ? bytes : bytes.subarray(start, end), seed >>> 0);
}

/**
 * Lets {@linkcode crc32} use the platform's own implementation from now on, if it gives the same results: on a few
 * hundred bytes it is five times as fast, on a page thirteen times. Everything works without it, in any runtime.
 */
export function offerNativeCrc32(offered: Crc32): void {
  const sample = Uint8Array.from({ length: 100 }, (_, i) => (i * 151 + 89) & 0xff);
  const isSame = (length: number, seed: number) => {
    const bytes = sample.subarray(3, 3 + length);
    return offered(bytes, seed) === crc32InScript(bytes, seed, 0, length);
  };
  if ([0, 1, 7, 64, 97].every((length) => isSame(length, 0) && isSame(length, 0xdeadbeef))) native = offered;
}

/** Byte by byte: making a DataView would cost more than all the rest of a short message. */
function crc32InScript(bytes: Uint8Array, seed: number, start: number, end: number): number {
  const tables = TABLES;
  let crc = ~seed;
  let at = start;
  const stepsEnd = end - start < SHORT_BYTES ? start : end - 7;
  for (; at < stepsEnd; at += 8) {
    // The first byte has seven bytes behind it, so its table is the eighth.
    crc = (tables[0x700 + ((crc ^ (bytes[at] ?? 0)) & 0xff)] ?? 0) ^
      (tables[0x600 + ((crc >>> 8 ^ (bytes[at + 1] ?? 0)) & 0xff)] ?? 0) ^
      (tables[0x500 + ((crc >>> 16 ^ (bytes[at + 2] ?? 0)) & 0xff)] ?? 0) ^
      (tables[0x400 + (crc >>> 24 ^ (bytes[at + 3] ?? 0))] ?? 0) ^
      (tables[0x300 + (bytes[at + 4] ?? 0)] ?? 0) ^
      (tables[0x200 + (bytes[at + 5] ?? 0)] ?? 0) ^
      (tables[0x100 + (bytes[at + 6] ?? 0)] ?? 0) ^
      (tables[bytes[at + 7] ?? 0] ?? 0);
  }
  for (; at < end; at++) crc = (tables[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Table n holds, for each byte, its contribution when n more bytes follow it in the step. */
function makeTables(): Int32Array {
  const tables = new Int32Array(0x800);
  for (let byte = 0; byte < 0x100; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? 0xedb88320 ^ (crc >>> 1) : crc >>> 1;
    tables[byte] = crc;
  }
  for (let place = 0x100; place < tables.length; place++) {
    const previous = tables[place - 0x100] ?? 0;
    tables[place] = (tables[previous & 0xff] ?? 0) ^ (previous >>> 8);
  }
  return tables;
}
