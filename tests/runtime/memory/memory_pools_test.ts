import { assertEquals, assertGreater, assertLess } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { computeMemoryPools, resolveLimits } from "../../../src/runtime/memory/memory_pools.ts";

const MIB = 1024 * 1024;

/** The sum of all pools. */
function totalMib(limitBytes: number | undefined, hostBytes: number): number {
  const pools: number[] = Object.values(computeMemoryPools(limitBytes, hostBytes));
  return pools.reduce((sum, bytes) => sum + bytes) / MIB;
}

Deno.test("the memory budget defaults to what a full store leaves, within bounds", () => {
  assertEquals([400e6, 8e9, 64e9].map((bytes) => totalMib(undefined, bytes)), [176, 2_720e6 / MIB, 2_600]);
  assertEquals(totalMib(undefined, 0), 512);
});

Deno.test("a configured memory budget overrides the default", () => {
  assertEquals(totalMib(400 * MIB, 512 * MIB), 400);
});

Deno.test("with 8 GB, one token can have 10,000 connections and 100,000 watches of any API", () => {
  const pools = computeMemoryPools(undefined, 8e9);
  for (const host of [{ descriptors: 20_000 }, { descriptors: 40_000, hasTls: true }]) {
    assertGreater(0.75 * resolveLimits(DEFAULT_LIMITS, pools, host).httpConnections, 10_000);
  }
  assertGreater(0.75 * pools.watchBytes, 100_000 * 10_000);
});

Deno.test("a connection setting overrides the memory budget, but not the open file limit", () => {
  const resolve = (descriptors: number) =>
    resolveLimits({ ...DEFAULT_LIMITS, httpConnections: 5_000 }, computeMemoryPools(undefined, 400e6), {
      descriptors,
    });
  assertGreater(resolve(65_536).connections, 5_000);
  assertLess(resolve(1_024).connections, 1_024);
});
