/**
 * Enforces Deno KV's limits with Deno's error messages, so that applications stay portable.
 *
 * @module
 */
import type { Check, Mutation } from "../../../packraft/mod.ts";

const MAX_WRITTEN_KEY_BYTES = 2_048;
/**
 * The maximum size of an encoded key in a read. Deno allows one byte more than in a write, for the end of a
 * range.
 */
const MAX_READ_KEY_BYTES = MAX_WRITTEN_KEY_BYTES + 1;
const MAX_VALUE_BYTES = 65_536;
const MAX_RANGES = 10;
const MAX_ENTRIES = 1_000;
const MAX_CHECKS = 100;
const MAX_MUTATIONS = 1_000;
const MAX_TOTAL_BYTES = 819_200;
const MAX_TOTAL_KEY_BYTES = 81_920;
const MAX_WATCHED_KEYS = 10;

export function checkReadKey(key: Uint8Array): void {
  checkLimit(key.length, MAX_READ_KEY_BYTES, "Key too large for read", " bytes");
}

export function checkRanges(count: number, entryCount: number): void {
  checkLimit(count, MAX_RANGES, "Too many ranges");
  checkLimit(entryCount, MAX_ENTRIES, "Too many entries");
}

export function checkWatchedKeys(count: number): void {
  checkLimit(count, MAX_WATCHED_KEYS, "Too many keys");
}

export function checkCounts(checkCount: number, mutationCount: number): void {
  checkLimit(checkCount, MAX_CHECKS, "Too many checks");
  checkLimit(mutationCount, MAX_MUTATIONS, "Too many mutations");
}

export function checkWrite(checks: readonly Check[], mutations: readonly Mutation[]): void {
  let totalBytes = 0;
  let totalKeyBytes = 0;
  for (const { key } of [...checks, ...mutations]) {
    if (key.length === 0) throw new TypeError("key cannot be empty");
    checkLimit(key.length, MAX_WRITTEN_KEY_BYTES, "Key too large for write", " bytes");
    totalBytes += key.length;
  }
  for (const { kind, key, value } of mutations) {
    if (kind === "delete") continue;
    if (kind !== "enqueue") checkLimit(value.length, MAX_VALUE_BYTES, "Value too large", " bytes");
    // The loop above has already counted this key. Count it again, as Deno does.
    totalBytes += key.length + value.length;
    totalKeyBytes += key.length;
  }
  checkLimit(totalBytes, MAX_TOTAL_BYTES, "Total mutation size too large", " bytes");
  checkLimit(totalKeyBytes, MAX_TOTAL_KEY_BYTES, "Total key size too large", " bytes");
}

function checkLimit(count: number, max: number, what: string, unit = ""): void {
  if (count > max) throw new TypeError(`${what} (max ${max}${unit})`);
}
