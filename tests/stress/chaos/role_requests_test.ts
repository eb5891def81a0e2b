/**
 * Random `new-state` console commands under load must not lose writes or break linearizability.
 * `DRAFTY_ROLE_REQUESTS` sets their number.
 *
 * @module
 */
import { assertEquals, assertGreater, assertGreaterOrEqual } from "@std/assert";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { CONSOLE_FAULTS } from "./faults.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { runRound } from "./round.ts";
import { stopAndVerify } from "../../support/processes/agreement.ts";
import type { Acknowledged } from "../../support/processes/stored_logs.ts";

const VARIABLE = "DRAFTY_ROLE_REQUESTS";
const canReadEnv = (await Deno.permissions.query({ name: "env", variable: VARIABLE })).state === "granted";
const ROLE_REQUESTS = Number(canReadEnv && Deno.env.get(VARIABLE) || 100);
const ROUND_MS = 5_000;

testOnProcesses(`no acknowledged write is lost during ${ROLE_REQUESTS} role change requests`, async () => {
  await using cluster = await NodeCluster.start();
  const acknowledged: Acknowledged[] = [];
  // Use several groups, because each one pauses between faults.
  const faultGroups = {
    one: CONSOLE_FAULTS,
    two: CONSOLE_FAULTS,
    three: CONSOLE_FAULTS,
    four: CONSOLE_FAULTS,
  };
  const problems: string[] = [];
  let completed = 0;
  for (let round = 1; cluster.roleRequests < ROLE_REQUESTS && problems.length === 0; round++) {
    const options = {
      cluster,
      seed: round,
      name: `${round}`,
      durationMs: ROUND_MS,
      hasStrace: false,
      acknowledged,
    };
    const { violations, operations } = await runRound({ ...options, faultGroups });
    problems.push(...violations);
    completed += operations.ok;
  }
  problems.push(...await stopAndVerify(cluster, acknowledged));
  if (problems.length > 0) console.error(cluster.lastLines());
  assertEquals(problems.join("\n"), "");
  assertGreaterOrEqual(cluster.roleRequests, ROLE_REQUESTS);
  assertGreater(completed, 50);
  console.log(
    `${cluster.roleRequests} role requests, ${completed} operations completed, ${acknowledged.length} writes in every log`,
  );
});
