/**
 * JSON output conventions: snake_case field names and enum values, null for missing or unknown values, and
 * the same field names across commands.
 *
 * @module
 */
import { jsonText } from "./render.ts";

export { snakeCase } from "../../../packraft/mod.ts";
export { bytesToJson, toJsonValue } from "../../observability/diagnostics/explain/json.ts";

export function jsonLine(value: unknown): string {
  return jsonText(value) + "\n";
}

/** Formats an array incrementally, one item per line. */
export class JsonArray {
  #isEmpty = true;

  item(value: unknown): string {
    const before = this.#isEmpty ? "[\n" : ",\n";
    this.#isEmpty = false;
    return before + jsonText(value);
  }

  end(): string {
    return this.#isEmpty ? "[]\n" : "\n]\n";
  }
}
