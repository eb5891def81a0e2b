import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { Heap } from "../../../src/kv/expiry/heap.ts";

Deno.test("a heap gives its items in order, whichever of them were moved or removed", () => {
  const fates = fc.array(fc.tuple(fc.nat(99), fc.option(fc.nat(99))), { size: "medium" });
  fc.assert(fc.property(fates, (fates) => {
    const items = fates.map(([rank, newRank], id) => ({ id, rank, newRank, place: 0 }));
    const compare = (a: typeof items[0], b: typeof items[0]) => a.rank - b.rank || a.id - b.id;
    const heap = new Heap(compare);
    for (const item of items) heap.add(item);
    for (const item of items) {
      item.rank = item.newRank ?? item.rank;
      if (item.newRank === null) heap.remove(item);
      else heap.moved(item);
    }
    for (const item of items.filter(({ newRank }) => newRank !== null).sort(compare)) {
      assertEquals(heap.first, item);
      heap.remove(item);
    }
    assertEquals(heap.size, 0);
  }));
});
