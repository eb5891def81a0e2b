/**
 * The leader's resident memory when idle, after a load, and with many keys.
 *
 * @module
 */
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { memoryBytes } from "../recovery_cluster.ts";
import { loadCluster, preloadCluster, withCluster } from "./cluster_load.ts";
import { type Context, loadName, type Measurement } from "./measurements.ts";

const INFLIGHT = 256;

export async function leaderMemoryBytes(cluster: TestCluster): Promise<number> {
  return memoryBytes(cluster, await cluster.waitForLeader());
}

export async function measureMemory({ seconds, entries, log }: Context): Promise<Measurement[]> {
  return await withCluster(async (cluster) => {
    const measurements: Measurement[] = [];
    const record = async (when: string) => {
      measurements.push({
        name: `resident memory of the leader, ${when}`,
        value: await leaderMemoryBytes(cluster) / 1e6,
        unit: "MB",
      });
    };
    await record("idle");
    log(loadName("put", INFLIGHT));
    const { perSecond } = await loadCluster(cluster, { work: "put", inflight: INFLIGHT, seconds });
    await record(`after puts, ${INFLIGHT} in flight`);
    measurements.push({ name: "put throughput", value: perSecond, unit: "/s" });
    log(`writing ${entries} keys`);
    await preloadCluster(cluster, entries);
    await record(`with ${entries.toLocaleString("en-US")} values of 256 B`);
    return measurements;
  });
}
