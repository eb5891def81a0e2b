/**
 * Keeps long campaigns out of bare `deno test`.
 *
 * @module
 */

// The test tasks and `deno test -A` all grant this permission, so there is no separate switch for CI to forget.
const enabled = Deno.permissions.querySync({ name: "env", variable: "DRAFTY_SEEDS" }).state === "granted";

/** Registers a test that bare `deno test` skips because it takes seconds of CPU time. */
export function slowTest(name: string, fn: Deno.TestDefinition["fn"]): void {
  Deno.test({
    name: enabled ? name : `${name} (skipped: slow; use -A or deno task test:all)`,
    ignore: !enabled,
    fn,
  });
}
