/**
 * Suggestions for mistyped names. This is plain JavaScript, because the dashboard loads it in a browser.
 * `mod.ts` leaves it out, so that a command that needs no suggestion does not load its library.
 *
 * @module
 */
import { closest, distance } from "fastest-levenshtein";

/**
 * Returns the known name that `name` is most likely a typo for, or undefined if none is close. Case counts
 * only between names that are otherwise equally close.
 * @param {string} name
 * @param {readonly string[]} known
 * @param {readonly string[]} risky those that must not be suggested. If one is as close as the best match,
 *   there is no suggestion.
 * @returns {string | undefined}
 */
export function findSimilarName(name, known, risky = []) {
  const countEdits = (/** @type {string} */ other) => distance(name.toLowerCase(), other.toLowerCase());
  const edits = Math.min(...known.map(countEdits));
  // Allow fewer edits than the name has characters, so that some of it must match: "me" is not a typo for
  // "set".
  const maxEdits = Math.min(Math.max(2, Math.floor(name.length / 2)), name.length - 1);
  if (edits > maxEdits || risky.some((other) => countEdits(other) === edits)) return undefined;
  return closest(name, known.filter((other) => countEdits(other) === edits));
}
