/**
 * Seeds that once failed, and whose cause no other test covers.
 *
 * A seed reproduces its history only until randomness, messages or timing change, so these may pass even without
 * their fix. Do not add to them: give each fix a test or scenario that fails without it.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { runSeed } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS } from "../../sim/settings.ts";
import { slowTest } from "../support/slow.ts";

const REGRESSION_SEEDS: Readonly<Record<number, string>> = {
  790: "a delayed write was applied just before the final check and reported as lost",
  5002726: "a learner was promoted after the healed nodes were chosen, so they lacked a quorum",
  5010300: "a learner lost power before learning of its admission; a peer it needed was not healed",
  1228016451: "fsync failed while a write was rolled back, and the log looked restored from a backup",
};

for (const [seed, cause] of Object.entries(REGRESSION_SEEDS)) {
  slowTest(`seed ${seed} passes: ${cause}`, async () => {
    // The seeds predate these workloads and faults.
    for (const faults of [{}, { fileLossRatio: 0, faults: { slowApply: 0, wrongOwner: 0 } }]) {
      const override = { ...NO_ASYNC_CLIENTS, ...faults };
      assertEquals((await runSeed({ seed: Number(seed), override })).failure, undefined);
    }
  });
}
