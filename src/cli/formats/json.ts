/**
 * Defines the JSON that this program prints: names and words in snake_case, null for missing or unknown values, and one
 * name for one thing.
 *
 * @module
 */
import { jsonText } from "./render.ts";

export { jsonFrom, jsonOf, snakeCase } from "../../diagnostics/explain/json.ts";

/** One JSON value on a line. */
export function jsonLine(value: unknown): string {
  return jsonText(value) + "\n";
}

/** Prints an array with one item on each line, for items that arrive one by one. Returns the text to print. */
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
