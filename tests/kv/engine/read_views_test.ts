/** Incremental cleanup: closing a read view does bounded work, and later writes do the rest. */
import { assertEquals, assertGreater, assertLess, assertStrictEquals } from "@std/assert";
import { KeyOrder } from "../../../src/kv/engine/key_order.ts";
import { RetainedData } from "../../../src/kv/engine/retained_data.ts";
import { EntryRecords } from "../../../src/kv/engine/entry_records.ts";
import { EntryStore, type EntryView } from "../../../src/kv/engine/entry_store.ts";
import fc from "../../support/fast_check.ts";
import { encodeKeyValue, put, putAll, remove } from "./entry_writes.ts";
import { slowTest } from "../../support/slow.ts";

const KEYS = 600;
const STEP = fc.record({
  kind: fc.constantFrom("put", "put", "delete", "openView", "openView", "read", "closeView"),
  first: fc.nat(KEYS),
  count: fc.constantFrom(1, 5, KEYS / 2, KEYS),
});

interface Reader {
  readonly scan: Generator<EntryView>;
  /** The entries it has yet to read. */
  readonly left: string[];
}

function openReader(store: EntryStore): Reader {
  const all = store.firstIn({ from: new Uint8Array(), before: new Uint8Array() }, Infinity, Infinity) ?? [];
  return { scan: store.scan(), left: all.map(({ bytes }) => bytes.toHex()) };
}

function assertNextEntries({ scan, left }: Reader, count = left.length): void {
  const expected = left.splice(0, count);
  assertEquals(expected.map(() => scan.next().value.bytes.toHex()).join(), expected.join());
}

slowTest("read views stay consistent while closed ones are cleaned up, and nothing leaks", async () => {
  const property = fc.property(fc.array(STEP, { maxLength: 40 }), (steps) => {
    const retainedData = new RetainedData<EntryStore>();
    const store = new EntryStore(0, undefined, retainedData);
    const readers: Reader[] = [];
    putAll(store, KEYS, 1);
    for (const [number, { kind, first, count }] of steps.entries()) {
      const keys = Array.from({ length: count }, (_, i) => `${(first + i) % KEYS}`);
      const position = first % readers.length;
      if (kind === "put") keys.forEach((key) => put(store, key, `${number}`));
      if (kind === "delete") keys.forEach((key) => remove(store, key));
      if (kind === "openView") readers.push(openReader(store));
      if (kind === "read" && readers[position] !== undefined) assertNextEntries(readers[position], count);
      if (kind === "closeView") readers.splice(position, 1)[0]?.scan.return(undefined);
    }
    for (const reader of readers.reverse()) {
      assertNextEntries(reader);
      assertEquals(reader.scan.next().done, true);
    }
    for (let round = 0; round < 2; round++) putAll(store, KEYS, 1);
    assertEquals([retainedData.withOpenViews.size, retainedData.reclaimable.size], [0, 0]);
  });
  await fc.assert(property, { numRuns: 60 });
});

for (const how of ["overwritten", "deleted"]) {
  Deno.test(`closing a read view hands over few of 10,000 ${how} entries; writes hand over the rest`, () => {
    const store = new EntryStore();
    putAll(store, 10_000, 1);
    const older = openReader(store);
    const newer = store.scan();
    if (how === "overwritten") putAll(store, 10_000, 2);
    else for (let key = 0; key < 10_000; key++) remove(store, `${key}`);
    const { heldBytes } = store.readViewMemory;
    newer.return(undefined);
    assertLess(store.readViewMemory.heldBytes, heldBytes / 10);
    for (let i = 0; i < 1_000; i++) remove(store, "none");
    assertEquals(store.readViewMemory.heldBytes, heldBytes);
    assertNextEntries(older);
  });
}

Deno.test("large old values do not pile up behind many small ones waiting to be freed", () => {
  const retainedData = new RetainedData<EntryStore>();
  const short = new EntryStore(0, undefined, retainedData);
  const long = new EntryStore(0, undefined, retainedData);
  const overwriteUnderView = (store: EntryStore, count: number, valueBytes: number) => {
    const scan = store.scan();
    putAll(store, count, valueBytes);
    scan.return(undefined);
  };
  putAll(long, 10, 100_000);
  putAll(short, 5_000, 1);
  overwriteUnderView(short, 5_000, 1);
  assertGreater(retainedData.reclaimable.size, 0);
  for (let round = 0; round < 20; round++) overwriteUnderView(long, 10, 100_000);
  assertLess(long.heldBytes, 3 * long.contentBytes);
});

Deno.test("read views share the key order until it changes", () => {
  const records = new EntryRecords();
  const order = new KeyOrder(records);
  const add = (key: string) => {
    const entry = encodeKeyValue(key, new Uint8Array());
    order.append(records.add(entry, 1, 0), entry, 1, key.length);
  };
  add("a");
  const first = order.freeze();
  assertStrictEquals(order.freeze(), first);
  add("b");
  assertEquals([first[0]?.count, order.freeze()[0]?.count], [1, 2]);
});
