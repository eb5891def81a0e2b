/**
 * Passes a child process a descriptor besides its standard streams. `node:child_process` can do that too, but
 * needs permission to read every environment variable.
 *
 * @module
 */
import { warnMissingInternal } from "../../sockets/mod.ts";

/**
 * Returns the options of `Deno.Command` that give the child this process's descriptor `source` as its number
 * `target`, from 3 on. The child still inherits the others. Only `spawn()` honours these options.
 */
export function passDescriptor(source: number, target: number): Deno.CommandOptions {
  const key: symbol | undefined = Reflect.get(Deno, Reflect.get(Deno, "internal"))?.kExtraStdio;
  // The list starts at descriptor 3, and "null" leaves one as it is.
  if (key !== undefined) return { [key]: [...Array(target - 3).fill("null"), source] };
  warnMissingInternal("kExtraStdio", "a process in another session does not hold a lock");
  return {};
}
