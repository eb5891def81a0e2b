/**
 * Entry point of the drafty CLI (see `drafty help`). The library entry point is `mod.ts`.
 *
 * @module
 */
import { closeInspectorOnSignal, main, processIo } from "./src/cli/mod.ts";

closeInspectorOnSignal();
Deno.exit(await main(Deno.args, processIo()));
