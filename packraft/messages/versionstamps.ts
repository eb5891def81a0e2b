/**
 * Converts between key versions and versionstamps.
 *
 * @module
 */

const VERSION_DIGITS = 16;

/**
 * Formats a version as a Deno KV versionstamp: 20 lowercase hex digits that sort in version order.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { formatVersionstamp, parseVersionstamp } from "../mod.ts";
 *
 * assertEquals(formatVersionstamp(255), "00000000000000ff0000");
 * assertEquals(parseVersionstamp("00000000000000ff0000"), 255);
 * ```
 */
export function formatVersionstamp(version: number): string {
  return `${version.toString(16).padStart(VERSION_DIGITS, "0")}0000`;
}

/**
 * Parses a versionstamp into a version. A versionstamp that drafty cannot have issued yields
 * `MAX_SAFE_INTEGER`, which matches no key.
 */
export function parseVersionstamp(versionstamp: string): number {
  const version = /^[0-9a-f]{16}0000$/.test(versionstamp)
    ? Number.parseInt(versionstamp.slice(0, VERSION_DIGITS), 16)
    : Infinity;
  return Number.isSafeInteger(version) ? version : Number.MAX_SAFE_INTEGER;
}
