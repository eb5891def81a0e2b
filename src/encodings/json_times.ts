/**
 * Formats the times that the store writes into JSON text.
 *
 * @module
 */

let last = { timeMs: NaN, json: "" };

/**
 * Formats milliseconds since the Unix epoch as a JSON string in ISO 8601. It reuses the last result, because
 * formatting is slow and jobs tend to end in batches.
 */
export function formatJsonTime(timeMs: number): string {
  if (last.timeMs !== timeMs) last = { timeMs, json: JSON.stringify(new Date(timeMs)) };
  return last.json;
}
