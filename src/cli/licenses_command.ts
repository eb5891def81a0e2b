/**
 * `drafty licenses` prints the notices that must accompany the executable.
 *
 * @module
 */
import { LICENSES } from "../api/web/mod.ts";
import type { Arguments } from "./arguments.ts";
import { EXIT_CODES, UsageError } from "./errors.ts";
import type { CliIo } from "./terminal/io.ts";

export function runLicenses({ positionals: [extra] }: Arguments, io: CliIo): Promise<number> {
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; licenses takes none`);
  io.out(LICENSES);
  return Promise.resolve(EXIT_CODES.success);
}
