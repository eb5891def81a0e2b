/**
 * CRC-32 as in IEEE 802.3, zip and zlib: reflected, polynomial 0xedb88320.
 *
 * @module
 */

/** An implementation of {@linkcode crc32}. */
export type Crc32 = (bytes: Uint8Array, seed: number) => number;

let native: Crc32 | undefined;

/**
 * Inputs shorter than this are checksummed one byte at a time with a single table. That is faster for them
 * than a native call, or than loading the seven other slicing-by-8 tables.
 */
const SHORT_BYTES = 64;

/** Slicing-by-8 tables: about four times as fast as one byte per step. */
const TABLES = createTables();

/**
 * Returns the unsigned CRC-32 of `bytes` from `start` (inclusive) to `end` (exclusive).
 *
 * @param seed the checksum of the preceding bytes, for incremental use
 */
export function crc32(bytes: Uint8Array, seed = 0, start = 0, end = bytes.length): number {
  if (native === undefined || end - start < SHORT_BYTES) return crc32InScript(bytes, seed, start, end);
  const isAll = start === 0 && end === bytes.length;
  // zlib throws on a negative seed, which the XOR of two checksums can produce.
  return native(isAll ? bytes : bytes.subarray(start, end), seed >>> 0);
}

/**
 * Makes {@linkcode crc32} use zlib's implementation. Optional, but 5 times as fast on a few hundred bytes and
 * 13 times on a page.
 */
export function registerNativeCrc32(zlibCrc32: Crc32): void {
  native = zlibCrc32;
}

/**
 * Computes the CRC-32 in plain JavaScript. It reads single bytes, because creating a DataView would dominate
 * the cost of a short message.
 */
function crc32InScript(bytes: Uint8Array, seed: number, start: number, end: number): number {
  const tables = TABLES;
  let crc = ~seed;
  let at = start;
  const stepsEnd = end - start < SHORT_BYTES ? start : end - 7;
  for (; at < stepsEnd; at += 8) {
    // Table n is for a byte that has n more bytes after it in this group of eight, so the first uses table 7.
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

/**
 * Builds the eight slicing-by-8 tables as one array. Table n holds each byte's contribution to the CRC when n
 * more bytes follow it in an eight-byte step.
 */
function createTables(): Int32Array {
  const tables = new Int32Array(0x800);
  for (let byte = 0; byte < 0x100; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? 0xedb88320 ^ (crc >>> 1) : crc >>> 1;
    tables[byte] = crc;
  }
  for (let position = 0x100; position < tables.length; position++) {
    const previous = tables[position - 0x100] ?? 0;
    tables[position] = (tables[previous & 0xff] ?? 0) ^ (previous >>> 8);
  }
  return tables;
}
