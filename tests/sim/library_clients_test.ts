/** The client library in simulated worlds: what it retries, follows and claims is judged like everything else there. */
import { assert, assertEquals } from "@std/assert";
import type { SettingsOverride } from "../../src/sim/settings.ts";
import { runWithLibrary } from "../../src/sim/workload/library_run.ts";
import { slowTest } from "../../tools/slow_test.ts";

/** Enough for some calls to end without anybody knowing whether they were done. */
const SEEDS = { from: 6, upTo: 13 };
/** Few keys and much trouble, so that a retry meets others' writes. */
const BUSY: SettingsOverride = {
  clients: 4,
  keys: 1,
  thinkMs: 40,
  safetyMs: 15_000,
  network: { loss: 0.1 },
  faults: { kill: 30, partition: 20, newState: 30 },
};

slowTest(
  "what programs with the client library see can be explained, whatever happens to the cluster",
  async () => {
    let [done, unknown] = [0, 0];
    for (let seed = SEEDS.from; seed <= SEEDS.upTo; seed++) {
      const run = await runWithLibrary({ seed, override: BUSY });
      assertEquals(run.failure, undefined, `seed ${seed}`);
      done += run.operations.ok;
      unknown += run.operations.unknown;
    }
    assert(done > 250 && unknown > 0, `${done} calls done, ${unknown} of unknown outcome`);
  },
);

Deno.test("a run with the client library is the same again", async () => {
  const options = { seed: 3, override: BUSY };
  assertEquals(await runWithLibrary(options), await runWithLibrary(options));
});

Deno.test("a program whose client met another cluster first is served when it starts anew", async () => {
  for (const seed of [1231000105, 1231000278]) {
    assertEquals((await runWithLibrary({ seed })).failure, undefined);
  }
});
