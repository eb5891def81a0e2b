/**
 * drafty as a program: the command line (`drafty help`). The library is `mod.ts`.
 *
 * @module
 */
import { closeInspectorOnSignal } from "./src/cli/inspector.ts";
import { processIo } from "./src/cli/terminal/io.ts";
import { main } from "./src/cli/main.ts";

if (import.meta.main) {
  // Where the program is one file, the thread of a node's HTTP port begins here too.
  if ("WorkerGlobalScope" in globalThis) await import("./src/cli/commands/serve/http_thread.ts");
  else {
    closeInspectorOnSignal();
    Deno.exit(await main(Deno.args, processIo()));
  }
}
