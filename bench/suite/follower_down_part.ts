/**
 * Puts with one of three nodes down, so that every write needs both remaining nodes.
 *
 * @module
 */
import { findFollower } from "../recovery_cluster.ts";
import { loadCluster, withCluster } from "./cluster_load.ts";
import { type Context, loadName, type Measurement, summarizeLoad } from "./measurements.ts";

const INFLIGHTS = [1, 64, 256];

export async function measureFollowerDown({ seconds, log }: Context): Promise<Measurement[]> {
  return await withCluster(async (cluster) => {
    await cluster.node(await findFollower(cluster)).kill();
    const measurements: Measurement[] = [];
    for (const inflight of INFLIGHTS) {
      log(loadName("put", inflight));
      const load = await loadCluster(cluster, { work: "put", inflight, seconds });
      measurements.push(...summarizeLoad(`follower down: ${loadName("put", inflight)}`, load));
    }
    return measurements;
  });
}
