/**
 * Validates individual settings. Each error is one line with the file, line number, key, value and fix.
 *
 * @module
 */
import { closest, distance } from "fastest-levenshtein";
import { ConfigError } from "./errors.ts";
import { isSecret } from "./secrets.ts";

/** Where each setting comes from. A path is dotted, such as `nodes[2].peer_port`. */
interface TomlLines {
  /** The 1-based line of `path`, if it is known. */
  lineOf(path: string): number | undefined;
  /** The variable or flag that set `path`, if it does not come from the file. */
  overriddenBy?(path: string): string | undefined;
}

/** A TOML table with validating accessors. */
export class Table {
  readonly path: string;
  readonly #values: Readonly<Record<string, unknown>>;
  readonly #source: string;
  readonly #lines: TomlLines;

  constructor(path: string, values: Readonly<Record<string, unknown>>, source: string, lines: TomlLines) {
    this.path = path;
    this.#values = values;
    this.#source = source;
    this.#lines = lines;
  }

  /** Throws for keys that are not in `known`. */
  allowOnly(known: readonly string[]): void {
    for (const key of Object.keys(this.#values)) {
      if (known.includes(key)) continue;
      const kind = isTable(this.#values[key]) || isTableArray(this.#values[key]) ? "table" : "key";
      // Prefer substring matches: by edit distance, "port" is closer to "host" than to "peer_port".
      const longer = known.filter((name) => key.length > 2 && name.includes(key));
      const near = longer.length > 0 ? formatChoices(longer) : closest(key, known);
      const isNear = longer.length > 0 || distance(key, near) <= Math.max(2, key.length / 2);
      // Suppress suggestions that are spelled alike but mean something else: "insecure" for "secure", or
      // "http_connections" for "peer_connections".
      const isMisleading = near === `in${key}` || (key.endsWith("_connections") && distance(key, near) > 2);
      const hint = isNear && !isMisleading ? `did you mean ${near}?` : `expected one of: ${known.join(", ")}`;
      throw this.#error(this.#pathOf(key), `unknown ${kind} ${this.#pathOf(key)}; ${hint}`);
    }
  }

  has(key: string): boolean {
    return this.#values[key] !== undefined;
  }

  /** The unvalidated value. */
  raw(key: string): unknown {
    return this.#values[key];
  }

  /** A nested table; empty if it is absent. */
  table(key: string): Table {
    const value = this.#values[key] ?? {};
    if (!isTable(value)) throw this.invalid(key, `is not a table; use a [${key}] header`);
    return new Table(this.#pathOf(key), value, this.#source, this.#lines);
  }

  /** An array of tables. Their paths are numbered from 1. */
  tables(key: string): Table[] {
    const value = this.#values[key] ?? [];
    if (!isTableArray(value)) {
      throw this.invalid(key, `is not an array of tables; start each with a [[${key}]] header`);
    }
    return value.map((item, index) =>
      new Table(`${this.#pathOf(key)}[${index + 1}]`, item, this.#source, this.#lines)
    );
  }

  /** Returns the integer at `key`, and throws if it is missing or out of range. Both bounds are inclusive. */
  integer(key: string, limits: { min: number; max: number; typeName: string }): number {
    return this.#integer(key, this.#values[key], limits);
  }

  integerPair(key: string, limits: { min: number; max: number; typeName: string }): [number, number] {
    const value = this.#values[key];
    if (!Array.isArray(value) || value.length !== 2) {
      throw this.invalid(key, "must be two integers in milliseconds, such as [180, 360]");
    }
    return [this.#integer(key, value[0], limits), this.#integer(key, value[1], limits)];
  }

  /** Text of 1 to `maxBytes` bytes without control characters. */
  text(key: string, maxBytes: number): string {
    const value = this.#values[key];
    const expected = `expected a quoted string of 1 to ${maxBytes} bytes`;
    if (value === undefined) throw this.missing(key, expected);
    if (isSecret(value)) {
      throw this.invalid(key, "looks like a secret; store it in a file and specify the file's path");
    }
    if (typeof value !== "string") throw this.invalid(key, `has the wrong type; ${expected}`);
    if (value === "") throw this.invalid(key, `is empty; ${expected}`);
    const bytes = new TextEncoder().encode(value).length;
    if (bytes > maxBytes) throw this.invalid(key, `is ${bytes} bytes long; ${expected}`);
    if (/\p{Cc}/u.test(value)) throw this.invalid(key, "must not contain control characters");
    return value;
  }

  clusterUid(key: string): string {
    const value = this.#values[key];
    if (typeof value === "string" && /^[0-9a-f]{32}$/.test(value)) return value;
    throw this.invalid(key, "is not a cluster UID; expected 32 lowercase hex digits");
  }

  flag(key: string): boolean {
    const value = this.#values[key];
    if (typeof value === "boolean") return value;
    throw this.invalid(key, "is not a boolean; expected true or false, without quotes");
  }

  oneOf<const Word extends string>(key: string, words: readonly Word[]): Word {
    const value = this.#values[key];
    const word = words.find((each) => each === value);
    if (word !== undefined) return word;
    const expected = `expected ${words.map((each) => `"${each}"`).join(" or ")}`;
    throw value === undefined ? this.missing(key, expected) : this.invalid(key, `is invalid; ${expected}`);
  }

  missing(key: string, expected: string): ConfigError {
    return this.#error(this.path, `${this.#pathOf(key)} is missing; ${expected}`);
  }

  /** Creates an error of the form "KEY = VALUE problem". */
  invalid(key: string, problem: string, value: unknown = this.#values[key]): ConfigError {
    return this.#error(this.#pathOf(key), `${this.#pathOf(key)} = ${formatValue(value)} ${problem}`);
  }

  #integer(key: string, value: unknown, limits: { min: number; max: number; typeName: string }): number {
    const expected = `expected ${limits.min} to ${limits.max}`;
    if (value === undefined) throw this.missing(key, expected);
    if (typeof value !== "number" || !Number.isSafeInteger(value)) {
      throw this.invalid(key, `is not ${limits.typeName}; ${expected}`, value);
    }
    if (value < limits.min) throw this.invalid(key, `is too small; ${expected}`, value);
    if (value > limits.max) throw this.invalid(key, `is too large; ${expected}`, value);
    return value;
  }

  #pathOf(key: string): string {
    return this.path === "" ? key : `${this.path}.${key}`;
  }

  #error(path: string, problem: string): ConfigError {
    const override = this.#lines.overriddenBy?.(path);
    if (override !== undefined) return new ConfigError(override, problem, { field: path });
    return new ConfigError(this.#source, problem, { line: this.#lines.lineOf(path), field: path });
  }
}

const MAX_SHOWN_CHARACTERS = 60;

/** Joins words as alternatives: "a, b or c". */
function formatChoices(words: readonly string[]): string {
  return words.length < 2 ? words.join() : `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
}

export function isTable(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);
}

function isTableArray(value: unknown): value is Record<string, unknown>[] {
  return Array.isArray(value) && value.every(isTable);
}

/** Formats a value on one line in TOML-like syntax, redacting secrets. */
function formatValue(value: unknown): string {
  if (isSecret(value)) return "…";
  const text = typeof value === "number"
    ? String(value).replace("NaN", "nan").replace("Infinity", "inf")
    : json(value);
  return text.length <= MAX_SHOWN_CHARACTERS ? text : `${text.slice(0, MAX_SHOWN_CHARACTERS)}…`;
}

function json(value: unknown): string {
  if (value instanceof Date) return value.toISOString();
  // Show one level only: deeply nested tables could overflow the stack.
  if (isTable(value)) return `{${Object.entries(value).map(formatField).join()}}`;
  return Array.isArray(value) ? `[${value.map(formatValue).join(", ")}]` : JSON.stringify(value);
}

function formatField([name, value]: [string, unknown]): string {
  return `${JSON.stringify(name)}:${isTable(value) ? "{…}" : formatValue(value)}`;
}
