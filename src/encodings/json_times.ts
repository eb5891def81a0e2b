/**
 * Formats the times that the store writes into JSON text.
 *
 * @module
 */

let last = { timeMs: NaN, json: "" };

/**
 * Formats milliseconds since the Unix epoch as a JSON string in ISO 8601. Jobs tend to end in batches, and
 * without the last result, a job with an outcome takes 5 % more CPU time.
 */
export function formatJsonTime(timeMs: number): string {
  if (last.timeMs !== timeMs) last = { timeMs, json: JSON.stringify(new Date(timeMs)) };
  return last.json;
}
