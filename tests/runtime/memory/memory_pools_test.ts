import { assertEquals, assertGreater, assertLess, assertMatch } from "@std/assert";
import { DEFAULT_LIMITS, defaultClusterConfig } from "../../../src/config/mod.ts";
import { computeMemoryPools, resolveLimits } from "../../../src/runtime/memory/memory_pools.ts";
import { describeMemoryShortage, divideMemory } from "../../../src/runtime/mod.ts";
import { MAX_COMMAND_BYTES } from "../../../packraft/mod.ts";
import GUIDE from "../../../docs/operating/memory.md" with { type: "text" };

const MIB = 1024 * 1024;

const DEFAULTS = defaultClusterConfig();

const sum = (parts: Readonly<Record<string, number>>) => Object.values(parts).reduce((a, b) => a + b);
const getPools = (hostBytes: number) => computeMemoryPools(divideMemory(hostBytes, DEFAULTS).parts.pools);

Deno.test("from 512 MiB up, the parts add up to less than the limit, and the pools and connections fit their part", () => {
  for (const length of [1, 3, 5, 7]) {
    const nodes = Array.from({ length }, () => DEFAULTS.nodes[0]!);
    for (let hostBytes = 512 * MIB; hostBytes < 1e12; hostBytes = Math.ceil(hostBytes * 1.05)) {
      const budget = divideMemory(hostBytes, { ...DEFAULTS, nodes });
      assertLess(sum(budget.parts), hostBytes);
      assertEquals(describeMemoryShortage(budget), undefined);
      const pools = computeMemoryPools(budget.parts.pools);
      assertEquals(sum(pools), budget.parts.pools);
      assertGreater(Math.min(...Object.values(pools)), MAX_COMMAND_BYTES);
      assertLess(
        resolveLimits(DEFAULT_LIMITS, pools, { hasTls: true }).connections * 55_000,
        pools.connectionBytes,
      );
    }
  }
});

Deno.test("from 2 GB up, the default quota is a quarter of the memory, and at most 4 GB", () => {
  assertEquals([2e9, 8e9, 64e9].map((bytes) => divideMemory(bytes, DEFAULTS).quotaBytes), [5e8, 2e9, 4e9]);
});

Deno.test("the quota and the pools make way for each other's setting", () => {
  const largePools = divideMemory(4e9, { ...DEFAULTS, limits: { ...DEFAULT_LIMITS, memoryBytes: 2e9 } });
  const largeQuota = divideMemory(4e9, { ...DEFAULTS, quotaBytes: 1.3e9 });
  assertEquals([largePools.parts.pools, largeQuota.quotaBytes], [2e9, 1.3e9]);
  for (const { parts } of [largePools, largeQuota]) assertLess(sum(parts), 4e9);
});

Deno.test("warns about a limit below the minimum and about settings that do not fit, but not about an unknown limit", () => {
  const describe = (hostBytes: number, quotaBytes?: number) =>
    describeMemoryShortage(divideMemory(hostBytes, { ...DEFAULTS, quotaBytes })) ?? "";
  assertMatch(describe(400e6), /400\.0 MB.*512 MiB/);
  assertMatch(describe(2e9, 2e9), /storage\.quota_bytes/);
  assertEquals(describe(0, 2e9), "");
});

Deno.test("with 8 GB, one token can have 10,000 connections and 100,000 watches of any API", () => {
  const pools = getPools(8e9);
  for (const host of [{ descriptors: 20_000 }, { descriptors: 40_000, hasTls: true }]) {
    assertGreater(0.75 * resolveLimits(DEFAULT_LIMITS, pools, host).httpConnections, 10_000);
  }
  assertGreater(0.75 * pools.watchBytes, 100_000 * 10_000);
});

Deno.test("a connection setting overrides the memory budget, but not the open file limit", () => {
  const resolve = (descriptors: number) =>
    resolveLimits({ ...DEFAULT_LIMITS, httpConnections: 5_000 }, getPools(400e6), {
      descriptors,
    });
  assertGreater(resolve(65_536).connections, 5_000);
  assertLess(resolve(1_024).connections, 1_024);
});

Deno.test("the memory guide shows the real division", () => {
  const budgets = [512, 1_024, 2_048, 4_096, 8_192].map((mib) => divideMemory(mib * MIB, DEFAULTS));
  const columns = budgets.map((
    { parts, quotaBytes },
  ) => [...Object.values(parts).map((bytes) => Math.round(bytes / MIB)), quotaBytes / 1e6]);
  const rows = GUIDE.split("\n").filter((line) => line.startsWith("|")).slice(2, 9);
  const cells = rows.map((row) => row.replaceAll(",", "").split("|").slice(2).map(Number));
  assertEquals(columns.map((_, at) => cells.map((row) => row[at])), columns);
});
