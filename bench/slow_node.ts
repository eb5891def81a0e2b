/**
 * drafty with a slow disk or processor, as its URL says: `slow_node.ts?syncMs=15&applyMs=2`. It sleeps for the
 * extra time, so that it takes no core from the other nodes.
 *
 * @module
 */
import { KeyValueMachine } from "../src/kv/key_value_machine.ts";
import { runWatched } from "./watched_node.ts";

const { searchParams } = new URL(import.meta.url);
const cell = new Int32Array(new SharedArrayBuffer(4));

const { syncDataSync } = Deno.FsFile.prototype;
Deno.FsFile.prototype.syncDataSync = function () {
  syncDataSync.call(this);
  Atomics.wait(cell, 0, 0, Number(searchParams.get("syncMs")));
};

// Retries never get here: their sessions answer them.
const { apply } = KeyValueMachine.prototype;
KeyValueMachine.prototype.apply = function (...args) {
  Atomics.wait(cell, 0, 0, Number(searchParams.get("applyMs")));
  return apply.apply(this, args);
};

await runWatched();
