/** The `deno task sim` command line. */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { ClosedPipe } from "../../src/cli/terminal/io.ts";
import { main } from "../../sim/cli/main.ts";
import { KNOWN_BUGS } from "../../sim/mutants/known_bugs.ts";
import { MUTANTS } from "../../sim/mutants/mod.ts";
import { SCENARIOS } from "../../sim/scenarios/mod.ts";
import { invariantTitle } from "../../sim/report/report.ts";
import { assertSnakeCase, capture, permitted, SILENT_IO } from "../support/cli/capture.ts";
import { goldenFile } from "../support/golden.ts";
import { runSim } from "./command_line.ts";
import expected from "./testdata/sim_command_slow.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const writing = await permitted("write", "read");

/** Removes timestamps, which shift whenever the simulator or the protocol changes. */
const stripTimes = (text: string) => text.replace(/^ +\d+\.\d{3} s/gm, " ".repeat(8)).trimEnd();

/** The output before the fault table, with every measurement replaced by N. The seed counts are kept. */
function summary(out: string): string[] {
  const [heading = "", totals = ""] = out.split("\n\n");
  const [seeds = "", ...measurements] = totals.split("\n");
  return [
    heading,
    seeds,
    ...measurements.map((line) => line.replace(/\d[\d.,]*( (ms|s|min)\b)?/g, "N").replaceAll("N N", "N")),
  ];
}

Deno.test("deno task sim --json prints exactly one object with the totals", async () => {
  const { exitCode, out, err } = await runSim("--seed", "1", "--seeds", "3", "--json");
  assertEquals([exitCode, err], [0, ""]);
  const report = JSON.parse(out);
  assertEquals(
    Object.keys(report).sort(),
    ["failed", "failures", "faults", "fenced_writes", "operations", "seeds", "simulated_ms", "wall_ms"],
  );
  assertEquals([report.seeds, report.failed, report.failures], [3, 0, []]);
  assert(report.simulated_ms > 3 * 15_000 && report.wall_ms > 0 && report.operations > 0);
  assertSnakeCase(report);
  assert(report.faults.duplicated > 0);
});

Deno.test("deno task sim --json reports the failing seed and invariant and exits with 1", async () => {
  const { exitCode, out } = await runSim("--bug", "commits-on-one", "--json");
  const report = JSON.parse(out);
  assertEquals(exitCode, 1);
  assertEquals(report.failures, [{ seed: 1, invariant: "committed-on-quorum" }]);
  assertEquals([report.seeds, report.failed], [1, 1]);
});

Deno.test("deno task sim --storm raises the fault rate and applies only to random runs", async () => {
  const { exitCode, out } = await runSim("--storm", "--seed", "2", "--json");
  const { faults, simulated_ms } = JSON.parse(out);
  assertEquals(exitCode, 0);
  assert(faults.stop * 60_000 / simulated_ms > 100, out);
  for (const other of [["--scenario", "figure-8"], ["--bug", "votes-twice"], ["--mutants"]]) {
    const rejected = await runSim("--storm", ...other);
    assertEquals(rejected.exitCode, 2);
    golden(`storm${other[0]}`, rejected.err);
  }
});

Deno.test("deno task sim --seed runs that one seed and shows speed, time, operations and faults", async () => {
  const { exitCode, out } = await runSim("--seed", "1");
  assertEquals(exitCode, 0);
  golden("one-seed", summary(out));
  assertMatch(out, /message \w+ {2,}\d/);
});

Deno.test("deno task sim picks a random first seed and prints it", async () => {
  const { out } = await runSim("--seeds", "2");
  golden("random-seed", out.split("\n")[0]!.replace(/\d{2,}/, "N"));
});

Deno.test("deno task sim --bug --seeds reports the failure and a command that reproduces it", async () => {
  const { exitCode, out } = await runSim("--bug", "commits-on-one", "--seeds", "50");
  assertEquals(exitCode, 1);
  const [heading = "", shrinking = "", report = ""] = out.split("\n\n");
  golden("failing-seed", [heading, shrinking.replace(/\d+/g, "N"), ...report.split("\n").slice(-1)]);
  assertMatch(shrinking, /seed 1\b.*\b0\b/, "shrinks to no faults");
  const [, replay = ""] = /deno task sim (--seed .*)\n/.exec(out) ?? [];
  assertStringIncludes(out, `deno task start playground ${replay}\n`);
  const again = await runSim(...replay.split(" "));
  assertEquals(again.exitCode, 1);
  assertStringIncludes(again.out, '"committed-on-quorum"');
});

/** Bugs whose reports make no sense if the line that shows the cause is omitted. */
const GOLDEN_BUGS = [
  "ttl-cut-short",
  "renewal-ignored",
  "watch-skips",
  "sync-lies",
  "time-by-one-clock",
  "no-range-checks",
  "batch-split-in-transit",
  "syncs-after-sending",
  "ack-survives-reregistration",
  "old-incarnation-counts",
  "level-raised-early",
];

// This is also the only test of the known bugs on seed 1. `scenario_mutants_test.ts` tries other seeds.
Deno.test("deno task sim --bug shows each bug's cause and violated invariant in at most 30 lines", async () => {
  for (const [bug, { scenario, violates }] of Object.entries(KNOWN_BUGS)) {
    const { exitCode, out } = await runSim("--bug", bug);
    assertEquals(exitCode, 1, bug);
    const lines = out.trimEnd().split("\n");
    assert(lines.length <= 30, `${bug} takes ${lines.length} lines`);
    assertStringIncludes(out, `\nscenario ${scenario}: `);
    assertStringIncludes(out, ` ${invariantTitle(violates)}: `, bug);
    if (GOLDEN_BUGS.includes(bug)) golden(`bug-${bug}`, stripTimes(out));
  }
});

