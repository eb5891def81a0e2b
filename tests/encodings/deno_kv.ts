/**
 * Tests that compare with the Deno KV that Deno itself has.
 */

/** Skipped, and says so, where Deno was started without it, or where there is another `problem`. */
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
