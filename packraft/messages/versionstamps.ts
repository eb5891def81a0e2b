/**
 * The version of a pair as text, and back.
 *
 * @module
 */

const VERSION_DIGITS = 16;

/** As people and Deno KV see a version: 20 lower-case hex digits, in the same order. */
export function versionstampOf(version: number): string {
  return `${version.toString(16).padStart(VERSION_DIGITS, "0")}0000`;
}

/** The version that a versionstamp means. One that is none of this store is later than all: nothing has it. */
export function versionOf(versionstamp: string): number {
  const version = /^[0-9a-f]{16}0000$/.test(versionstamp)
    ? Number.parseInt(versionstamp.slice(0, VERSION_DIGITS), 16)
    : Infinity;
  return Number.isSafeInteger(version) ? version : Number.MAX_SAFE_INTEGER;
}
