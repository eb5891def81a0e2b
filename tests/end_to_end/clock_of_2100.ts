/**
 * drafty on a machine whose clock says 2100, and goes on from there.
 *
 * @module
 */
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

if (import.meta.main) {
  Date.now = () => Date.UTC(2100, 0) + Math.floor(performance.now());
  Deno.exit(await main(Deno.args, processIo()));
}
