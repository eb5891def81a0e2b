/**
 * Keeps long tests out of the quick suite and bare `deno test`.
 *
 * @module
 */

// Only the quick suite opts out, so there is no switch for CI to forget.
const variable = "DRAFTY_QUICK";
const enabled = Deno.permissions.querySync({ name: "env", variable }).state === "granted" &&
  !Deno.env.get(variable);

/** Registers a long test, which only `deno task test:all` and `deno test -A` run. */
export function slowTest(name: string, fn: Deno.TestDefinition["fn"]): void {
  Deno.test({
    name: enabled ? name : `${name} (skipped: slow; use deno test -A or deno task test:all)`,
    ignore: !enabled,
    fn,
  });
}
