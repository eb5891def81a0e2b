import { assert, assertRejects } from "@std/assert";
import fc from "../support/fast_check.ts";
import { RAFT_RULES, type Rules } from "../../src/raft/mod.ts";
import { ELECTION_MAX_MS } from "../support/raft/harness.ts";
import { arbitraryActions, ScheduleRunner, WEIGHTS } from "./schedule_runner.ts";
import { slowTest } from "../support/slow.ts";

const ACTIONS = arbitraryActions(WEIGHTS);

interface RunStats {
  committed: number;
  terms: number;
}

/** Returns activity counts, so that callers can detect a vacuous run. */
async function runSchedules(sizes: readonly number[], runs: number): Promise<RunStats> {
  const stats = { committed: 0, terms: 0 };
  await fc.assert(scheduleProperty(sizes, RAFT_RULES, stats), { numRuns: runs });
  return stats;
}

function scheduleProperty(sizes: readonly number[], rules: Rules, stats: RunStats) {
  return fc.property(fc.constantFrom(...sizes), fc.nat(1_000_000), ACTIONS, (size, seed, actions) => {
    const runner = new ScheduleRunner(size, seed, rules);
    for (const action of actions) runner.do(action);
    runner.converge(10 * ELECTION_MAX_MS);
    stats.committed += runner.invariants.committedCount;
    stats.terms += runner.invariants.terms;
  });
}

slowTest("random schedules of 3 and 5 servers keep all invariants and converge after healing", async () => {
  const { committed, terms } = await runSchedules([3, 5], 250);
  assert(committed > 250 * 5, `only ${committed} entries were committed`);
  assert(terms > 250, `only ${terms} leaders were elected`);
});

Deno.test("random schedules of 1, 2, 4 and 7 servers keep all invariants", async () => {
  const { committed } = await runSchedules([1, 2, 4, 7], 60);
  assert(committed > 60 * 5, `only ${committed} entries were committed`);
});

/**
 * Broken rules that the schedules must catch. Those that need thousands of schedules are left to the
 * simulator and the tests in `paper/`.
 */
const MUTANTS: { [name: string]: Partial<Rules> } = {
  "half of the servers are a quorum": { quorum: (voterCount) => Math.ceil(voterCount / 2) },
  "a voter grants every vote": { mayVoteFor: () => true },
  "any log may win": { isUpToDate: () => true },
  "conflicts are kept": { conflicts: () => false },
  "a follower acknowledges its whole log": { matchIndexAfter: (_prev, _count, lastLogIndex) => lastLogIndex },
  "a follower does not clamp leaderCommit": { followerCommitIndex: (leaderCommit) => leaderCommit },
  "one replica is enough to commit": { quorumIndex: (indexes) => Math.max(...indexes) },
  "a new leader serves reads immediately": { mayServeReads: () => true },
  "a new term keeps the old vote": { votedForInNewTerm: (votedFor) => votedFor },
  "higher terms are not adopted": { adoptsTerm: () => false },
  "a candidate does not record its own vote": { voteOfCandidate: () => 0 },
};

for (const [name, rules] of Object.entries(MUTANTS)) {
  slowTest(`random schedules catch the mutant: ${name}`, async () => {
    const mutant = { ...RAFT_RULES, ...rules };
    const property = scheduleProperty([2, 3, 4, 5], mutant, { committed: 0, terms: 0 });
    // Failure is expected, so skip shrinking. The fixed seed makes it deterministic.
    const run = () => fc.assert(property, { numRuns: 200, seed: 7, endOnFailure: true });
    await assertRejects(run, Error, "Property failed", "the mutant survived 200 schedules");
  });
}
