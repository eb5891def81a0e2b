import { assertEquals, assertThrows } from "@std/assert";
import { EXIT_CODES, toErrorReport } from "../../../src/cli/errors.ts";
import { toNodeExit } from "../../../src/node/lifecycle/fatal_errors.ts";
import { InvariantChecker, InvariantError } from "../../../src/raft/integrity/assertions.ts";
import { ServerState } from "../../../src/raft/state.ts";
import { findScenario, runScenario } from "../../../sim/scenarios/mod.ts";
import { goldenFile } from "../../support/golden.ts";
import { createRaftOptions } from "../../support/replica/options.ts";
import { logOf } from "../../support/raft/messages.ts";
import expected from "./testdata/assertions.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** A follower in term 2 with three entries, two of them committed. */
function createState(): ServerState {
  const start = { index: 0, term: 0 };
  return new ServerState(createRaftOptions([1, 2, 3]), {
    hardState: { currentTerm: 2, votedFor: 0 },
    base: start,
    snapshot: start,
    entries: logOf(1, 2, 2),
    commitIndex: 2,
    diskState: "intact",
  }, 0);
}

const VIOLATIONS: [name: string, invariant: string, corrupt: (state: ServerState) => void][] = [
  ["term-decreases", "termMonotonic", (state) => state.currentTerm--],
  ["commit-decreases", "commitMonotonic", (state) => state.commitIndex--],
  ["commit-beyond-log", "committedRetained", (state) => state.commitIndex = 4],
  ["committed-truncated", "committedRetained", (state) => state.truncateAfter(1)],
  [
    "conflicting-snapshot",
    "committedRetained",
    (state) => state.installSnapshot({ index: 2, term: 1 }, state.configuration),
  ],
  ["applied-uncommitted", "appliedCommitted", (state) => state.lastApplied = 3],
  ["applying-uncommitted", "appliedCommitted", (state) => state.applyingIndex = 3],
];

for (const [name, invariant, corrupt] of VIOLATIONS) {
  Deno.test(`a violated invariant is reported as an internal error: ${name}`, () => {
    const state = createState();
    const checker = new InvariantChecker(state);
    const error = assertThrows(() => {
      corrupt(state);
      checker.check("message");
    }, InvariantError);
    const { exitCode, message } = toErrorReport(toNodeExit(error).error);
    assertEquals([error.invariant, exitCode], [invariant, EXIT_CODES.internal]);
    golden(name, message);
  });
}

for (const field of ["currentTerm", "commitIndex"] as const) {
  Deno.test(`${field} is compared with its latest value`, () => {
    const state = createState();
    const checker = new InvariantChecker(state);
    state[field]++;
    checker.check("message");
    state[field]--;
    assertThrows(() => checker.check("message"), InvariantError);
  });
}

Deno.test("an assertion stops the node, and the simulator counts the mutant as caught", () => {
  const rules = { rejoinTerm: () => 0 };
  const mutant = { name: "term-reset", summary: "rejoins in term 0", origin: "this test", rules };
  const scenario = findScenario("moved-cluster");
  const failure = scenario && runScenario(scenario, 1, { mutant }).failure;
  assertEquals([failure?.invariant, failure?.detail.includes(InvariantError.name)], ["no-crash", true]);
});
