/**
 * Display formatting. `duration` and `size` follow `src/text/phrases.ts`, which a browser cannot load.
 *
 * @module
 */

const NUMBER = new Intl.NumberFormat("en");

/**
 * Formats a number with thousands separators, such as "12,346".
 * @param {number} value
 */
export function count(value) {
  return NUMBER.format(value);
}

/**
 * Formats a count with its noun, such as "1 entry" or "3 entries".
 * @param {number} value @param {string} singular @param {string} plural
 */
export function pluralize(value, singular, plural) {
  return `${count(value)} ${value === 1 ? singular : plural}`;
}

/**
 * Formats a duration, such as "310 ms", "4.2 s", "12 min", "5 h" or "3 days".
 * @param {number} ms
 */
export function duration(ms) {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 9_950) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms < 90_000) return `${Math.round(ms / 1_000)} s`;
  if (ms < 90 * 60_000) return `${Math.round(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${Math.round(hours)} h` : `${Math.round(hours / 24)} days`;
}

/**
 * Formats a size in decimal units, such as "512 B" or "1.2 MB".
 * @param {number} bytes
 */
export function size(bytes) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let value = bytes;
  let unit = 0;
  while (value >= 1_000 && unit < units.length - 1) {
    value /= 1_000;
    unit++;
  }
  return `${unit === 0 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/**
 * Formats a Unix time in milliseconds as local time, such as "14:03:21", with the date unless it is today.
 * @param {number} wallMs
 */
export function timeOfDay(wallMs) {
  const date = new Date(wallMs);
  const isToday = date.toDateString() === new Date().toDateString();
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : "numeric";
  return date.toLocaleTimeString("en-GB", isToday ? undefined : { day: "numeric", month: "short", year });
}

/**
 * @param {import("../api_types.ts").NodeOverview} node
 * @param {number | null} leader the leader of the highest term. An earlier one may not know of it yet.
 */
export function displayRole({ node, report, member, rejection }, leader) {
  if (rejection) return "running";
  if (report === null) return "unreachable";
  if (report.role === "pre_candidate" || report.role === "candidate") return "candidate";
  if (report.role === "rejoining") return report.awaiting ? `awaiting ${report.awaiting}` : "rejoining";
  if (report.role === "leader" && node !== leader) return "deposed";
  return member === "learner" ? "learner" : report.role;
}
