/**
 * Puts and gets at increasing concurrency.
 *
 * @module
 */
import { loadCluster, measureHostLimits, preloadCluster, withCluster } from "./cluster_load.ts";
import { type Context, loadName, type Measurement, summarizeLimits, summarizeLoad } from "./measurements.ts";

const INFLIGHTS = [1, 16, 64, 256, 1_024];

export async function measureLoads({ seconds, log }: Context): Promise<Measurement[]> {
  return await withCluster(async (cluster) => {
    const limits = await measureHostLimits(cluster);
    const measurements = summarizeLimits(limits);
    for (const work of ["put", "get"] as const) {
      if (work === "get") await preloadCluster(cluster);
      for (const inflight of INFLIGHTS) {
        log(loadName(work, inflight));
        const load = await loadCluster(cluster, { work, inflight, seconds });
        measurements.push(...summarizeLoad(loadName(work, inflight), load, limits));
      }
    }
    return measurements;
  });
}
