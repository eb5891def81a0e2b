/** Random schedules with membership changes, leadership transfers and follower reads. */
import { assert, assertRejects } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { RAFT_RULES, type Rules } from "../../../src/raft/mod.ts";
import { ELECTION_MAX_MS } from "../../support/raft/harness.ts";
import { arbitraryActions, ScheduleRunner, WEIGHTS } from "../schedule_runner.ts";
import { slowTest } from "../../support/slow.ts";

const ACTIONS = arbitraryActions({
  ...WEIGHTS,
  register: 6,
  deregister: 4,
  move: 1,
  transfer: 3,
  readAny: 5,
});

const RUNS = 60;

interface RunStats {
  committed: number;
  /** Committed configuration entries. */
  changes: number;
  promotions: number;
}

function scheduleProperty(rules: Rules, stats: RunStats) {
  return fc.property(fc.constantFrom(2, 3), fc.nat(1_000_000), ACTIONS, (size, seed, actions) => {
    const runner = new ScheduleRunner(size, seed, rules, 2);
    for (const action of actions) runner.do(action);
    // Repeat, because promotion takes several heartbeats of digest comparison.
    for (let round = 0; round < 5; round++) runner.converge(30 * ELECTION_MAX_MS);
    stats.committed += runner.invariants.committedCount;
    const leader = runner.cluster.server(runner.cluster.leaders[0] ?? 1);
    const changes = leader.log.filter(({ kind }) => kind === "configuration");
    stats.changes += changes.length;
    if (leader.view.configuration.members.some(({ id, role }) => id > size && role === "voter")) {
      stats.promotions++;
    }
  });
}

slowTest(
  "random schedules with membership changes keep all invariants and converge after healing",
  async () => {
    const stats = { committed: 0, changes: 0, promotions: 0 };
    await fc.assert(scheduleProperty(RAFT_RULES, stats), { numRuns: RUNS });
    const { committed, changes, promotions } = stats;
    assert(committed > RUNS * 8, `only ${committed} entries were committed`);
    assert(changes > RUNS * 3, `only ${changes} membership changes were committed`);
    assert(promotions > RUNS / 5, `only ${promotions} runs ended with a promoted member`);
  },
);

/** Broken rules that these schedules must catch. Subtler ones are left to the simulator. */
const MUTANTS: { [name: string]: Partial<Rules> } = {
  "a configuration takes effect only once committed": {
    configurationInForce: (_newest, committed) => committed,
  },
  "learners count towards the quorum": { countsTowardsQuorum: (role) => role !== undefined },
  "removed members count towards the quorum": { countsTowardsQuorum: () => true },
  "reads need no confirmation": { readConfirmed: () => true },
  "reads are served before their index is applied": { mayReleaseRead: () => true },
};

for (const [name, rules] of Object.entries(MUTANTS)) {
  slowTest(`random schedules with membership changes catch the mutant: ${name}`, async () => {
    const stats = { committed: 0, changes: 0, promotions: 0 };
    const property = scheduleProperty({ ...RAFT_RULES, ...rules }, stats);
    const run = () => fc.assert(property, { numRuns: RUNS, seed: 7, endOnFailure: true });
    await assertRejects(run, Error, "Property failed", `the mutant survived ${RUNS} schedules`);
  });
}
