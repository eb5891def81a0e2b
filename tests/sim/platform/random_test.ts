/**
 * The seeded random generator: determinism, independent streams and uniformity.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { Random } from "../../../sim/platform/random.ts";

function draw(seed: number, name: string, count = 8): number[] {
  const random = new Random(seed, name);
  return Array.from({ length: count }, random.next);
}

Deno.test("Random is deterministic per seed and name, on every host", () => {
  assertEquals(draw(7, "network"), draw(7, "network"));
  // Pinned, because changing the generator would invalidate every saved seed.
  assertEquals(draw(7, "network", 3).map((value) => Math.floor(value * 2 ** 32)), [
    1500034049,
    1514549483,
    2321696690,
  ]);
});

Deno.test("Random streams differ by name and seed, including seeds beyond 32 bits", () => {
  const streams = [
    draw(7, "network"),
    draw(8, "network"),
    draw(7, "disk 1"),
    draw(7 + 2 ** 32, "network"),
    draw(7 + 2 ** 40, "network"),
  ];
  for (const [i, stream] of streams.entries()) {
    for (const other of streams.slice(i + 1)) {
      assertNotEquals(stream[0], other[0]);
      assertNotEquals(stream, other);
    }
  }
});

Deno.test("Random.next() is uniform over [0, 1)", () => {
  const random = new Random(1, "even");
  const buckets = new Array<number>(10).fill(0);
  for (let i = 0; i < 100_000; i++) {
    const value = random.next();
    assert(value >= 0 && value < 1);
    const bucket = Math.floor(value * 10);
    buckets[bucket] = (buckets[bucket] ?? 0) + 1;
  }
  for (const count of buckets) assert(Math.abs(count - 10_000) < 500, `${buckets}`);
});

Deno.test("Random.chance() matches its probability, and 0 does not consume a random number", () => {
  const random = new Random(1, "chance");
  let count = 0;
  for (let i = 0; i < 10_000; i++) if (random.chance(0.3)) count++;
  assert(Math.abs(count - 3_000) < 200, `${count}`);
  const a = new Random(2, "x");
  const b = new Random(2, "x");
  assertEquals(a.chance(0), false);
  assertEquals(a.next(), b.next());
});

Deno.test("Random.between() and below() stay within their bounds", () => {
  const random = new Random(1, "bounds");
  const seen = new Set<number>();
  for (let i = 0; i < 1_000; i++) {
    const value = random.between(-5, 5);
    assert(value >= -5 && value < 5);
    seen.add(random.below(4));
  }
  assertEquals([...seen].sort(), [0, 1, 2, 3]);
});

Deno.test("Random.pick() returns one of the items, and throws on an empty list", () => {
  const random = new Random(1, "pick");
  const picked = new Set(Array.from({ length: 100 }, () => random.pick(["a", "b", "c"])));
  assertEquals([...picked].sort(), ["a", "b", "c"]);
  assertThrows(() => random.pick([]), RangeError, "empty");
});

Deno.test("Random.shuffled() returns a uniformly distributed permutation", () => {
  const random = new Random(1, "shuffle");
  const items = [1, 2, 3];
  const orders = new Map<string, number>();
  for (let i = 0; i < 6_000; i++) {
    const order = random.shuffled(items);
    assertEquals([...order].sort(), items);
    orders.set(order.join(), (orders.get(order.join()) ?? 0) + 1);
  }
  assertEquals(orders.size, 6);
  for (const count of orders.values()) assert(Math.abs(count - 1_000) < 150, `${count}`);
  assertEquals(items, [1, 2, 3]);
});
