/**
 * Seeds that once failed, with the cause.
 *
 * A seed reproduces its history only until randomness, messages or timing change, and many of these now pass
 * even without their fix. Each fix therefore needs its own test or scenario; those for simulator bugs are in
 * `false_positives_test.ts` and `checker_test.ts`.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { runSeed } from "../../sim/run.ts";
import { generateStorm } from "../../sim/faults/storm.ts";
import { slowTest } from "../support/slow.ts";

/** These seeds predate the etcd workload. */
const ORIGINAL_WORKLOAD = { etcdClients: 0 };

const REGRESSION_SEEDS: Readonly<Record<number, string>> = {
  511996866: "a re-registered member started before the change committed and exited as removed",
  1362204517: "the same with five nodes",
  1225001141: "the checker learned too late of entries appended and replaced within one iteration",
  1225008634: "a stale rejoin request from one of two voters started an uncommittable incarnation",
  1225009318: "a member about to exit learned of its next incarnation and exited anyway",
  1225012043: "one delayed message from another cluster stopped one of two voters",
  1226007847: "a member re-registered while its old process was running was never started",
  1227001523: "a segment renamed after a slow fsync looked restored from a backup",
  1227003365: "a cluster moved right after a removal, and the removed node was kept from responding",
  1228014229: "two leaders each briefly saw a node as alive, so it exited as a duplicate",
  1228016451: "fsync failed while a write was rolled back, and the log looked restored from a backup",
  1229016943: "a registration response was lost, and the simulated operator did not start the member",
  1229017499: "a delayed request made one of three nodes rejoin, and the simulator took down a second",
  1250007187: "the same while a second node moves: the operator must start it at its old address",
  1250018399: "a node with a full disk resumed after a cluster move, and the simulator considered it intact",
  1270003974: "a leader removed itself and exited before the commit was known; then all nodes moved",
  1280001703: "two of three nodes bootstrapped without committing; the third was counted as a voter",
  1280010252:
    "one of two voters was restored to before a promotion and resumed without contacting the new voter",
};

for (const [seed, cause] of Object.entries(REGRESSION_SEEDS)) {
  slowTest(`drafty sim --seed ${seed} passes: ${cause}`, async () => {
    const { failure, faults } = await runSeed({ seed: Number(seed), override: ORIGINAL_WORKLOAD });
    assertEquals(failure, undefined);
    const onlyFlips = { ...ORIGINAL_WORKLOAD, fileLossRatio: 0 };
    if (faults.fileLoss !== undefined) {
      assertEquals(
        (await runSeed({ seed: Number(seed), override: onlyFlips })).failure,
        undefined,
        "with bit flips instead of file losses",
      );
    }
    const override = { ...onlyFlips, faults: { slowApply: 0 } };
    assertEquals(
      (await runSeed({ seed: Number(seed), override })).failure,
      undefined,
      "with the original fault kinds",
    );
  });
}

const SINGLE_NODE_STORMS: Readonly<Record<number, string>> = {
  2400000004: "a node of another cluster replaced it and served clients that sent no cluster uid",
  2400000017: "a wrongDirectory fault had no other node's directory to use",
  2400000402: "it lost its disk after the cluster had grown and bootstrapped a second cluster",
};

for (const [seed, cause] of Object.entries(SINGLE_NODE_STORMS)) {
  slowTest(`drafty sim --seed ${seed} --nodes 1 --storm passes: ${cause}`, async () => {
    const override = { ...generateStorm(Number(seed)), ...ORIGINAL_WORKLOAD, nodes: 1 };
    assertEquals((await runSeed({ seed: Number(seed), override })).failure, undefined);
  });
}
