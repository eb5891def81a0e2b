/**
 * The `drafty` command: it parses arguments, runs a node or a client, and prints the result.
 *
 * @module
 */
export { keepHangupIgnored } from "./hangup.ts";
export { closeInspectorOnSignal } from "./inspector.ts";
export { main } from "./main.ts";
export { processIo } from "./terminal/io.ts";
