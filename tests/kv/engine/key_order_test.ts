import { assertEquals, assertLess } from "@std/assert";
import { compareBytes } from "../../../packraft/mod.ts";
import { Random } from "../../../sim/platform/mod.ts";
import { EntryRecords } from "../../../src/kv/engine/entry_records.ts";
import { EntryStore, splitEntry } from "../../../src/kv/engine/entry_store.ts";
import { NO_BYTES, putEntry } from "../../../src/kv/history/undo_log.ts";
import { NOW, put } from "./entry_writes.ts";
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

slowTest("searches find a key's position, whatever prefixes the keys of its leaf share", () => {
  const seed = 1;
  const random = new Random(seed, "keys");
  const pick = random.pick.bind(random);
  // A key's end is padded with zeros in its abbreviation, and 0x80 is the abbreviation's sign bit.
  const createKey = () => {
    const suffix = Array.from({ length: pick([0, 1, 3, 4, 5, 6, 9]) }, () => pick([0, 1, 0x7f, 0x80, 0xff]));
    return Uint8Array.from([...Array(pick([1, 2, 7, 130])).fill(pick([1, 0x80])), ...suffix]);
  };
  const store = new EntryStore();
  const sorted: Uint8Array[] = [];
  for (let step = 0; step < 12_000; step++) {
    const isDelete = step >= 8_000 || step % 5 === 4;
    const key = isDelete && sorted.length > 0 ? pick(sorted) : createKey();
    const position = sorted.findLastIndex((other) => compareBytes(other, key) < 0) + 1;
    assertEquals(store.countIn({ from: NO_BYTES, before: key }), position, `seed ${seed}, step ${step}`);
    const { size } = store;
    if (isDelete) store.delete(key, NOW);
    else putEntry(store, key, NO_BYTES, 1);
    if (store.size > size) sorted.splice(position, 0, key);
    if (store.size < size) sorted.splice(position, 1);
  }
});

Deno.test("an insert compares few whole keys, even if all keys have a long common prefix", () => {
  const count = 3_000;
  const { compareKey } = EntryRecords.prototype;
  let comparisonCount = 0;
  EntryRecords.prototype.compareKey = function (...args) {
    comparisonCount++;
    return compareKey.apply(this, args);
  };
  try {
    const store = new EntryStore();
    for (let i = 0; i < count; i++) put(store, `/registry/pods/default/${i * 761 % count}`, "");
  } finally {
    EntryRecords.prototype.compareKey = compareKey;
  }
  assertLess(comparisonCount, count);
});
