/**
 * The short version of `locks.ts`, and its judge.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { withCluster } from "./cluster.ts";
import { FencedResource } from "./fenced_resource.ts";
import { fightForLock } from "./lock_contention.ts";
import { testOnProcesses } from "./registration.ts";

const SEED = 1;
const DURATION_MS = 20_000;

testOnProcesses("processes that are killed and stopped never hold a lock two at once", async () => {
  await withCluster({}, async (cluster) => {
    const { grants, faults, violations } = await fightForLock({
      cluster,
      seed: SEED,
      durationMs: DURATION_MS,
    });
    assertEquals(violations.join("\n"), "");
    // That clients and nemesis were at work at all.
    assertGreater(grants, 10);
    assertGreater([...faults.values()].reduce((sum, count) => sum + count, 0), 4);
  });
});

Deno.test("FencedResource refuses a smaller token after a greater one, and tells the longest gap", () => {
  let nowMs = 0;
  const resource = new FencedResource(() => nowMs);
  assertEquals(resource.use({ client: 1, token: "1", known: "", isHeld: true }), "1");
  nowMs = 700;
  assertEquals(resource.use({ client: 2, token: "2", known: "", isHeld: true }), "2");
  // It stood still: it had looked before it could know.
  assertEquals(resource.use({ client: 1, token: "1", known: "1", isHeld: true }), "2");
  assertEquals(resource.use({ client: 1, token: "1", known: "2", isHeld: false }), "2");
  nowMs = 900;
  const { grants, refusedTokens, longestGapMs, violations } = resource;
  assertEquals({ grants, refusedTokens, longestGapMs, violations }, {
    grants: 2,
    refusedTokens: 1,
    longestGapMs: 700,
    violations: [],
  });
});

Deno.test("FencedResource notices two who hold the lock at once, and two with one token", () => {
  const both = new FencedResource();
  both.use({ client: 2, token: "2", known: "", isHeld: true });
  both.use({ client: 1, token: "1", known: "2", isHeld: true });
  assertEquals(both.violations, ["process 1 held the lock with 1, though 2 had been granted"]);
  const twice = new FencedResource();
  twice.use({ client: 1, token: "1", known: "", isHeld: true });
  twice.use({ client: 2, token: "1", known: "", isHeld: true });
  assertEquals(twice.violations, ["processes 1 and 2 were both granted 1"]);
});
