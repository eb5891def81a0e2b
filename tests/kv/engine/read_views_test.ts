/** Captures that keep more than their end hands over: later writes do the rest. */
import { assertEquals, assertGreater, assertLess, assertStrictEquals } from "@std/assert";
import { KeyOrder } from "../../../src/kv/engine/key_order.ts";
import { OldData } from "../../../src/kv/engine/retained_data.ts";
import { PairRecords } from "../../../src/kv/engine/entry_records.ts";
import { PairStore, type SeenPair } from "../../../src/kv/engine/entry_store.ts";
import fc from "../../../tools/fast_check.ts";
import { pairOf, put, putAll, remove } from "../pair_writes.ts";

const KEYS = 600;
const STEP = fc.record({
  kind: fc.constantFrom("put", "put", "delete", "capture", "capture", "walk", "end"),
  first: fc.nat(KEYS),
  count: fc.constantFrom(1, 5, KEYS / 2, KEYS),
});

interface Reader {
  readonly walk: Generator<SeenPair>;
  /** The pairs that it has yet to see. */
  readonly left: string[];
}

function readerOf(store: PairStore): Reader {
  const all = store.firstIn({ from: new Uint8Array(), before: new Uint8Array() }, Infinity, Infinity) ?? [];
  return { walk: store.capture(), left: all.map(({ bytes }) => bytes.toHex()) };
}

function readOn({ walk, left }: Reader, count = left.length): void {
  const expected = left.splice(0, count);
  assertEquals(expected.map(() => walk.next().value.bytes.toHex()).join(), expected.join());
}

Deno.test("each capture shows its moment while others are tidied away, and nothing is left of them", () => {
  const property = fc.property(fc.array(STEP, { maxLength: 40 }), (steps) => {
    const oldData = new OldData<PairStore>();
    const store = new PairStore(0, undefined, oldData);
    const readers: Reader[] = [];
    putAll(store, KEYS, 1);
    for (const [number, { kind, first, count }] of steps.entries()) {
      const keys = Array.from({ length: count }, (_, i) => `${(first + i) % KEYS}`);
      const place = first % readers.length;
      if (kind === "put") keys.forEach((key) => put(store, key, `${number}`));
      if (kind === "delete") keys.forEach((key) => remove(store, key));
      if (kind === "capture") readers.push(readerOf(store));
      if (kind === "walk" && readers[place] !== undefined) readOn(readers[place], count);
      if (kind === "end") readers.splice(place, 1)[0]?.walk.return(undefined);
    }
    for (const reader of readers.reverse()) {
      readOn(reader);
      assertEquals(reader.walk.next().done, true);
    }
    for (let round = 0; round < 2; round++) putAll(store, KEYS, 1);
    assertEquals([oldData.captured.size, oldData.untidy.size], [0, 0]);
  });
  fc.assert(property, { numRuns: 60 });
});

for (const how of ["overwritten", "deleted"]) {
  Deno.test(`the end of a capture hands over few of 10,000 ${how} pairs, and writes hand over the rest`, () => {
    const store = new PairStore();
    putAll(store, 10_000, 1);
    const [older, newer] = [readerOf(store), store.capture()];
    if (how === "overwritten") putAll(store, 10_000, 2);
    else for (let key = 0; key < 10_000; key++) remove(store, `${key}`);
    const { heldBytes } = store.capturedBytes;
    newer.return(undefined);
    assertLess(store.capturedBytes.heldBytes, heldBytes / 10);
    for (let i = 0; i < 1_000; i++) remove(store, "none");
    assertEquals(store.capturedBytes.heldBytes, heldBytes);
    readOn(older);
  });
}

Deno.test("long old values do not pile up behind many short ones that wait to be freed", () => {
  const oldData = new OldData<PairStore>();
  const [short, long] = [new PairStore(0, undefined, oldData), new PairStore(0, undefined, oldData)];
  const overwriteCaptured = (store: PairStore, count: number, valueBytes: number) => {
    const walk = store.capture();
    putAll(store, count, valueBytes);
    walk.return(undefined);
  };
  putAll(long, 10, 100_000);
  putAll(short, 5_000, 1);
  overwriteCaptured(short, 5_000, 1);
  assertGreater(oldData.untidy.size, 0);
  for (let round = 0; round < 20; round++) overwriteCaptured(long, 10, 100_000);
  assertLess(long.heldBytes, 3 * long.contentBytes);
});

Deno.test("captures share the order of the keys until it changes", () => {
  const records = new PairRecords();
  const order = new KeyOrder(records);
  const add = (key: string) => order.append(records.add(pairOf(key, new Uint8Array()), 1, 0));
  add("a");
  const first = order.capture();
  assertStrictEquals(order.capture(), first);
  add("b");
  assertEquals([first[0]?.count, order.capture()[0]?.count], [1, 2]);
});
