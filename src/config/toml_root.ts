/**
 * Parses a TOML document, reporting syntax errors with their position.
 *
 * @module
 */
import { parse, TomlError } from "smol-toml";
import { ConfigError } from "./errors.ts";
import { isTable, Table } from "./fields.ts";
import { type Override, parseOverride } from "./overrides.ts";
import { findLine } from "./toml_lines.ts";

/**
 * The length at which the TOML parser's error messages are truncated, since they can quote arbitrarily long
 * input.
 */
const MAX_PROBLEM_CHARACTERS = 200;

/**
 * Parses a TOML document, applies `overrides`, and returns the root table.
 *
 * @param source the file path to show in errors
 */
export function tomlRoot(text: string, source: string, overrides: readonly Override[] = []): Table {
  const values = parseToml(text, source);
  const sources = new Map<string, string>();
  for (const override of overrides) {
    const [table = "", key] = override.name.split(".");
    if (values[table] === undefined) sources.set(table, override.source);
    sources.set(override.name, override.source);
    const parent = key === undefined ? values : values[table] ??= {};
    if (isTable(parent)) parent[key ?? table] = parseOverride(override);
  }
  const overriddenBy = (path: string) => sources.get(path.replace(/\[.*/, ""));
  return new Table("", values, source, { lineOf: (path) => findLine(text, path), overriddenBy });
}

function parseToml(text: string, source: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw new ConfigError(source, `invalid TOML: ${formatSyntaxError(error)}`, {
      line: `${error.line}:${error.column}`,
    });
  }
}

/** Keeps the first line of the parser's message and drops its source excerpt. */
function formatSyntaxError({ message }: TomlError): string {
  return message.replace(/\n[^]*/, "").replace("Invalid TOML document: ", "").slice(
    0,
    MAX_PROBLEM_CHARACTERS,
  );
}