Deno.test("deno task sim --help describes the options", async () => {
  golden("help", (await runSim("--help")).out);
});

Deno.test("deno task sim --scenario prints the scenario's events", async () => {
  const { exitCode, out } = await runSim("--scenario", "figure-8");
  assertEquals(exitCode, 0);
  golden("figure-8", stripTimes(out));
});

Deno.test("deno task sim --bug reports when no seed detects the bug", async () => {
  const { exitCode, out } = await runSim("--bug", "votes-twice", "--seed", "1");
  assertEquals(exitCode, 0);
  golden("bug-not-detected", out.split("\n").filter((line) => line.includes("votes-twice")));
});

Deno.test("deno task sim --nodes runs a cluster of that size", async () => {
  for (const nodes of ["1", "7"]) {
    const { exitCode, out } = await runSim("--nodes", nodes, "--seed", "1");
    assertEquals(exitCode, 0, out);
    assertStringIncludes(out, nodes === "1" ? "seed 1, 1 node\n" : "seed 1, 7 nodes\n");
  }
});

Deno.test("deno task sim --bug list and --scenario list are complete", async () => {
  const bugs = (await runSim("--bug", "list")).out;
  for (const { name, summary } of MUTANTS) {
    assertStringIncludes(bugs.replaceAll(/ +/g, " "), `\n ${name} ${summary}\n`);
  }
  golden("bug-list-end", bugs.split("\n\n").slice(-3).join("\n\n"));
  const listed = JSON.parse((await runSim("--bug", "list", "--json")).out);
  assertEquals(listed[0], {
    bug: "votes-twice",
    description: MUTANTS[0]?.summary,
    group: "Leader election",
    classic: true,
    section: "Raft §5.2",
    scenario: "one-vote",
    violates: '"one-vote-per-term"',
  });
  const scenarios = (await runSim("--scenario", "list")).out;
  for (const { name, description } of SCENARIOS) {
    assertStringIncludes(scenarios, `${name}\n    ${description}`);
  }
});

Deno.test("deno task sim --scenario runs a scenario on several seeds", async () => {
  const { exitCode, out } = await runSim("--scenario", "figure-8", "--seed", "1", "--seeds", "2");
  assertEquals(exitCode, 0, out);
  golden("scenario-seeds", summary(out));
});

Deno.test("deno task sim rejects invalid arguments and suggests a fix", async () => {
  const cases = [
    ["--bug", "vote-twice"],
    ["--scenario", "figure8"],
    ["--nodes", "8"],
    ["--nodes", "0"],
    ["--seed", "-1"],
    ["--seeds", "1e3"],
    ["--seeds", "0"],
    ["--scenario", "figure-8", "--nodes", "3"],
    ["--trace", "x", "--seeds", "5"],
    ["--mutants", "--seed", "1"],
    ["extra"],
  ];
  for (const args of cases) {
    const { exitCode, out, err } = await runSim(...args);
    assertEquals([exitCode, out], [2, ""], args.join(" "));
    golden(`sim ${args.join(" ")}`, err);
  }
});

Deno.test({
  name: writing.named("deno task sim --trace writes a readable trace followed by its hash"),
  ignore: !writing.isAllowed,
  fn: async () => {
    const directory = await Deno.makeTempDir();
    try {
      const path = `${directory}/trace.txt`;
      const files = { save: (path: string, bytes: Uint8Array) => Deno.writeFileSync(path, bytes) };
      assertEquals((await capture(main, files, ["--seed", "5", "--trace", path])).exitCode, 0);
      const lines = (await Deno.readTextFile(path)).trimEnd().split("\n");
      assert(lines.length > 500);
      golden("first-trace-line", lines[0] ?? "");
      assertMatch(lines.at(-1) ?? "", /^trace hash [0-9a-f]{16}$/);
      const failed = await capture(main, files, ["--bug", "votes-twice", "--trace", path]);
      assertEquals(failed.exitCode, 1);
      assertMatch(await Deno.readTextFile(path), /node \d.*node \d.*vote.*term 1/i);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
});

Deno.test("a failing seed exits with 1 even if stdout is closed", async () => {
  const out = () => {
    throw new ClosedPipe();
  };
  for (const more of [[], ["--each"]]) {
    assertEquals(
      await main(["--bug", "commits-on-one", "--seed", "1", ...more], { ...SILENT_IO, out }),
      1,
    );
  }
});

Deno.test("--each and --json are either honoured or rejected, never ignored", async () => {
  assertEquals(JSON.parse((await runSim("--scenario", "figure-8", "--seed", "4", "--each")).out).seed, 4);
  assertEquals(JSON.parse((await runSim("--scenario", "list", "--json")).out).length, SCENARIOS.length);
  const { exitCode, err } = await runSim("--seed", "1", "--each", "--trace", "trace.txt");
  assertEquals(exitCode, 2);
  golden("trace-and-each", err);
});

Deno.test("deno task sim --trace - writes to stdout instead of a file", async () => {
  const saved: string[] = [];
  const args = ["--scenario", "figure-8", "--trace", "-"];
  const { out } = await capture(main, { save: (path) => void saved.push(path) }, args);
  assertEquals(saved, []);
  assertMatch(out, /^trace hash [0-9a-f]{16}$/m);
  golden("trace-and-json", (await runSim(...args, "--json")).err);
});
