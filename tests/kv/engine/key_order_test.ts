import { assertEquals } from "@std/assert";
import { EntryStore, splitEntry } from "../../../src/kv/engine/entry_store.ts";
import { NO_BYTES, putEntry } from "../../../src/kv/history/undo_log.ts";
import { NOW } from "./entry_writes.ts";
import { slowTest } from "../../support/slow.ts";

slowTest("the keys added since a version are found while leaves split and merge", () => {
  const count = 2_000;
  const store = new EntryStore();
  const toKey = (number: number) => Uint8Array.of(number % count >> 8, number % count);
  const check = (isReverse: boolean) => {
    const range = { from: toKey(9), before: toKey(count - 9), isReverse };
    const entries = store.firstIn(range, Infinity, Infinity)!;
    for (const { version } of entries.toSorted((a, b) => b.version - a.version).slice(0, 6)) {
      const expected = entries.filter((entry) => entry.version >= version).slice(0, 5);
      assertEquals(
        store.keysAddedSince(version, range, 5),
        expected.map(({ bytes }) => splitEntry(bytes).key),
      );
    }
  };
  for (let step = 1; step <= 2 * count; step++) {
    const { heldBytes } = store;
    if (step <= count) putEntry(store, toKey(step * 761), NO_BYTES, step);
    else store.delete(toKey(step * 377), NOW);
    if (store.heldBytes !== heldBytes) [false, true].forEach(check);
  }
});
