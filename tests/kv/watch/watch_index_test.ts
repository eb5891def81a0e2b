import { assertEquals } from "@std/assert";
import { KeyMarks, WatchIndex } from "../../../src/kv/watch/watch_index.ts";
import { bytes } from "../commands.ts";
import { pairOf } from "../pair_writes.ts";

const HASH = 7;
const RANGE = { from: bytes("a"), before: bytes("z") };

Deno.test("the watchers of one key and of one range are told of 1,000 changes once, and leave nothing behind", () => {
  const index = new WatchIndex(new KeyMarks());
  let toldCount = 0;
  const watchers = Array.from({ length: 100 }, () => ({ touched: () => toldCount++ }));
  for (const watcher of watchers) {
    index.addKey(watcher, HASH);
    index.addRange(watcher, RANGE);
  }
  for (let place = 0; place < 1_000; place++) index.touch(HASH, pairOf("k", bytes("v")), place);
  assertEquals(toldCount, 2 * watchers.length);
  for (const watcher of watchers) {
    index.removeKey(watcher, HASH);
    index.removeRange(watcher, RANGE);
  }
  assertEquals(index.isEmpty, true);
});
