/**
 * Variables of the environment. Each must be listed in `tools/permissions.ts`, or the executable cannot see it.
 *
 * @module
 */
import { UsageError } from "./errors.ts";

/** Undefined if the variable is empty, or if this program may not read it. */
export function environmentVariable(variable: string): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable });
  try {
    return state === "granted" ? Deno.env.get(variable) || undefined : undefined;
  } catch (error) {
    if (!(error instanceof Deno.errors.InvalidData)) throw error;
    // Deno's message quotes the value, which may be a token.
    throw new UsageError(`${variable} is not valid UTF-8; correct or unset it`);
  }
}
