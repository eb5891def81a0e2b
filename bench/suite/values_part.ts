/**
 * Values of different sizes.
 *
 * @module
 */
import { formatSize } from "../../src/cli/formats/render.ts";
import { loadCluster, measureHostLimits, withCluster } from "./cluster_load.ts";
import { type Context, type Measurement, summarizeLoad } from "./measurements.ts";

const SIZES_BYTES = [128, 256, 1_024, 4_096, 16_384, 65_536];
const INFLIGHT = 64;
/** Few enough for three replicas of the largest values to fit in memory. */
const KEYS = 1_000;
const DISK_MEBIBYTES = 256;

export async function measureValues({ seconds, log }: Context): Promise<Measurement[]> {
  return await withCluster(async (cluster) => {
    const measurements: Measurement[] = [];
    for (const valueBytes of SIZES_BYTES) {
      log(formatSize(valueBytes));
      const limits = await measureHostLimits(cluster, valueBytes);
      const load = await loadCluster(cluster, {
        work: "put",
        inflight: INFLIGHT,
        seconds,
        keys: KEYS,
        valueBytes,
      });
      const name = `put of ${valueBytes.toLocaleString("en-US")} B, ${INFLIGHT} in flight`;
      measurements.push(...summarizeLoad(name, load, limits), {
        name: `${name}: payload per second`,
        value: load.perSecond * valueBytes / 1e6,
        unit: "MB",
      });
    }
    const writtenMb = cluster.nodes.length * (measurements.at(-1)?.value ?? NaN);
    const diskMb = diskMbPerSecond(`${cluster.directory}/bandwidth`);
    return [...measurements, { name: "disk bandwidth per second", value: diskMb, unit: "MB" }, {
      name: "disk bandwidth utilization, largest values",
      value: writtenMb / diskMb,
      unit: "×",
      goal: { atLeast: 0.5 },
    }];
  });
}

/** Sequential write bandwidth with an fsync after each MiB. */
function diskMbPerSecond(path: string): number {
  using file = Deno.openSync(path, { append: true, createNew: true });
  const bytes = new Uint8Array(1024 * 1024).fill(1);
  const startedMs = performance.now();
  let writtenBytes = 0;
  for (let count = 0; count < DISK_MEBIBYTES; count++) {
    writtenBytes += file.writeSync(bytes);
    file.syncDataSync();
  }
  return writtenBytes / 1e3 / (performance.now() - startedMs);
}
