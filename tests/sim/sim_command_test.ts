/**
 * `drafty sim` as people and programs call it.
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { ClosedPipe } from "../../src/cli/terminal/io.ts";
import { main } from "../../src/cli/main.ts";
import { EXHIBITS } from "../../src/sim/mutants/known_bugs.ts";
import { MUTANTS } from "../../src/sim/mutants/mod.ts";
import { SCENARIOS } from "../../src/sim/scenarios/mod.ts";
import { titleOf } from "../../src/sim/report/report.ts";
import { assertSpelling, permitted, run, runWith, SILENT_IO } from "../cli/capture.ts";

const writing = await permitted("write", "read");

Deno.test("drafty sim --json prints exactly one object with the sums", async () => {
  const { exitCode, out, err } = await run("sim", "--seed", "1", "--seeds", "3", "--json");
  assertEquals([exitCode, err], [0, ""]);
  const report = JSON.parse(out);
  assertEquals(
    Object.keys(report).sort(),
    ["failed", "failures", "faults", "operations", "seeds", "simulated_ms", "wall_ms"],
  );
  assertEquals([report.seeds, report.failed, report.failures], [3, 0, []]);
  assert(report.simulated_ms > 3 * 15_000 && report.wall_ms > 0 && report.operations > 0);
  assertSpelling(report);
  assert(report.faults.duplicated > 0);
});

Deno.test("drafty sim --json with a bug names the seed and the broken promise, exit 1", async () => {
  const { exitCode, out } = await run("sim", "--bug", "commits-on-one", "--json");
  const report = JSON.parse(out);
  assertEquals(exitCode, 1);
  assertEquals(report.failures, [{ seed: 1, invariant: "committed-on-quorum" }]);
  assertEquals([report.seeds, report.failed], [1, 1]);
});

Deno.test("drafty sim --storm lets faults strike more often than a usual seed can, and is for seeds only", async () => {
  const { exitCode, out } = await run("sim", "--storm", "--seed", "2", "--json");
  const { faults, simulated_ms } = JSON.parse(out);
  assertEquals(exitCode, 0);
  assert(faults.stop * 60_000 / simulated_ms > 100, out);
  for (const other of [["--scenario", "figure-8"], ["--bug", "votes-twice"], ["--mutants"]]) {
    const refused = await run("sim", "--storm", ...other);
    assertEquals(refused.exitCode, 2);
    assertStringIncludes(refused.err, "--storm does not go with");
  }
});

Deno.test("drafty sim --seed runs that one seed and shows speed, time, operations and faults", async () => {
  const { exitCode, out } = await run("sim", "--seed", "1");
  assertEquals(exitCode, 0);
  assertMatch(out, /^seed 1\n/);
  assertMatch(out, /seeds +1, 0 failed\n/);
  assertMatch(out, /seeds per second/);
  assertMatch(out, /simulated in .* times as fast as real time/);
  assertMatch(out, /operations +\d+ answered, \d+ with an unknown outcome/);
  assertMatch(out, /message repeated +│/);
});

Deno.test("drafty sim draws the first seed by chance and prints it", async () => {
  const { out } = await run("sim", "--seeds", "2");
  assertMatch(out, /^2 seeds from \d+\n/);
});

Deno.test("drafty sim --bug with seeds tells the story of a failure and how to see it again", async () => {
  const { exitCode, out } = await run("sim", "--bug", "commits-on-one", "--seeds", "50");
  assertEquals(exitCode, 1);
  assertStringIncludes(out, "bug commits-on-one: what any one node has is committed");
  assertMatch(out, /seed 1 breaks "committed-on-quorum"; it takes 0 of \d+ faults \(shrunk in \d+ runs\)/);
  assertMatch(out, /\nThis breaks "committed-on-quorum": .* \(Raft §5\.3\)/);
  const [, replay = ""] = /To see it again: drafty (.*)\n/.exec(out) ?? [];
  const again = await run(...replay.split(" "));
  assertEquals(again.exitCode, 1);
  assertStringIncludes(again.out, 'breaks "committed-on-quorum"');
});

/** Lines without which these stories would not explain their ends. */
const DEEDS: Readonly<Record<string, string>> = {
  "ttl-cut-short": 'set "x" = "1" with a TTL of 4 s',
  "renewal-forgotten": "renew lease 3",
  "watch-skips": 'but the next change is entry 4 (set "x" = "b")',
  "sync-lies": "node 1 starts with no entries",
  "time-by-one-clock": "has its clock set",
  "believes-any-number": "a damaged heartbeat, with term 9007199254740991",
  "batch-parted-on-its-way": "node 1 to node 2: append entries 3 to 4",
  "syncs-after-sending": "to node 1: I have your log of term 1 up to entry 3",
  "stale-life-counts": "what node 4 said before it lost its disk",
  "earlier-life-counts": "node 1 has committed up to entry 5",
  "level-raised-early": "has raised the log to version 9.0.0",
};

