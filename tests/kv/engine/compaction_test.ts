/**
 * The store moves entries out of sparse pages to free them. Moving too few wastes memory, and moving too many wastes
 * CPU time. Neither changes a result, so each workload is checked against a budget for both.
 */
import { assertLess } from "@std/assert";
import { EntryStore } from "../../../src/kv/engine/entry_store.ts";
import { Slab } from "../../../src/kv/engine/slab.ts";
import { Random } from "../../../sim/platform/mod.ts";
import { put, remove } from "./entry_writes.ts";

const SEED = 1;
const KEY_COUNT = 4_000;
const VALUE_BYTES = 1_000;
/** The index, and a partly used page or two for each size. */
const OVERHEAD_BYTES = 1024 * 1024;
/** A page is evacuated only if an eighth of it is free, so freeing one entry moves at most seven. */
const MAX_MOVES_PER_WRITE = 7;

/** Writes a value of this size, or deletes the key if there is none. */
type Write = (key: number, valueBytes?: number) => void;

/** Each starts with a store that holds `KEY_COUNT` keys. */
const WORKLOADS: Record<string, (write: Write, shuffledKeys: number[]) => void> = {
  "a few deletes": (write, keys) => keys.slice(0, KEY_COUNT / 50).forEach((key) => write(key)),
  "deleting most keys": (write, keys) => keys.slice(KEY_COUNT / 10).forEach((key) => write(key)),
  "shrinking most values": (write, keys) => keys.slice(KEY_COUNT / 10).forEach((key) => write(key, 100)),
  "a queue": (write) => {
    for (let key = 0; key < KEY_COUNT; key++) {
      write(KEY_COUNT + key, VALUE_BYTES);
      write(key);
    }
  },
};

for (const [name, workload] of Object.entries(WORKLOADS)) {
  Deno.test(`after ${name}, the store holds little more than its contents, and has moved few entries`, () => {
    const store = new EntryStore();
    const keys = Array.from({ length: KEY_COUNT }, (_, key) => key);
    for (const key of keys) put(store, `${key}`, new Uint8Array(VALUE_BYTES));

    let allocationCount = 0;
    using cleanup = new DisposableStack();
    const allocate = cleanup.adopt(Slab.prototype.allocate, (original) => Slab.prototype.allocate = original);
    Slab.prototype.allocate = function (...args) {
      allocationCount++;
      return allocate.apply(this, args);
    };
    let putCount = 0;
    let deleteCount = 0;
    workload((key, valueBytes) => {
      if (valueBytes === undefined) {
        remove(store, `${key}`);
        deleteCount++;
      } else {
        put(store, `${key}`, new Uint8Array(valueBytes));
        putCount++;
      }
    }, new Random(SEED, "keys").shuffled(keys));

    assertLess(store.heldBytes, 1.3 * store.contentBytes + OVERHEAD_BYTES, `bytes held, seed ${SEED}`);
    const moveCount = allocationCount - putCount;
    assertLess(moveCount, MAX_MOVES_PER_WRITE * (putCount + deleteCount), `entries moved, seed ${SEED}`);
  });
}
