/**
 * A short run of `locks.ts`, and tests of its checker.
 *
 * @module
 */
import { assertEquals, assertGreater } from "@std/assert";
import { withCluster } from "../../support/processes/cluster.ts";
import { FencedResource } from "./fenced_resource.ts";
import { runLockContention } from "./lock_contention.ts";
import { testOnProcesses } from "../../support/registration.ts";

const SEED = 1;
const DURATION_MS = 20_000;

testOnProcesses("a lock stays mutually exclusive while processes are killed and paused", async () => {
  await withCluster({}, async (cluster) => {
    const { grants, appliedWrites, faults, violations } = await runLockContention({
      cluster,
      seed: SEED,
      durationMs: DURATION_MS,
    });
    assertEquals(violations.join("\n"), "");
    // Guard against a vacuous pass.
    assertGreater(grants, 10);
    assertGreater(appliedWrites, 10);
    assertGreater([...faults.values()].reduce((sum, count) => sum + count, 0), 4);
  });
});

Deno.test("FencedResource rejects stale tokens and reports the longest gap between grants", () => {
  let nowMs = 0;
  const resource = new FencedResource(() => nowMs);
  assertEquals(resource.use({ client: 1, token: "1", known: "", isHeld: true }), "1");
  nowMs = 700;
  assertEquals(resource.use({ client: 2, token: "2", known: "", isHeld: true }), "2");
  // Not a violation: client 1 checked its lock before seeing token 2, and was then paused.
  assertEquals(resource.use({ client: 1, token: "1", known: "1", isHeld: true }), "2");
  assertEquals(resource.use({ client: 1, token: "1", known: "2", isHeld: false }), "2");
  nowMs = 900;
  const { grants, rejectedTokens, longestGapMs, violations } = resource;
  assertEquals(
    { grants, rejectedTokens, longestGapMs, violations },
    { grants: 2, rejectedTokens: 1, longestGapMs: 700, violations: [] },
  );
});

Deno.test("FencedResource detects concurrent holders and duplicate tokens", () => {
  const both = new FencedResource();
  both.use({ client: 2, token: "2", known: "", isHeld: true });
  both.use({ client: 1, token: "1", known: "2", isHeld: true });
  assertEquals(both.violations, ["process 1 held the lock with 1, though 2 had been granted"]);
  const twice = new FencedResource();
  twice.use({ client: 1, token: "1", known: "", isHeld: true });
  twice.use({ client: 2, token: "1", known: "", isHeld: true });
  assertEquals(twice.violations, ["processes 1 and 2 were both granted 1"]);
});
