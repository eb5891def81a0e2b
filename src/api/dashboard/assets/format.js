/**
 * Display formatting.
 *
 * @module
 */
export { formatDuration as duration, formatSize as size } from "../../../text/units.js";

const NUMBER = new Intl.NumberFormat("en");
export const DAY_MS = 86_400_000;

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
 * Formats a configured duration without rounding it, such as "90 s", "2 h" or "2.5 days".
 * @param {number} ms a whole number
 */
export function exactDuration(ms) {
  if (ms >= DAY_MS && ms % (DAY_MS / 100) === 0) return pluralize(ms / DAY_MS, "day", "days");
  if (ms < 1_000) return `${ms} ms`;
  if (ms % 3_600_000 === 0) return `${count(ms / 3_600_000)} h`;
  return ms % 60_000 === 0 ? `${count(ms / 60_000)} min` : `${count(ms / 1_000)} s`;
}

/**
 * Adds its database, if it has one, to the name of a key, lock or queue. The name alone is ambiguous: every
 * Deno KV queue is named "default".
 * @param {string} name @param {string | null} db
 */
export function withDatabase(name, db) {
  return db ? `${name} in database ${db}` : name;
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
