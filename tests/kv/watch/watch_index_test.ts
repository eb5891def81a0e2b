import { assertEquals } from "@std/assert";
import { KeyFilter, WatchIndex } from "../../../src/kv/watch/watch_index.ts";
import { bytes } from "../../support/kv/commands.ts";
import { encodeKeyValue } from "../engine/entry_writes.ts";

const HASH = 7;
const RANGE = { from: bytes("a"), before: bytes("z") };

Deno.test("key and range watchers are notified once for 1,000 changes, and removing them empties the index", () => {
  const index = new WatchIndex(new KeyFilter());
  let notifications = 0;
  const watchers = Array.from({ length: 100 }, () => ({ onChange: () => notifications++ }));
  for (const watcher of watchers) {
    index.addKey(watcher, HASH);
    index.addRange(watcher, RANGE);
  }
  for (let position = 0; position < 1_000; position++) {
    index.notify(HASH, encodeKeyValue("k", bytes("v")), position);
  }
  assertEquals(notifications, 2 * watchers.length);
  for (const watcher of watchers) {
    index.removeKey(watcher, HASH);
    index.removeRange(watcher, RANGE);
  }
  assertEquals(index.isEmpty, true);
});
