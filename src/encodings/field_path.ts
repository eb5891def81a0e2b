/**
 * Names a field of a value in error messages.
 *
 * @module
 */
import { truncate } from "./excerpts.ts";

/** Formats `["value", "items", 0, "unit price"]` as `value.items[0]["unit price"]`. */
export function formatFieldPath(fields: readonly (string | number)[]): string {
  const steps = fields.map((field) => formatStep(truncate(`${field}`)));
  return steps.join("").replace(/^\./, "");
}

function formatStep(field: string): string {
  if (/^\d+$/.test(field)) return `[${field}]`;
  return /^[\w$()]+$/.test(field) ? `.${field}` : `[${JSON.stringify(field)}]`;
}
