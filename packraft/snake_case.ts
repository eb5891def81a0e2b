/**
 * How field names and enum values are spelled in JSON, logs and metrics.
 *
 * @module
 */

/** "clockJump" and "ClockJump" → "clock_jump". */
export function snakeCase(name: string): string {
  return name.replaceAll(/(?<=[a-z0-9])[A-Z]/g, (letter) => `_${letter}`).toLowerCase();
}
