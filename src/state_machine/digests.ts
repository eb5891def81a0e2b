/**
 * 32-bit hashes of states and applied logs, which nodes compare to detect divergence. They are not
 * cryptographic: they catch accidents, not attacks.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";

/**
 * A 32-bit hash that is never 0. Snapshots store digests that build on this function, so it must not change.
 */
export function hashBytes(bytes: Uint8Array): number {
  return finalizeHash(crc32(bytes)) || 1;
}

/** MurmurHash3's finalizer. CRCs are linear, so without it two CRCs over the same bytes could cancel out. */
export function finalizeHash(number: number): number {
  let hash = Math.imul(number ^ (number >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Mixes an integer of up to 2^53-1 into a digest, using MurmurHash3 rounds. */
export function mixNumber(digest: number, number: number): number {
  const low = mixStep(digest, number | 0);
  return number <= 0xffffffff ? low : mixStep(low, Math.floor(number / 2 ** 32));
}

/** Mixes a short string into a digest. */
export function mixText(digest: number, text: string): number {
  let hash = digest;
  for (let i = 0; i < text.length; i++) hash = mixStep(hash, text.charCodeAt(i));
  return hash;
}

function mixStep(hash: number, word: number): number {
  const first = Math.imul(word, 0xcc9e2d51);
  const next = hash ^ Math.imul((first << 15) | (first >>> 17), 0x1b873593);
  return (Math.imul((next << 13) | (next >>> 19), 5) + 0xe6546b64) | 0;
}

/** Extends a log digest with an entry's raw bytes. */
export function mixEntryData(logDigest: number, index: number, data: Uint8Array): number {
  return finalizeHash(mixNumber(mixNumber(logDigest, index), crc32(data)));
}
