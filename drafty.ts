/**
 * Entry point of the drafty CLI (see `drafty help`). The library entry point is `mod.ts`.
 *
 * @module
 */
import { closeInspectorOnSignal, keepHangupIgnored, main, processIo } from "./src/cli/mod.ts";

keepHangupIgnored();
closeInspectorOnSignal();
Deno.exit(await main(Deno.args, processIo()));
