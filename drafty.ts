/**
 * Entry point of the drafty CLI (see `drafty help`). The library entry point is `mod.ts`.
 *
 * @module
 */
import { closeInspectorOnSignal } from "./src/cli/inspector.ts";
import { processIo } from "./src/cli/terminal/io.ts";
import { main } from "./src/cli/main.ts";

if (import.meta.main) {
  // In a single-file build, this is also the entry point of the HTTP worker thread.
  if ("WorkerGlobalScope" in globalThis) await import("./src/cli/commands/serve/http_thread.ts");
  else {
    closeInspectorOnSignal();
    Deno.exit(await main(Deno.args, processIo()));
  }
}
