/** Runs the real client library in the simulator, so its retries, redirects and results are checked too. */
import { assert, assertEquals } from "@std/assert";
import type { SettingsOverride } from "../../sim/settings.ts";
import { runWithLibrary } from "../../sim/workload/library_run.ts";
import { slowTest } from "../support/slow.ts";

/** Enough for some calls to have an unknown outcome. */
const SEEDS = { from: 6, upTo: 13 };
/** One key and many faults, so that retries race with other clients' writes. */
const BUSY: SettingsOverride = {
  clients: 4,
  keys: 1,
  thinkMs: 40,
  safetyMs: 15_000,
  network: { loss: 0.1 },
  faults: { kill: 30, partition: 20, newState: 30 },
};

slowTest(
  "histories observed through the client library are linearizable under faults",
  async () => {
    let [done, unknown] = [0, 0];
    for (let seed = SEEDS.from; seed <= SEEDS.upTo; seed++) {
      const run = await runWithLibrary({ seed, override: BUSY }, false);
      assertEquals(run.failure, undefined, `seed ${seed}`);
      done += run.operations.ok;
      unknown += run.operations.unknown;
    }
    assert(done > 250 && unknown > 0, `${done} calls done, ${unknown} of unknown outcome`);
  },
);

slowTest("a run with the client library is deterministic", async () => {
  const options = { seed: 3, override: BUSY };
  assertEquals(await runWithLibrary(options, true), await runWithLibrary(options, true));
});

slowTest(
  "an application whose client first reached another cluster is served after it restarts",
  async () => {
    for (const seed of [1231000105, 1231000278]) {
      assertEquals((await runWithLibrary({ seed }, false)).failure, undefined);
    }
  },
);
