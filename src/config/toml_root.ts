/**
 * The root table of a TOML text, or an error that names the line.
 *
 * @module
 */
import { parse, TomlError } from "smol-toml";
import { ConfigError } from "./errors.ts";
import { Table } from "./fields.ts";
import { tomlLines } from "./toml_lines.ts";

/** The TOML parser quotes the text at the error, however long it is. */
const MAX_PROBLEM_CHARACTERS = 200;

/** @param source the name of the text in errors: the path of the file */
export function tomlRoot(text: string, source: string): Table {
  return new Table("", parsed(text, source), source, tomlLines(text));
}

function parsed(text: string, source: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw new ConfigError(source, `not valid TOML: ${problemOf(error)}`, {
      line: `${error.line}:${error.column}`,
    });
  }
}

/**
 * The first line of the parser's message names the mistake. The others show the place in the file, which the error
 * names already.
 */
function problemOf({ message }: TomlError): string {
  return message.replace(/\n[^]*/, "").replace("Invalid TOML document: ", "").slice(
    0,
    MAX_PROBLEM_CHARACTERS,
  );
}
