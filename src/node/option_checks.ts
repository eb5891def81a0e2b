/**
 * Options of the wrong type, as a program without types may give them. Unchecked, they would fail much later, with an
 * error that names neither the option nor the fix.
 *
 * @module
 */
import { ConfigError } from "../config/errors.ts";

/** @throws ConfigError unless the option `field` of the function `caller` is as `wanted` says */
export function requireOption(caller: string, field: string, isRight: boolean, wanted: string): void {
  if (!isRight) {
    throw new ConfigError(caller, `${field} is missing or of the wrong type; give ${wanted}`, { field });
  }
}

export function requireDataDirectory(caller: string, path: unknown): void {
  requireOption(caller, "dataDirectory", typeof path === "string" && path !== "", "a path, as a string");
}
