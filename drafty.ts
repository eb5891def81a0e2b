/**
 * Entry point of the drafty CLI (see `drafty help`). The library entry point is `mod.ts`.
 *
 * @module
 */
import { closeInspectorOnSignal } from "./src/cli/inspector.ts";
import { processIo } from "./src/cli/terminal/io.ts";
import { main } from "./src/cli/main.ts";

if (import.meta.main) {
  closeInspectorOnSignal();
  Deno.exit(await main(Deno.args, processIo()));
}
