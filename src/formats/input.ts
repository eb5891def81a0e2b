/**
 * Helpers for parsing user input. Every CLI command loads this module, so it imports no codecs.
 *
 * @module
 */
import { DraftyError } from "../../packraft/drafty_error.ts";

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};
export const MAX_TTL_MS = 3_650 * 86_400_000;
const EXCERPT_CHARACTERS = 80;

/** Invalid arguments or input. */
export class UsageError extends DraftyError {
  override readonly name = "UsageError";
  override readonly code = "badUsage";
  override readonly fault = "caller";
}

/** Parses a duration such as `500ms` or `24h`. Returns NaN for invalid input. */
export function durationToMs(text: string): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? [];
  return Number(amount) * (UNITS_MS[unit ?? ""] ?? NaN);
}

/** The start of some input, for error messages. */
export function truncate(text: string): string {
  return text.length > EXCERPT_CHARACTERS ? `${text.slice(0, EXCERPT_CHARACTERS)}…` : text;
}

/** The start of a parsed JSON value, for error messages. */
export function jsonExcerpt(value: unknown): string {
  try {
    return truncate(`${JSON.stringify(value)}`);
  } catch {
    return "a deeply nested value"; // JSON.parse accepts more levels than JSON.stringify
  }
}
