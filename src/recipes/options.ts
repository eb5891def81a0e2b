/**
 * Option checks that the recipes share.
 *
 * @module
 */
import { printable } from "../../packraft/printable.ts";

/** Throws on a misspelled option, as the client's methods do. Otherwise its default would silently apply. */
export function checkOptionNames<Options extends object>(
  operation: string,
  options: Options,
  validNames: (keyof Options & string)[],
): void {
  const unknownName = Object.keys(options).find((name) => !validNames.some((valid) => valid === name));
  if (unknownName === undefined) return;
  throw new Error(
    `${operation}(): unknown option "${printable(unknownName)}"; valid options: ${validNames.join(", ")}`,
  );
}
