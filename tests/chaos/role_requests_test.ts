/**
 * People at the consoles of a loaded cluster want other roles all the time: nothing is lost, and what clients see is one
 * consistent store. `DRAFTY_WISHES` says how often.
 *
 * @module
 */
import { assertEquals, assertGreater, assertGreaterOrEqual } from "@std/assert";
import { TestCluster } from "./cluster.ts";
import { CONSOLE_FAULTS } from "./faults.ts";
import { testOnProcesses } from "./registration.ts";
import { endCluster, runRound } from "./round.ts";
import type { Acknowledged } from "./stored_logs.ts";

const VARIABLE = "DRAFTY_WISHES";
const mayAsk = (await Deno.permissions.query({ name: "env", variable: VARIABLE })).state === "granted";
const WISHES = Number(mayAsk && Deno.env.get(VARIABLE) || 100);
const ROUND_MS = 5_000;

testOnProcesses(`after ${WISHES} wishes for other roles every acknowledged write is there`, async () => {
  await using cluster = await TestCluster.start();
  const acknowledged: Acknowledged[] = [];
  // Several hands: each rests now and then.
  const hands = { one: CONSOLE_FAULTS, two: CONSOLE_FAULTS, three: CONSOLE_FAULTS, four: CONSOLE_FAULTS };
  const problems: string[] = [];
  let answered = 0;
  for (let round = 1; cluster.wishes < WISHES && problems.length === 0; round++) {
    const options = {
      cluster,
      seed: round,
      name: `${round}`,
      durationMs: ROUND_MS,
      hasStrace: false,
      acknowledged,
    };
    const { violations, operations } = await runRound({ ...options, hands });
    problems.push(...violations);
    answered += operations.ok;
  }
  problems.push(...await endCluster(cluster, acknowledged));
  if (problems.length > 0) console.error(cluster.lastLines());
  assertEquals(problems.join("\n"), "");
  assertGreaterOrEqual(cluster.wishes, WISHES);
  assertGreater(answered, 50);
  console.log(
    `${cluster.wishes} wishes, ${answered} operations answered, ${acknowledged.length} writes in every log`,
  );
});
