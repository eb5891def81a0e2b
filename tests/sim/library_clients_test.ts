/** Runs the real client library in the simulator, so its retries, redirects and results are checked too. */
import { assert, assertEquals } from "@std/assert";
import { generateSettings, NO_ASYNC_CLIENTS, type SettingsOverride } from "../../sim/settings.ts";
import type { OrderChecker } from "../../sim/checkers/order_checker.ts";
import { runSeed } from "../../sim/run.ts";
import { slowTest } from "../support/slow.ts";

/** Enough for some calls to have an unknown outcome. */
const SEEDS = { from: 6, upTo: 13 };
/** One key and many faults, so that retries race with other clients' writes. */
const BUSY: SettingsOverride = {
  ...NO_ASYNC_CLIENTS,
  clients: 0,
  storeClients: 0,
  libraryClients: 4,
  keys: 1,
  thinkMs: 40,
  safetyMs: 15_000,
  network: { loss: 0.1 },
  faults: { kill: 30, partition: 20, newState: 30 },
};

slowTest(
  "histories observed through the client library are linearizable under faults",
  async () => {
    let done = 0;
    let unknown = 0;
    for (let seed = SEEDS.from; seed <= SEEDS.upTo; seed++) {
      const run = await runSeed({ seed, override: BUSY });
      assertEquals(run.failure, undefined, `seed ${seed}`);
      done += run.operations.ok;
      unknown += run.operations.unknown;
    }
    assert(done > 250 && unknown > 0, `${done} calls done, ${unknown} of unknown outcome`);
  },
);

slowTest("writes that are not awaited take effect in call order under faults", async () => {
  let checkedCount = 0;
  for (let seed = 1; seed <= 3; seed++) {
    let order: OrderChecker | undefined;
    const override = { ...BUSY, libraryClients: 0, pipeliningClients: 2 };
    const run = await runSeed({ seed, override, onCreate: (world) => order = world.checker.order });
    assertEquals(run.failure, undefined, `seed ${seed}`);
    checkedCount += order?.checkedCount ?? 0;
  }
  assert(checkedCount > 300, `${checkedCount} writes took effect`);
});

slowTest("a run with the client library is deterministic", async () => {
  const options = { seed: 3, override: { ...BUSY, pipeliningClients: 1, coordinationClients: 3 } };
  assertEquals(await runSeed(options), await runSeed(options));
});

slowTest(
  "an application whose client first reached another cluster is served after it restarts",
  async () => {
    for (const seed of [1231000105, 1231000278]) {
      const override = {
        ...NO_ASYNC_CLIENTS,
        clients: 0,
        storeClients: 0,
        libraryClients: generateSettings(seed).clients,
      };
      assertEquals((await runSeed({ seed, override })).failure, undefined);
    }
  },
);
