/** The real queue consumer in the simulator. See `queue_model.ts`. */
import { assert } from "@std/assert";
import { slowTest } from "../support/slow.ts";
import { runQueueModel } from "./queue_model.ts";

const SEEDS = [1, 2, 3];

slowTest("without faults, a message is delivered again only after its handler throws", async () => {
  for (const seed of SEEDS) await runQueueModel(seed, "none");
});

slowTest("under faults, no message is lost or early, and every redelivery has a cause", async () => {
  let lostClaims = 0;
  for (const seed of SEEDS) {
    lostClaims += await runQueueModel(seed, "workers") + await runQueueModel(seed, "all");
  }
  assert(lostClaims > 0, "the faults did not make any claim lapse");
});
