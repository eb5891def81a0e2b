/** RangeTree matches a plain list and stays balanced for any insertion order. */
import type { KeyRange } from "../../../packraft/mod.ts";
import { assert, assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { isBetween } from "../../../packraft/bytes/byte_order.ts";
import { disjoint, type RangeNode, RangeTree } from "../../../src/kv/watch/range_tree.ts";

/** A tiny keyspace, so that bounds are often equal or empty. */
const anyKey = fc.uint8Array({ maxLength: 2, max: 3 });

Deno.test("a key matches exactly the ranges that contain it, across inserts and removals", async () => {
  const step = fc.oneof(
    { weight: 2, arbitrary: fc.record({ from: anyKey, before: anyKey }) },
    { weight: 1, arbitrary: fc.nat() },
  );
  await fc.assert(fc.property(fc.array(fc.tuple(step, anyKey), { maxLength: 150, size: "max" }), (steps) => {
    const tree = new RangeTree<number>();
    const nodes: RangeNode<number>[] = [];
    for (const [at, [change, key]] of steps.entries()) {
      if (typeof change !== "number") nodes.push(tree.add(change, at));
      else for (const node of nodes.splice(change % (nodes.length + 1), 1)) tree.remove(node);
      const [found, all]: [number[], number[]] = [[], []];
      tree.forEachAt(key, (value) => found.push(value));
      tree.forEach((value) => all.push(value));
      const containing = nodes.filter(({ from, before }) => isBetween(key, from, before));
      assertEquals(found.sort((a, b) => a - b), containing.map(({ value }) => value));
      assertEquals(all.sort((a, b) => a - b), nodes.map(({ value }) => value));
      assertEquals(tree.isEmpty, nodes.length === 0);
    }
  }));
});

Deno.test("disjoint() covers each key of the input ranges exactly once", async () => {
  const anyRange = fc.record({ from: anyKey, before: anyKey }).filter(({ from, before }) =>
    isBetween(from, from, before)
  );
  await fc.assert(fc.property(fc.array(anyRange), anyKey, (ranges, key) => {
    const countIn = (some: readonly KeyRange[]) =>
      some.filter(({ from, before }) => isBetween(key, from, before)).length;
    assertEquals(countIn(disjoint(ranges)), Math.min(1, countIn(ranges)));
  }));
});

const COUNT = 4_096;
const ORDERS: Readonly<Record<string, (at: number) => number>> = {
  rising: (at) => at,
  falling: (at) => COUNT - at,
  equal: () => 1,
  "converging from both ends": (at) => at % 2 === 0 ? at : 2 * COUNT - at,
};

for (const [order, firstAt] of Object.entries(ORDERS)) {
  Deno.test(`the tree stays balanced when the ranges are ${order}, and after most are removed`, () => {
    const tree = new RangeTree<number>();
    const nodes = Array.from({ length: COUNT }, (_, at) => {
      const from = Uint8Array.of(firstAt(at) >> 8, firstAt(at));
      return tree.add({ from, before: new Uint8Array() }, at);
    });
    const assertBalanced = (left: readonly RangeNode<number>[]) => {
      const height = Math.max(...left.map((node) => node.height));
      assert(height <= 1.45 * Math.log2(left.length + 2), `height ${height} for ${left.length} ranges`);
    };
    assertBalanced(nodes);
    for (const node of nodes.filter(({ value }) => value % 100 !== 0)) tree.remove(node);
    assertBalanced(nodes.filter(({ value }) => value % 100 === 0));
  });
}
