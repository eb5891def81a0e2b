/**
 * Lexicographic key order and key ranges.
 *
 * @module
 */

/** Compares `a` (or `length` bytes of it from `start`) with `b`. Negative if `a` sorts first, 0 if equal. */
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

/** Whether `key` is in the half-open range `[from, before)`. An empty bound means unbounded. */
export function isBetween(key: Uint8Array, from: Uint8Array, before: Uint8Array): boolean {
  return compareBytes(from, key) <= 0 && isBeforeEnd(key, before);
}

/** Whether `key` sorts before the exclusive `end`. An empty `end` means unbounded. */
export function isBeforeEnd(key: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || compareBytes(key, end) < 0;
}

/** Returns the exclusive upper bound of the keys with `prefix`, or an empty array if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  // Copy with the constructor: `prefix` may be a Node Buffer, whose `slice()` returns a view, not a copy.
  const bytes = new Uint8Array(prefix.subarray(0, length));
  if (length > 0) bytes[length - 1] = (bytes[length - 1] ?? 0) + 1;
  return bytes;
}

/** Whether the range can contain only its start key, which allows a much faster hash lookup. */
export function isSingleKey(
  { from, before }: { readonly from: Uint8Array; readonly before: Uint8Array },
): boolean {
  const { length } = from;
  if (length === 0 || before.length !== length + 1 || before[length] !== 0) return false;
  for (let i = 0; i < length; i++) if (from[i] !== before[i]) return false;
  return true;
}

/** The smallest key that is greater than `key`. */
export function nextKey(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
