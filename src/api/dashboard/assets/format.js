/**
 * Display formatting.
 *
 * @module
 */
export { formatDuration as duration, formatSize as size } from "../../../text/units.js";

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
