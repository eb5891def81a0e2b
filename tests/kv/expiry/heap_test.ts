import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { Heap } from "../../../src/kv/expiry/heap.ts";

Deno.test("Heap yields its items in order after arbitrary updates and removals", async () => {
  const changes = fc.array(fc.tuple(fc.nat(99), fc.option(fc.nat(99))), { size: "medium" });
  await fc.assert(fc.property(changes, (changes) => {
    const items = changes.map(([rank, newRank], id) => ({ id, rank, newRank, heapIndex: 0 }));
    const compare = (a: typeof items[0], b: typeof items[0]) => a.rank - b.rank || a.id - b.id;
    const heap = new Heap(compare);
    for (const item of items) heap.add(item);
    for (const item of items) {
      item.rank = item.newRank ?? item.rank;
      if (item.newRank === null) heap.remove(item);
      else heap.update(item);
    }
    for (const item of items.filter(({ newRank }) => newRank !== null).sort(compare)) {
      assertEquals(heap.first, item);
      heap.remove(item);
    }
    assertEquals(heap.size, 0);
  }));
});
