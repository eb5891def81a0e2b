/**
 * The named scenarios: each holds. `scenario_seeds_test.ts` tries more seeds, and `scenario_mutants_test.ts` shows that
 * they can fail.
 *
 * @module
 */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { INVARIANTS } from "../../src/sim/checkers/invariants.ts";
import { EXHIBITS } from "../../src/sim/mutants/known_bugs.ts";
import { MUTANTS } from "../../src/sim/mutants/mod.ts";
import { scenario, type ScenarioResult } from "../../src/sim/dsl/scenario.ts";
import { runScenario, scenarioNamed, SCENARIOS } from "../../src/sim/scenarios/mod.ts";
import { goldenFile } from "../../tools/golden.ts";
import goldenText from "./testdata/scenarios.golden" with { type: "text" };

const golden = goldenFile(import.meta, goldenText);

/** The scenarios of which every list of Raft's failures should have one. */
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
  "mixed-mayhem",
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
  "deaf-candidate",
  "clock-chaos",
  "two-candidates",
  "half-cluster",
  "power-off-all",
  "lying-sync",
];

function run(name: string, seed: number): ScenarioResult {
  const found = scenarioNamed(name);
  assert(found !== undefined, `no scenario ${name}`);
  return runScenario(found, seed);
}

function replayOf(name: string, seed: number): string {
  return `drafty sim --scenario ${name} --seed ${seed}`;
}

for (const { name } of SCENARIOS) {
  Deno.test(`scenario ${name} holds`, () => {
    assertEquals(run(name, 1).failure, undefined, replayOf(name, 1));
  });
}

Deno.test("EXHIBITS has a scenario and an invariant for every bug", () => {
  assertEquals(Object.keys(EXHIBITS).sort(), MUTANTS.map(({ name }) => name).sort());
  for (const [bug, { scenario, breaks }] of Object.entries(EXHIBITS)) {
    assert(scenarioNamed(scenario) !== undefined && breaks in INVARIANTS, bug);
  }
});

Deno.test("SCENARIOS has each required scenario, and no name twice", () => {
  const names = SCENARIOS.map((each) => each.name);
  assertEquals(REQUIRED.filter((name) => !names.includes(name)), []);
  assertEquals(new Set(names).size, names.length);
});

Deno.test("runScenario() gives the same trace for the same seed, recorded or not, and another for another", () => {
  const found = scenarioNamed("mixed-mayhem");
  assert(found !== undefined);
  const first = runScenario(found, 1);
  const again = runScenario(found, 1, { records: true });
  assertEquals(again.traceHash, first.traceHash);
  assertEquals(first.lines.length, 0);
  assert(again.lines.length > 100);
  assertNotEquals(runScenario(found, 2).traceHash, first.traceHash);
});

Deno.test("mixed-mayhem does meet its faults and its clients", () => {
  const { faults, operations } = run("mixed-mayhem", 1);
  for (const kind of ["pause", "kill", "partition", "cut"]) assert((faults[kind] ?? 0) > 0, kind);
  assert(operations.ok > 50, `${operations.ok} operations`);
});

Deno.test("expect() tells what was expected and what was seen", () => {
  const wrong = scenario("wrong", { nodes: 1, says: "", source: "" }, (c) => {
    c.elect();
    c.put("x", "1");
    c.expectSame("x", c.get("x"), "2");
  });
  const { failure } = runScenario(wrong, 1);
  assertEquals(failure?.invariant, "expectation");
  golden("unexpected-value", String(failure?.detail));
});

Deno.test("elect() fails when the node cannot be elected", () => {
  const hopeless = scenario("hopeless", { nodes: 3, says: "", source: "" }, (c) => {
    c.crash(1, 2);
    c.elect(3);
  });
  const { failure } = runScenario(hopeless, 1);
  assertEquals(failure?.invariant, "expectation");
  golden("election-failed", failure?.detail ?? "");
});

Deno.test("hold() keeps messages until release(), and drop() loses them until end()", () => {
  let held = 0;
  let dropped = 0;
  const letters = scenario("letters", { nodes: 3, says: "", source: "" }, (c) => {
    c.elect(1);
    const hold = c.hold((_message, from) => from === 1);
    c.advance(120);
    held = hold.count;
    hold.release();
    c.expectSame("what is held", hold.count, 0);
    const drop = c.drop((_message, _from, to) => to === 3);
    c.advance(120);
    dropped = drop.count;
    drop.end();
    c.advance(120);
    c.expectSame("what was dropped since", drop.count, dropped);
  });
  assertEquals(runScenario(letters, 1).failure, undefined);
  assert(held >= 4 && dropped >= 2, `${held} held, ${dropped} dropped`);
});
