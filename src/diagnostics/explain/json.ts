/**
 * How a node or the command line writes what it knows as JSON: names and words in snake_case, null for missing or unknown
 * values, and one name for one thing.
 *
 * @module
 */
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The text of these bytes; undefined if they are no UTF-8. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Bytes as JSON: text if they are text, else their hex digits. */
export function jsonOf(bytes: Uint8Array): string | { readonly hex: string } {
  return textOf(bytes) ?? { hex: bytes.toHex() };
}

/** "lastApplied" → "last_applied". */
export function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Members whose values are words of this program, and not chosen by people. */
const WORDS: ReadonlySet<string> = new Set([
  "kind",
  "use",
  "recall",
  "role",
  "mode",
  "answer",
  "refusal",
]);

/** Ids of nodes and indexes of entries in which 0 means none. */
const NONE_AT_ZERO: ReadonlySet<string> = new Set(["leader", "votedFor", "transferTo", "oldestWriteIndex"]);

/** Converts a value of the core to the JSON of this program. */
export function jsonFrom(value: unknown): unknown {
  if (value instanceof Uint8Array) return jsonOf(value);
  if (Array.isArray(value)) return value.map(jsonFrom);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => {
      // The core has an `id` for each member. Everywhere else it is called the number of a node.
      const spelled = name === "id" ? "node" : snakeCase(name);
      if (member === 0 && NONE_AT_ZERO.has(name)) return [spelled, null];
      const isWord = WORDS.has(name) && typeof member === "string";
      return [spelled, isWord ? snakeCase(member) : jsonFrom(member)];
    }),
  );
}
