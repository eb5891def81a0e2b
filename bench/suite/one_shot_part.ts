/**
 * Clients that open a connection per request, as the CLI does.
 *
 * @module
 */
import { loadCluster, preloadCluster, withCluster } from "./cluster_load.ts";
import { type Context, loadName, type Measurement, summarizeLoad } from "./measurements.ts";

const INFLIGHTS = [1, 16, 64];
/** Keeps the preload short. */
const KEYS = 1_000;

export async function measureOneShot({ seconds, log }: Context): Promise<Measurement[]> {
  return await withCluster(async (cluster) => {
    await preloadCluster(cluster, KEYS);
    const measurements: Measurement[] = [];
    for (const work of ["put", "get"] as const) {
      for (const inflight of INFLIGHTS) {
        log(loadName(work, inflight));
        const load = await loadCluster(cluster, { work, inflight, seconds, keys: KEYS, oneShot: true });
        measurements.push(...summarizeLoad(loadName(`one-shot ${work}`, inflight), load));
      }
    }
    return measurements;
  });
}
