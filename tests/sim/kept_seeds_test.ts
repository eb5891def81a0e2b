/**
 * Seeds that failed once, and why they did then.
 *
 * A seed replays its story only until the simulator or the nodes draw, send or wait differently. After that it is just
 * another run, and many of these pass even without their fix. So a seed here guards no fix: each needs a test or a
 * scenario of its own. Those for the simulator's own mistakes are in `fair_demands_test.ts` and `checker_test.ts`.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { runSeed } from "../../src/sim/run.ts";
import { stormOf } from "../../src/sim/faults/storm.ts";
import { slowTest } from "../../tools/slow_test.ts";

const KEPT_SEEDS: Readonly<Record<number, string>> = {
  511996866: "a member registered again starts before that is committed, and ends as one that was removed",
  1362204517: "the same with five nodes",
  1225001141: "entries come and are replaced within one turn, and the checker heard of that too late",
  1225008634: "an old question of one of two voters began a life that nobody could commit",
  1225009318: "a member that is about to leave is told of its next life, and left all the same",
  1225012043: "one late message of a stranger ended one of two voters",
  1226007847: "a member is registered again while its old process runs, and nobody started the new one",
  1227001523: "a segment got its name after a slow sync, and looked as if it had been put back",
  1227003365: "a cluster is moved right after a removal, and the removed node was kept from answering",
  1228014229: "two leaders each took a node for alive for a moment, and it ended as one that runs elsewhere",
  1228016451: "a sync failed while a write was taken back, and the log looked as if it had been put back",
  1229016943: "the answer to a registration is lost, and the simulated operator did not start the member",
  1229017499: "a late question makes one of three begin anew, and the simulator took a second one away",
  1250007187: "the same while a second one moves: the operator has to start that one at its old address",
  1250018399:
    "a node with a full disk went on after the cluster was moved, and the simulator took it for sound",
  1270003974: "a leader removes itself and ends before the others know of the commit; then all are moved",
  1280001703: "two of three begin and commit nothing, and the simulator took the third for one that can vote",
  1280010252:
    "one of two voters is put back to before a learner became a voter, and went on without asking that one",
};

for (const [seed, story] of Object.entries(KEPT_SEEDS)) {
  slowTest(`drafty sim --seed ${seed} holds: ${story}`, () => {
    const { failure, faults } = runSeed({ seed: Number(seed) });
    assertEquals(failure, undefined);
    const onlyFlips = { fileLossShare: 0 };
    if (faults.fileLoss !== undefined) {
      assertEquals(
        runSeed({ seed: Number(seed), override: onlyFlips }).failure,
        undefined,
        "with flipped bits",
      );
    }
    const override = { ...onlyFlips, faults: { slowApply: 0 } };
    assertEquals(
      runSeed({ seed: Number(seed), override }).failure,
      undefined,
      "with the faults that it had then",
    );
  });
}

const STORMS_OF_ONE_NODE: Readonly<Record<number, string>> = {
  2400000004: "a node of another cluster took its place, and served clients that had not told it a uid",
  2400000017: "it was to start with the directory of another node, and there was none",
  2400000402: "it lost its disk after the cluster had grown, and began a second one",
};

for (const [seed, story] of Object.entries(STORMS_OF_ONE_NODE)) {
  slowTest(`drafty sim --seed ${seed} --nodes 1 --storm holds: ${story}`, () => {
    const override = { ...stormOf(Number(seed)), nodes: 1 };
    assertEquals(runSeed({ seed: Number(seed), override }).failure, undefined);
  });
}
