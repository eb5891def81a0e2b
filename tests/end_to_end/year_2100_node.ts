/**
 * Runs drafty with a wall clock that starts in the year 2100.
 *
 * @module
 */
import { processIo } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";

if (import.meta.main) {
  Date.now = () => Date.UTC(2100, 0) + Math.floor(performance.now());
  Deno.exit(await main(Deno.args, processIo()));
}
