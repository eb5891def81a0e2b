/**
 * Values of different sizes.
 *
 * @module
 */
import { sizeOf } from "../../src/cli/formats/render.ts";
import { limitsOf, loadCluster, withCluster } from "./cluster_load.ts";
import { type Context, type Figure, figuresOfLoad } from "./figures.ts";

const SIZES_BYTES = [128, 256, 1_024, 4_096, 16_384, 65_536];
const INFLIGHT = 64;
/** Few enough that the largest values fit into memory three times. */
const KEYS = 1_000;
const DISK_MEBIBYTES = 256;

export async function measureValues({ seconds, say }: Context): Promise<Figure[]> {
  return await withCluster(async (cluster) => {
    const figures: Figure[] = [];
    for (const valueBytes of SIZES_BYTES) {
      say(sizeOf(valueBytes));
      const limits = await limitsOf(cluster, valueBytes);
      const load = await loadCluster(cluster, {
        work: "put",
        inflight: INFLIGHT,
        seconds,
        keys: KEYS,
        valueBytes,
      });
      const name = `put of ${valueBytes.toLocaleString("en-US")} B, ${INFLIGHT} in flight`;
      figures.push(...figuresOfLoad(name, load, limits), {
        name: `${name}: values a second`,
        value: load.perSecond * valueBytes / 1e6,
        unit: "MB",
      });
    }
    const writtenMb = cluster.nodes.length * (figures.at(-1)?.value ?? NaN);
    const diskMb = diskMbPerSecond(`${cluster.directory}/bandwidth`);
    return [...figures, { name: "the disk, a second", value: diskMb, unit: "MB" }, {
      name: "the largest values, in the three logs that share the disk / the disk",
      value: writtenMb / diskMb,
      unit: "×",
      goal: { atLeast: 0.5 },
    }];
  });
}

/** What one process can append to a file, if it syncs after each mebibyte. */
function diskMbPerSecond(path: string): number {
  using file = Deno.openSync(path, { append: true, createNew: true });
  const bytes = new Uint8Array(1024 * 1024).fill(1);
  const beganMs = performance.now();
  let writtenBytes = 0;
  for (let count = 0; count < DISK_MEBIBYTES; count++) {
    writtenBytes += file.writeSync(bytes);
    file.syncDataSync();
  }
  return writtenBytes / 1e3 / (performance.now() - beganMs);
}
