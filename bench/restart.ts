/**
 * Measures peak memory while running, restarting and installing a snapshot, and the effect of deleting most keys.
 * Also times a backup. Uses three local nodes and 10 kB values. Linux only.
 *
 *     deno run -A bench/restart.ts [MEGABYTES]
 *
 * @module
 */
import { connect } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { programCommand } from "../tests/chaos/program.ts";
import { eventually } from "../tests/chaos/waiting.ts";
import { readCpuTimeNs } from "./cpu_time.ts";
import { diskBytes, findFollower, takeSnapshot, TIMEOUT_MS } from "./recovery_cluster.ts";

const VALUE = new Uint8Array(10_000).fill(1);
const IN_FLIGHT = 200;
const dataBytes = Number(Deno.args[0] ?? 850) * 1e6;
const keyCount = dataBytes / VALUE.length;

await using cluster = await TestCluster.start();
const ids = cluster.nodes.map(({ id }) => id);
const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
const open = () => connect(servers, { timeoutMs: TIMEOUT_MS });

async function write(count: number): Promise<void> {
  await using client = await open();
  let next = 0;
  await Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
    while (next < count) {
      const key = next++ * 7_919 % keyCount;
      await client.put(`${key % 10 === 0 ? "keep" : "delete"}/${key}`, VALUE);
    }
  }));
}

async function report(phase: string): Promise<void> {
  await cluster.waitForEqualApplied(TIMEOUT_MS);
  const peaks = cluster.nodes.map(({ pid }) =>
    1024 * Number(/VmHWM:\s+(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))?.[1])
  );
  const format = (sizes: number[]) => `${sizes.map((bytes) => Math.round(bytes / 1e6)).join(", ")} MB`;
  const disks = ids.map((id) => diskBytes(cluster, id));
  console.log(
    `${phase}: peak RSS ${format(peaks)}; disk ${format(disks)}; load ${Deno.loadavg()[0]?.toFixed(1)}`,
  );
}

function readClusterCpuMs(): number {
  return Math.round(cluster.nodes.reduce((sum, { pid }) => sum + readCpuTimeNs(pid), 0) / 1e6);
}

async function backUp(): Promise<void> {
  const { program, args } = programCommand(["backup", `${cluster.directory}/backup`, "--server", servers]);
  const startMs = performance.now();
  const { success, stderr } = await new Deno.Command(program, { args: [...args] }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  await report(`backup in ${Math.round(performance.now() - startMs)} ms`);
}

async function restart(): Promise<void> {
  await cluster.killAll();
  const startMs = performance.now();
  await cluster.startAll();
  await write(1);
  await report(
    `restart, first write after ${
      Math.round(performance.now() - startMs)
    } ms (total CPU ${readClusterCpuMs()} ms)`,
  );
}

await write(keyCount);
await cluster.waitForEqualApplied(TIMEOUT_MS);
await Promise.all(ids.map((id) => takeSnapshot(cluster, id)));
await write(0.8 * keyCount); // a long log that does not trigger the next snapshot
await report("running");
await restart();
await backUp();

const follower = cluster.node(await findFollower(cluster));
await follower.kill();
await write(2_000); // more than the leader retains for a slow follower
await Promise.all(ids.filter((id) => id !== follower.id).map((id) => takeSnapshot(cluster, id)));
await follower.start();
await report(`snapshot installed on node ${follower.id}`);

await using client = await open();
await client.deleteRange({ prefix: "delete/" });
await eventually(
  "the disks to shrink",
  TIMEOUT_MS,
  () => ids.every((id) => diskBytes(cluster, id) < dataBytes / 3),
);
await report("90% deleted");
await restart();
