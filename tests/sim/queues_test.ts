/** The real queue consumer in the simulator. See `queue_model.ts`. */
import { assert } from "@std/assert";
import { slowTest } from "../support/slow.ts";
import { runQueueModel } from "./queue_model.ts";

const SEEDS = [1, 2, 3];

slowTest(
  "without faults, a message is delivered again only after its handler throws or is stopped",
  async () => {
    const runs = await Array.fromAsync(SEEDS, (seed) => runQueueModel(seed, "none"));
    for (const kind of ["blocked", "postponed", "handedBack", "retried"] as const) {
      assert(runs.some((counts) => counts[kind] > 0), `no message was ${kind}`);
    }
  },
);

slowTest("under faults, no message is lost or early, and every redelivery has a cause", async () => {
  let lostClaims = 0;
  for (const seed of SEEDS) {
    lostClaims += (await runQueueModel(seed, "workers")).lost + (await runQueueModel(seed, "all")).lost;
  }
  assert(lostClaims > 0, "the faults did not make any claim lapse");
});
