import { assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { MAX_SESSION_BYTES } from "../../../src/state_machine/mod.ts";
import { computeMemoryPools } from "../../../src/node/net/memory_pools.ts";

const MIB = 1024 * 1024;

/** The sum of all pools and the session result cache. */
function totalMib(limitBytes: number | undefined, hostBytes: number): number {
  const pools: number[] = Object.values(computeMemoryPools(limitBytes, hostBytes));
  return pools.reduce((sum, bytes) => sum + bytes, MAX_SESSION_BYTES) / MIB;
}

Deno.test("the memory budget defaults to an eighth of the host's memory, within bounds", () => {
  assertEquals([512, 1_632, 64_000].map((mib) => totalMib(undefined, mib * MIB)), [176, 204, 288]);
  assertEquals(totalMib(undefined, 0), 288);
});

Deno.test("a configured memory budget overrides the default", () => {
  assertEquals(totalMib(400 * MIB, 512 * MIB), 400);
});

Deno.test("on the smallest host, each pool fits four maximum-size frames", () => {
  assertEquals(
    new Set(Object.values(computeMemoryPools(undefined, MIB))),
    new Set([4 * DEFAULT_LIMITS.frameBytes]),
  );
});
