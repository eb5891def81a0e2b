/**
 * Effect of the key count on throughput.
 *
 * @module
 */
import { takeSnapshot } from "../recovery_cluster.ts";
import { loadCluster, preloadCluster, withCluster } from "./cluster_load.ts";
import { type Context, type Measurement, summarizeLoad } from "./measurements.ts";

const FEW_KEYS = 1_000;
const INFLIGHT = 256;
/** Throughput with many keys relative to few. */
const GOALS = { put: { atLeast: 0.95 }, get: { atLeast: 0.9 } };

export async function measureKeys({ seconds, entries, log }: Context): Promise<Measurement[]> {
  const measurements: Measurement[] = [];
  const perSecond = new Map<string, number>();
  for (const keys of [FEW_KEYS, entries]) {
    await withCluster(async (cluster) => {
      const named = `${keys.toLocaleString("en-US")} keys`;
      log(`writing ${named}`);
      await preloadCluster(cluster, keys);
      // Snapshot now, so that the preload does not trigger one during the measurement.
      log(`snapshots of ${named}`);
      for (const { id } of cluster.nodes) await takeSnapshot(cluster, id);
      for (const work of ["put", "get"] as const) {
        log(`${work}, ${named}`);
        const load = await loadCluster(cluster, { work, inflight: INFLIGHT, seconds, keys });
        measurements.push(...summarizeLoad(`${work} over ${named}, ${INFLIGHT} in flight`, load));
        const few = perSecond.get(work);
        if (few === undefined) perSecond.set(work, load.perSecond);
        else {measurements.push({
            name: `${work}: many keys / few`,
            value: load.perSecond / few,
            unit: "×",
            goal: GOALS[work],
          });}
      }
    });
  }
  return measurements;
}
