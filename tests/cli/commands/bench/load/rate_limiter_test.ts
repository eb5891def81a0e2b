import { assertEquals } from "@std/assert";
import { RateLimiter } from "../../../../../src/cli/commands/bench/load/load.ts";

Deno.test("RateLimiter spaces permits evenly across callers", () => {
  const limiter = new RateLimiter(100, 5_000);
  assertEquals([5_000, 5_000, 5_000, 5_025].map((nowMs) => limiter.waitMs(nowMs)), [0, 10, 20, 5]);
});

Deno.test("RateLimiter catches up after a late timer but caps the burst after a long idle period", () => {
  const limiter = new RateLimiter(100, 0);
  const permitsAt = (nowMs: number) => {
    let count = 0;
    while (limiter.waitMs(nowMs) === 0) count++;
    return count;
  };
  assertEquals(permitsAt(30), 4);
  assertEquals(permitsAt(60_000), 11);
});
