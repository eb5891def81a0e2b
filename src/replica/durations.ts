/**
 * Formats clock offsets in a readable unit.
 *
 * @module
 */

const UNITS = [["years", 365 * 86_400_000], ["days", 86_400_000], ["minutes", 60_000], ["s", 1_000]] as const;

export function formatClockOffset(spanMs: number): string {
  const [unit, unitMs] = UNITS.find(([, ms]) => spanMs >= 2 * ms) ?? ["ms", 1];
  return `${Math.round(spanMs / unitMs)} ${unit}`;
}
