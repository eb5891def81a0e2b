/** A store verifies what it loads from a snapshot. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { ByteReader, ByteWriter, DraftyError } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { SnapshotMismatchError } from "../../src/state_machine/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import { corruptValue, createFullStore, StoreBuilder } from "../support/kv/full_store.ts";

const ORIGINAL = createFullStore();

function readPages(): Uint8Array[] {
  return ORIGINAL.snapshotPages().map((page) => page.slice()).toArray();
}

const MISREADINGS = {
  u8: (value: number) => value ^ 1,
  u32: (value: number) => value + 1,
  varint: (value: number) => value + 1,
  text: (value: string) => `${value}x`,
  raw: (value: Uint8Array) => value.map((byte) => byte ^ 1),
};

/**
 * Restores with a build that gets the result of one call to `method` wrong. Returns what happened.
 */
function restoreMisreading(method: keyof typeof MISREADINGS, call: number) {
  const real = ByteReader.prototype[method] as (...args: unknown[]) => never;
  const pages = readPages();
  let calls = 0;
  Reflect.set(ByteReader.prototype, method, function (this: ByteReader, ...args: unknown[]) {
    const value = real.apply(this, args);
    return calls++ === call ? MISREADINGS[method](value) : value;
  });
  try {
    const store = new Store();
    store.restore(pages);
    if (calls <= call) return "no such call";
    // Some lengths are read only to find the end of an entry, which a wrong one may happen to find too.
    const toHex = (from: Store) => [...from.snapshotPages().map((page) => page.toHex())].join();
    return toHex(store) === toHex(ORIGINAL) ? "harmless" : "unnoticed";
  } catch (error) {
    assert(error instanceof DraftyError, `${error}`);
    return error instanceof SnapshotMismatchError ? error.parts.join() : "malformed";
  } finally {
    Reflect.set(ByteReader.prototype, method, real);
  }
}

Deno.test("misreading any one field of a snapshot is noticed", () => {
  const outcomes = new Set<string>();
  for (const method of Object.keys(MISREADINGS) as (keyof typeof MISREADINGS)[]) {
    for (let call = 0;; call++) {
      const outcome = restoreMisreading(method, call);
      if (outcome === "no such call") break;
      assert(outcome !== "unnoticed", `call ${call} of ${method}()`);
      if (outcome !== "harmless") outcomes.add(outcome);
    }
  }
  assertEquals([...outcomes].sort(), [
    "client sessions",
    'database "etcd"',
    'database "shop"',
    "leases or other metadata",
    "malformed",
    'the history of database "etcd"',
    'the history of database "etcdx"', // a misread name, under which the revision entries find no keys
    "the plain keys",
    "the queues",
    "time, members or quotas",
  ]);
});

Deno.test("a value that was corrupted before the snapshot is rejected, unless the caller accepts it", () => {
  const store = new Store();
  const error = assertThrows(() => store.restore(corruptValue(readPages())), SnapshotMismatchError);
  assertEquals([error.parts, store.lastApplied, store.keyCount], [["the plain keys"], 0, 0]);

  const accepted: SnapshotMismatchError[] = [];
  store.onSnapshotMismatch = (error) => accepted.push(error);
  store.restore(corruptValue(readPages()));
  assertEquals([accepted.length, store.keyCount], [1, ORIGINAL.keyCount]);
  assertEquals(store.get(bytes("colour")), bytes("grean"));
  new Store().restore(store.snapshotPages());
});

/** Splits each page of two items that are equally long into two pages. */
function splitPairs(pages: readonly Uint8Array[], positions: readonly number[]): Uint8Array[] {
  return pages.flatMap((page, position) => {
    if (!positions.includes(position)) return [page];
    assertEquals(new ByteReader(page).u32(), 2);
    const middle = 4 + (page.length - 4) / 2;
    return [page.subarray(4, middle), page.subarray(middle)].map((item) => {
      const writer = new ByteWriter();
      writer.u32(1);
      writer.raw(item);
      return writer.finish();
    });
  });
}

Deno.test("a snapshot from a build that ends its pages elsewhere is accepted", () => {
  const builder = new StoreBuilder();
  for (const ttlMs of [1_000, 2_000]) builder.run("grantLease", { ttlMs });
  const original = builder.store;
  const [sessionPage, leasePage] = [1, 3];
  const pages = splitPairs([...original.snapshotPages()], [sessionPage, leasePage]);
  const store = new Store();
  store.restore(pages);
  assertEquals(store.digest, original.digest);
});
