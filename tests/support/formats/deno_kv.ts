/** Helper for tests that compare against Deno's built-in KV. */

/** The test is skipped, with the reason in its name, if Deno KV is unavailable or `problem` is set. */
export function denoKvTest(
  name: string,
  run: (openKv: typeof Deno.openKv) => Promise<void>,
  problem?: string,
): void {
  const { openKv } = Deno as { openKv?: typeof Deno.openKv };
  const reason = openKv === undefined ? "needs --unstable-kv" : problem;
  Deno.test({
    name: reason === undefined ? name : `${name} (skipped: ${reason})`,
    ignore: reason !== undefined,
    fn: () => run(openKv ?? Deno.openKv),
  });
}
