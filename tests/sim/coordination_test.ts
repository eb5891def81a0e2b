/** The public client's watches, leases and locks in the simulator. */
import { assert, assertEquals } from "@std/assert";
import { HEALTHY_NETWORK } from "../../sim/platform/mod.ts";
import { NO_ASYNC_CLIENTS, NO_FAULTS, type SettingsOverride } from "../../sim/settings.ts";
import { runSeed } from "../../sim/run.ts";
import { slowTest } from "../support/slow.ts";

/** A cluster that is mostly available, so that the clients get much done between their own faults. */
const SETTINGS: SettingsOverride = {
  ...NO_ASYNC_CLIENTS,
  coordinationClients: 3,
  storeClients: 0,
  nodes: 3,
  spares: 0,
  clients: 0,
  safetyMs: 60_000,
  leaderIsolation: 0,
  heartbeatMs: 200,
  electionTimeoutMs: { min: 600, max: 1_200 },
  lingerMs: 10_000,
  network: HEALTHY_NETWORK,
  faults: { ...NO_FAULTS, kill: 8, partition: 4 },
};

slowTest("watches, leases and locks keep their guarantees while nodes and clients fail", async () => {
  let rejectedCount = 0;
  for (let seed = 1; seed <= 6; seed++) {
    const { failure, operations, fencedWrites } = await runSeed({ seed, override: SETTINGS });
    assertEquals(failure, undefined, `seed ${seed}`);
    assert(operations.ok > 20, `seed ${seed}: only ${operations.ok} operations`);
    rejectedCount += fencedWrites.rejected;
  }
  assert(rejectedCount > 0, "the cluster rejected no fenced write");
});
