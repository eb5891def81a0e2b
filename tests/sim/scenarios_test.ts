/**
 * Every named scenario passes. `scenario_seeds_test.ts` tries more seeds, and `scenario_mutants_test.ts`
 * shows that they can fail.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { INVARIANTS } from "../../sim/checkers/invariants.ts";
import { RAFT_RULES } from "../../src/raft/mod.ts";
import { PAPER_RULES } from "../../src/raft/rules.ts";
import { KNOWN_BUGS } from "../../sim/mutants/known_bugs.ts";
import { MUTANTS } from "../../sim/mutants/mod.ts";
import { scenario, type ScenarioResult } from "../../sim/dsl/scenario.ts";
import { findScenario, runScenario, SCENARIOS } from "../../sim/scenarios/mod.ts";
import { goldenFile } from "../support/golden.ts";
import goldenText from "./testdata/scenarios.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, goldenText);

/** Well-known Raft failure modes that must each have a scenario. */
const REQUIRED = [
  "ack-before-fsync",
  "vote-amnesia",
  "paused-leader-read",
  "stopped-follower-age",
  "readindex-retry-race",
  "new-leader-read",
  "figure-7",
  "figure-8",
  "retry-duplicate",
  "proxy-loop",
  "restart-empty-read",
  "mixed-faults",
  "torn-tail",
  "reordered-append",
  "mid-log-flip",
  "missing-dirfsync",
  "disk-full",
  "disk-full-everywhere",
  "hung-disk-leader",
  "length-field-flip",
  "eio-everywhere",
  "snapshot-log-gap",
  "install-log-gap",
  "torn-snapshot",
  "damaged-snapshot",
  "two-snapshots",
  "wiped-disk",
  "new-cluster",
  "quorum-bridge",
  "quorum-bridge-of-five",
  "remove-in-partition",
  "removed-node-nag",
  "send-only-candidate",
  "clock-chaos",
  "two-candidates",
  "half-cluster",
  "power-off-all",
  "lying-sync",
];

function run(name: string, seed: number): ScenarioResult {
  const found = findScenario(name);
  assert(found !== undefined, `no scenario ${name}`);
  return runScenario(found, seed);
}

function replayCommand(name: string, seed: number): string {
  return `deno task sim --scenario ${name} --seed ${seed}`;
}

for (const { name } of SCENARIOS) {
  Deno.test(`scenario ${name} passes`, () => {
    assertEquals(run(name, 1).failure, undefined, replayCommand(name, 1));
  });
}

Deno.test("KNOWN_BUGS has a scenario and an invariant for every mutant", () => {
  assertEquals(Object.keys(KNOWN_BUGS).sort(), MUTANTS.map(({ name }) => name).sort());
  for (const [bug, { scenario, violates }] of Object.entries(KNOWN_BUGS)) {
    assert(findScenario(scenario) !== undefined && violates in INVARIANTS, bug);
  }
});

// `scenario_mutants_test.ts` checks that each mutant's scenario catches it.
Deno.test("every Raft rule has a mutant, and each of the paper's has one that changes nothing else", () => {
  const broken = MUTANTS.flatMap(({ rules = {} }) => Object.keys(rules));
  assertEquals(Object.keys(RAFT_RULES).filter((rule) => !broken.includes(rule)), []);
  const brokenAlone = MUTANTS.filter(({ hooks }) => !hooks).map(({ rules = {} }) =>
    Object.keys(rules).join()
  );
  assertEquals(Object.keys(PAPER_RULES).filter((rule) => !brokenAlone.includes(rule)), []);
});

Deno.test("SCENARIOS has every required scenario and no duplicate names", () => {
  const names = SCENARIOS.map((each) => each.name);
  assertEquals(REQUIRED.filter((name) => !names.includes(name)), []);
  assertEquals(new Set(names).size, names.length);
});

slowTest("runScenario()'s trace depends on the seed but not on recording", () => {
  const found = findScenario("mixed-faults");
  assert(found !== undefined);
  const first = runScenario(found, 1);
  const again = runScenario(found, 1, { recordTrace: true });
  assertEquals(again.traceHash, first.traceHash);
  assertEquals(first.lines.length, 0);
  assert(again.lines.length > 100);
  assertNotEquals(runScenario(found, 2).traceHash, first.traceHash);
});

slowTest("mixed-faults injects its faults and completes client operations", () => {
  const { faults, operations } = run("mixed-faults", 1);
  for (const kind of ["pause", "kill", "partition", "cut"]) assert((faults[kind] ?? 0) > 0, kind);
  assert(operations.ok > 50, `${operations.ok} operations`);
});

Deno.test("expectEqual() reports the expected and actual values", () => {
  const wrong = scenario("wrong", { nodes: 1, description: "", source: "" }, (c) => {
    c.elect();
    c.put("x", "1");
    c.expectEqual("x", c.get("x"), "2");
  });
  const { failure } = runScenario(wrong, 1);
  assertEquals(failure?.invariant, "expectation");
  golden("unexpected-value", String(failure?.detail));
});

Deno.test("elect() fails when the node cannot be elected", () => {
  const hopeless = scenario("hopeless", { nodes: 3, description: "", source: "" }, (c) => {
    c.crash(1, 2);
    c.elect(3);
  });
  const { failure } = runScenario(hopeless, 1);
  assertEquals(failure?.invariant, "expectation");
  golden("election-failed", failure?.detail ?? "");
});

Deno.test("hold() delays messages until release(), and drop() discards them until stop()", () => {
  let held = 0;
  let dropped = 0;
  const interception = scenario("interception", { nodes: 3, description: "", source: "" }, (c) => {
    c.elect(1);
    const hold = c.hold((_message, from) => from === 1);
    c.advance(120);
    held = hold.count;
    hold.release();
    c.expectEqual("held messages", hold.count, 0);
    const drop = c.drop((_message, _from, to) => to === 3);
    c.advance(120);
    dropped = drop.count;
    drop.stop();
    c.advance(120);
    c.expectEqual("dropped messages", drop.count, dropped);
  });
  assertEquals(runScenario(interception, 1).failure, undefined);
  assert(held >= 4 && dropped >= 2, `${held} held, ${dropped} dropped`);
});
