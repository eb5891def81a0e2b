/**
 * Variables of the environment. Each must be listed in `tools/permissions.ts`, or the executable cannot see it.
 *
 * @module
 */

/** Undefined if the variable is empty, or if this program may not read it. */
export function environmentVariable(variable: string): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable });
  return state === "granted" ? Deno.env.get(variable) || undefined : undefined;
}
