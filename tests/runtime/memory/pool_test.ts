import { assertEquals } from "@std/assert";
import { Pool } from "../../../src/runtime/mod.ts";

const token = (name: string) => ({ name, role: name === "admin" ? "admin" : "write" } as const);

Deno.test("each token gets three quarters of what the others leave, and admins keep a reserve", () => {
  const pool = new Pool("things", 160, 75);
  const fill = (name: string) => {
    for (const share = pool.share(token(name)); share.available > 0;) share.adjust(1);
    return pool.share(token(name)).used;
  };
  assertEquals(["first", "second", "third", "admin"].map(fill), [120, 30, 0, 10]);
});

Deno.test("a pool warns while a token is near its limit, without naming it", () => {
  for (const [name, quietCount] of [["greedy", 108], ["admin", 144]] as const) {
    const pool = new Pool("things", 160, 75);
    const share = pool.share(token(name));
    share.adjust(quietCount + 1);
    assertEquals([pool.warning?.includes("things"), pool.warning?.includes(name)], [true, false]);
    share.adjust(-1);
    assertEquals(pool.warning, undefined);
  }
});

Deno.test("one token's overdraft and queue do not affect another", () => {
  const pool = new Pool("things", 160, 75);
  const greedy = pool.share(token("greedy"));
  const normal = pool.share(token("normal"));
  greedy.adjust(1_000);
  greedy.whenAvailable(() => {});
  normal.adjust(1);
  assertEquals(
    [greedy.isOverdrawn, greedy.hasWaiters, normal.hasWaiters, normal.canStart(29)],
    [true, true, false, true],
  );
});

Deno.test("a waiter is woken by another token's release, a cancellation, or an empty share", () => {
  const pool = new Pool("things", 160, 75);
  const own = pool.share(token("own"));
  const other = pool.share(token("other"));
  const woken: number[] = [];
  const wait = (weight: number) => own.whenAvailable(() => woken.push(weight), weight);
  other.adjust(100);
  own.adjust(40);
  const [, cancel] = [10, 500, 1, 600].map(wait);
  const steps = [() => {}, () => other.adjust(-100), cancel!, () => own.adjust(-40)];
  assertEquals(steps.map((step) => (step(), woken.splice(0))), [[], [10], [1], [600]]);
});
