/**
 * The error for everything that can be wrong with a configuration.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";

/** The codes of a {@linkcode ConfigError}. */
export type ConfigErrorCode =
  /** The named file does not exist. */
  | "noConfiguration"
  /** A file with secrets does not exist, or cannot be read. */
  | "noSecretFile"
  /** The file cannot be read, or has a wrong value. */
  | "badConfiguration"
  /** The configuration has no node with the given id. */
  | "unknownNode";

/** A configuration cannot be used. The message is one line: the place, the value, and what would be right. */
export class ConfigError extends DraftyError {
  /** Tells it from other errors where the class is not at hand. */
  override readonly name = "ConfigError";
  /** The kind of error, in one word for programs. */
  override readonly code: ConfigErrorCode;
  /** Who can do something about it. */
  override readonly fault = "operator";
  /** The path of the file, or the name of the text. */
  readonly source: string;
  /** The wrong setting, such as "cluster.expected_uid"; "" if the error concerns no single setting. */
  readonly field: string;

  /** `problem` names the mistake, the value, and what would be right. */
  constructor(source: string, problem: string, about: ConfigPlace = {}) {
    super(`${source}:${about.line === undefined ? "" : `${about.line}:`} ${problem}`);
    this.source = source;
    this.field = about.field ?? "";
    this.code = about.code ?? "badConfiguration";
  }
}

/** The place in the source that an error concerns. */
export interface ConfigPlace {
  /** The line; a column may follow it after a colon. */
  readonly line?: number | string | undefined;
  /** The name of the setting. */
  readonly field?: string;
  /** The code of the error. By default `badConfiguration`. */
  readonly code?: ConfigErrorCode;
}
