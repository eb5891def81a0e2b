/**
 * Reads environment variables. The executable can only access those listed in `tools/permissions.ts`.
 *
 * @module
 */
import { UsageError } from "./errors.ts";

/** Returns undefined if the variable is unset or empty, or if permission is denied. */
export function environmentVariable(variable: string): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable });
  try {
    return state === "granted" ? Deno.env.get(variable) || undefined : undefined;
  } catch (error) {
    if (!(error instanceof Deno.errors.InvalidData)) throw error;
    // Replace Deno's error, because its message quotes the value, which may be a token.
    throw new UsageError(`${variable} is not valid UTF-8; correct or unset it`);
  }
}
