/**
 * Configuration errors.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";

/** The codes of a {@linkcode ConfigError}. */
export type ConfigErrorCode =
  /** The named file does not exist. */
  | "noConfiguration"
  /** A secret file is missing or unreadable. */
  | "noSecretFile"
  /** The file is unreadable or has an invalid setting. */
  | "badConfiguration"
  /** The configuration has no node with the given id. */
  | "unknownNode";

/**
 * A missing or invalid configuration. The one-line message gives the location, the value and the fix.
 *
 * @example
 * ```ts
 * import { ConfigError, parseClusterConfig } from "@drafty/drafty";
 *
 * try {
 *   parseClusterConfig("cluster.heartbeat_ms = 0", "example.toml");
 * } catch (error) {
 *   if (!(error instanceof ConfigError)) throw error;
 *   console.log(error.field); // cluster.heartbeat_ms
 * }
 * ```
 */
export class ConfigError extends DraftyError {
  /** Identifies the error where `instanceof` is not an option. */
  override readonly name = "ConfigError";
  /** Machine-readable error code. */
  override readonly code: ConfigErrorCode;
  /** Who can fix the error. */
  override readonly fault = "operator";
  /** The configuration's file path or label. */
  readonly source: string;
  /** The invalid setting, such as "cluster.expected_uid"; "" if no single setting is at fault. */
  readonly field: string;
  /** The message without its location. */
  readonly problem: string;

  /** Creates an error with the message `source:line: problem`. */
  constructor(source: string, problem: string, details: ConfigErrorDetails = {}) {
    super(`${source}:${details.line === undefined ? "" : `${details.line}:`} ${problem}`);
    this.source = source;
    this.problem = problem;
    this.field = details.field ?? "";
    this.code = details.code ?? "badConfiguration";
  }
}

/** The location and code of a {@linkcode ConfigError}. */
export interface ConfigErrorDetails {
  /** A line number, or `"line:column"`. */
  readonly line?: number | string | undefined;
  /** The name of the setting. */
  readonly field?: string;
  /** Defaults to `badConfiguration`. */
  readonly code?: ConfigErrorCode;
}