Deno.test("drafty sim --bug shows each bug on a page, with the deed and the promise", async () => {
  for (const [bug, { scenario, breaks }] of Object.entries(EXHIBITS)) {
    const { exitCode, out } = await run("sim", "--bug", bug);
    assertEquals(exitCode, 1, bug);
    const lines = out.trimEnd().split("\n");
    assert(lines.length <= 30, `${bug} takes ${lines.length} lines`);
    assertStringIncludes(out, `\nscenario ${scenario}: `);
    assertStringIncludes(out, `\nThis breaks ${titleOf(breaks)}: `, bug);
    assertStringIncludes(out, DEEDS[bug] ?? "", bug);
  }
});

Deno.test("drafty sim --columns shows the nodes side by side, and their logs", async () => {
  const { out } = await run("sim", "--bug", "commits-old-terms", "--columns");
  assertMatch(out, /\n {10}node 1 +node 2 +node 3 +node 4 +node 5\n/);
  assertMatch(out, /\n +log +\(down\) +[1 ]+\| +[1 ]+\| +[1 ]+\| +[1 |]+ 2 4\n/);
});

Deno.test("drafty sim --scenario tells what happens in it", async () => {
  const { exitCode, out } = await run("sim", "--scenario", "figure-8");
  assertEquals(exitCode, 0);
  assertMatch(out, /^scenario figure-8: an entry of an old term is never committed by counting/);
  assertMatch(out, /node 5 goes from candidate to leader in term 2/);
  assertStringIncludes(out, "So it is: every promise has held.");
});

Deno.test("drafty sim --bug says so when the seeds do not show the bug", async () => {
  const { exitCode, out } = await run("sim", "--bug", "votes-twice", "--seed", "1");
  assertEquals(exitCode, 0);
  assertStringIncludes(out, "bug votes-twice was not noticed");
});

Deno.test("drafty sim --nodes runs a cluster of that size", async () => {
  for (const nodes of ["1", "7"]) {
    const { exitCode, out } = await run("sim", "--nodes", nodes, "--seed", "1");
    assertEquals(exitCode, 0, out);
    assertStringIncludes(out, nodes === "1" ? "seed 1, 1 node\n" : "seed 1, 7 nodes\n");
  }
});

Deno.test("drafty sim --bug list and --scenario list show all there is", async () => {
  const bugs = (await run("sim", "--bug", "list")).out;
  for (const { name } of MUTANTS) assertStringIncludes(bugs, `\n${name} `);
  assertMatch(bugs, /\ncommits-old-terms +Raft §5\.4\.2, Figure 8 +figure-8 +Leader Completeness\n/);
  const listed = JSON.parse((await run("sim", "--bug", "list", "--json")).out);
  assertEquals(listed[0], {
    bug: "votes-twice",
    section: "Raft §5.2",
    scenario: "one-vote",
    breaks: '"one-vote-per-term"',
  });
  const scenarios = (await run("sim", "--scenario", "list")).out;
  for (const { name, says } of SCENARIOS) assertStringIncludes(scenarios, `${name}\n    ${says}`);
});

