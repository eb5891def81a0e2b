/** Multi-seed campaigns: totals and determinism checks. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { campaign, CampaignTotals, runUntilKilled } from "../../sim/campaign.ts";
import { type RunResult, runSeed } from "../../sim/run.ts";

const SHORT = { safetyMs: 2_000, nodes: 3 } as const;
const template = await runSeed({ seed: 1, override: SHORT });

function createResult(seed: number, parts: Partial<RunResult> = {}): RunResult {
  return { ...template, seed, ...parts };
}

Deno.test("campaign() runs seeds lazily and in order", async () => {
  const seen: number[] = [];
  for await (const { seed } of campaign(7, 1_000, (seed) => createResult(seed))) {
    seen.push(seed);
    if (seen.length === 3) break;
  }
  assertEquals(seen, [7, 8, 9]);
});

Deno.test("campaign() runs one seed in 50 twice", async () => {
  const runs: number[] = [];
  const count = (await Array.fromAsync(campaign(100, 101, (seed) => {
    runs.push(seed);
    return createResult(seed);
  }))).length;
  assertEquals(count, 101);
  assertEquals(runs.length, 104);
  assertEquals(runs.filter((seed, i) => runs.indexOf(seed) !== i), [100, 150, 200]);
});

Deno.test("campaign() reports an unreproducible run as a determinism failure", async () => {
  let run = 0;
  const results = await Array.fromAsync(
    campaign(5, 2, (seed) => createResult(seed, { traceHash: `hash ${run++}` })),
  );
  assertEquals(results.map(({ failure }) => failure?.invariant), ["determinism", undefined]);
  assertStringIncludes(results[0]?.failure?.detail ?? "", "hash 0, hash 1");
});

Deno.test("CampaignTotals.add() records failed seeds and sums the counters", () => {
  const totals = new CampaignTotals();
  const failure = { invariant: "no-crash", detail: "injected", atMs: 5 } as const;
  totals.add(createResult(1, { faults: { kill: 2 }, operations: { ok: 1, unknown: 2, retries: 3 } }));
  totals.add(
    createResult(2, { faults: { kill: 1, wipe: 4 }, operations: { ok: 1, unknown: 0, retries: 0 }, failure }),
  );
  assertEquals(totals.faults, { kill: 3, wipe: 4 });
  assertEquals(totals.operations, { ok: 2, unknown: 2, retries: 3 });
  assertEquals(totals.failed, [{ seed: 2, failure }]);
});

Deno.test("runUntilKilled() stops at the first failing seed or reports a survivor", async () => {
  const mutant = { name: "none", summary: "nothing is wrong", origin: "a test" };
  const failure = { invariant: "no-crash", detail: "injected", atMs: 5 } as const;
  const killed = await runUntilKilled(
    mutant,
    10,
    (seed) => createResult(seed, seed === 4 ? { failure } : {}),
  );
  assertEquals([killed.killed?.seed, killed.seeds], [4, 4]);
  const survivor = await runUntilKilled(mutant, 10, (seed) => createResult(seed));
  assertEquals([survivor.killed, survivor.seeds], [undefined, 10]);
});
