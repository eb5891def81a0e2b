/**
 * A short run of `main.ts`, with the same faults, workload and checkers.
 *
 * @module
 */
import { assertEquals, assertGreater, assertGreaterOrEqual } from "@std/assert";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { runRound } from "./round.ts";
import { stopAndVerify } from "../../support/processes/agreement.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";
import { straceProblem } from "../../support/processes/strace.ts";

const SEED = 1;
const DURATION_MS = 15_000;

testOnProcesses("three nodes stay consistent under every kind of fault", async () => {
  await using cluster = await NodeCluster.start({ hasLinks: true });
  const acknowledged: Acknowledged[] = [];
  const result = await runRound({
    cluster,
    seed: SEED,
    name: "short",
    durationMs: DURATION_MS,
    hasStrace: await straceProblem() === undefined,
    acknowledged,
  });
  const problems = [...result.violations, ...await stopAndVerify(cluster, acknowledged)];
  if (problems.length > 0) console.error(cluster.lastLines());
  assertEquals(problems.join("\n"), "");
  // Guard against a vacuous pass.
  assertGreater(result.operations.ok, 50);
  assertGreater(acknowledged.length, 20);
  assertGreater(result.stalenessChecks, 100);
  assertGreaterOrEqual([...result.faults.values()].reduce((sum, count) => sum + count, 0), 4);
});
