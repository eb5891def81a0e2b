/**
 * The order of keys.
 *
 * @module
 */

/** Below 0 if `a`, or that part of it, comes before `b`, above 0 if after. */
export function compareBytes(
  a: Uint8Array,
  b: Uint8Array,
  start = 0,
  length: number = a.length - start,
): number {
  const shorter = Math.min(length, b.length);
  for (let i = 0; i < shorter; i++) {
    const difference = (a[start + i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return length - b.length;
}

/** Whether a key lies from `from` on and before `before`. An empty bound is none. */
export function isBetween(key: Uint8Array, from: Uint8Array, before: Uint8Array): boolean {
  return compareBytes(from, key) <= 0 && isBeforeEnd(key, before);
}

/** Whether a key comes before the end of a range. An empty end is none. */
export function isBeforeEnd(key: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || compareBytes(key, end) < 0;
}

/** The first key after all that begin with `prefix`; empty if there is none. */
export function afterAllWith(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  const bytes = new Uint8Array(prefix.subarray(0, length)); // not slice(): that of a Buffer shares its memory
  if (length > 0) bytes[length - 1] = (bytes[length - 1] ?? 0) + 1;
  return bytes;
}