Deno.test("drafty sim --scenario plays a scenario on its seeds", async () => {
  const { exitCode, out } = await run("sim", "--scenario", "figure-8", "--seeds", "2");
  assertEquals(exitCode, 0, out);
  assertStringIncludes(out, "scenario figure-8: ");
  assertMatch(out, /seeds +2, 0 failed/);
});

Deno.test("drafty sim refuses what makes no sense, and says what would", async () => {
  const cases: readonly [readonly string[], string][] = [
    [["--bug", "vote-twice"], "--bug vote-twice is not known; did you mean votes-twice?"],
    [["--scenario", "figure8"], "--scenario figure8 is not known; did you mean figure-8?"],
    [["--nodes", "8"], "--nodes 8 is not a whole number from 1 to 7"],
    [["--nodes", "0"], "--nodes 0 is not a whole number from 1 to 7"],
    [["--seed", "-1"], "--seed -1 is not a whole number from 0"],
    [["--seeds", "1e3"], "--seeds 1e3 is not a whole number from 1"],
    [["--seeds", "0"], "--seeds 0 is not a whole number from 1"],
    [["--scenario", "figure-8", "--nodes", "3"], "--nodes does not go with --scenario"],
    [["--trace", "x", "--seeds", "5"], "--trace writes the trace of one run"],
    [["--mutants", "--seed", "1"], "--seed does not go with --mutants"],
    [["extra"], 'sim takes no "extra"'],
  ];
  for (const [args, message] of cases) {
    const { exitCode, out, err } = await run("sim", ...args);
    assertEquals([exitCode, out], [2, ""], args.join(" "));
    assertStringIncludes(err, message);
  }
});

Deno.test({
  name: writing.named("drafty sim --trace writes the run in sentences, with its hash at the end"),
  ignore: !writing.isAllowed,
  fn: async () => {
    const directory = await Deno.makeTempDir();
    try {
      const path = `${directory}/trace.txt`;
      const files = { save: Deno.writeFileSync };
      assertEquals((await runWith(files, "sim", "--seed", "5", "--trace", path)).exitCode, 0);
      const lines = (await Deno.readTextFile(path)).trimEnd().split("\n");
      assert(lines.length > 500);
      assertMatch(lines[0] ?? "", /^ +0\.000 s {2}node 1 starts with no entries in term 0$/);
      assertMatch(lines.at(-1) ?? "", /^trace hash [0-9a-f]{16}$/);
      const told = await runWith(files, "sim", "--bug", "votes-twice", "--trace", path);
      assertEquals(told.exitCode, 1);
      assertStringIncludes(await Deno.readTextFile(path), "you have my vote for term 1");
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});

Deno.test("a seed that fails gives exit code 1, also when nobody reads any more", async () => {
  const out = () => {
    throw new ClosedPipe();
  };
  for (const more of [[], ["--each"]]) {
    assertEquals(
      await main(["sim", "--bug", "commits-on-one", "--seed", "1", ...more], { ...SILENT_IO, out }),
      1,
    );
  }
});

Deno.test("--each and --json are heeded or refused, and never passed over", async () => {
  assertEquals(JSON.parse((await run("sim", "--scenario", "figure-8", "--seed", "4", "--each")).out).seed, 4);
  assertEquals(JSON.parse((await run("sim", "--scenario", "list", "--json")).out).length, SCENARIOS.length);
  const { exitCode, err } = await run("sim", "--seed", "1", "--each", "--trace", "trace.txt");
  assertEquals([exitCode, err], [2, "drafty: --trace does not go with --each; leave one out\n"]);
});

Deno.test("drafty sim --trace - prints the trace, and makes no file of that name", async () => {
  const saved: string[] = [];
  const args = ["sim", "--scenario", "figure-8", "--trace", "-"];
  const { out } = await runWith({ save: (path) => void saved.push(path) }, ...args);
  assertEquals(saved, []);
  assertMatch(out, /^trace hash [0-9a-f]{16}$/m);
  assertStringIncludes((await run(...args, "--json")).err, "both take standard output");
});
