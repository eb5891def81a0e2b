/**
 * Numbers that tell states and histories apart: equal on nodes that have done the same, and different, but for a chance
 * of one in four billion, on nodes that have not. They guard against mishaps, not against malice.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";

/** The digest of a command, or of any other bytes. Never 0, which stands for a digest that has not been computed. */
export function digestOf(bytes: Uint8Array): number {
  return scrambled(crc32(bytes)) || 1;
}

/** A CRC is linear: two that cover the same bytes cancel each other out. This, the finalizer of MurmurHash3, is not. */
export function scrambled(number: number): number {
  let hash = Math.imul(number ^ (number >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** A digest of `digest` and then `number`, a whole one up to 2^53-1: steps of MurmurHash3. */
export function mixed(digest: number, number: number): number {
  const low = mixStep(digest, number | 0);
  return number <= 0xffffffff ? low : mixStep(low, Math.floor(number / 2 ** 32));
}

/** A digest of `digest` followed by a short string. */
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

/** The digest of a history that goes on with an entry of which nothing but its bytes is known. */
export function digestOfData(history: number, index: number, data: Uint8Array): number {
  return scrambled(mixed(mixed(history, index), crc32(data)));
}
