/**
 * The parts that run the same Go client against drafty, etcd and an optional baseline build. They use nothing but
 * etcd's API, so the baseline may have another version of the native protocol.
 *
 * @module
 */
import { readLines } from "../../src/cli/terminal/lines.ts";
import { NodeCluster } from "../../tests/support/processes/cluster.ts";
import { buildSlowFsync, Disk } from "../../tests/support/processes/slow_disk.ts";
import { readMemoryBytes } from "../../tests/support/processes/process_usage.ts";
import { TlsFiles } from "../../tests/support/tls_files.ts";
import { EtcdProcesses, type GoLoad, runGoLoad } from "./etcd_cluster.ts";
import { readCpuMs, waitForSnapshots } from "./host.ts";
import { compare, loadMetrics, run, type Settings, type Statistics } from "./measurement.ts";

type Side = keyof Settings["programs"];
type Setup = "default" | "slowDisk" | "tls";

/** The guide shows the `main` statistics, by default the throughput. */
type Row = readonly [name: string, load: GoLoad, main?: (keyof Statistics)[]];

interface Nodes {
  readonly endpoints: readonly string[];
  readonly pids: readonly number[];
}

const FSYNC_DELAY_MS = 3;
const PIPELINED = { inflight: 256, connections: 16 };
const MANY_CLIENTS = { inflight: 256, connections: 256 };

/** Each setup gets new clusters. Concurrent loads come first, because they warm the code up fastest. */
const ROWS: ReadonlyMap<Setup, readonly Row[]> = new Map<Setup, readonly Row[]>([
  ["default", [
    ["Put, pipelined", { operation: "put", ...PIPELINED }, ["perSecond", "leaderCpuUs"]],
    ["Put, 256 clients", { operation: "put", ...MANY_CLIENTS }],
    ["Get, pipelined", { operation: "get", ...PIPELINED }, ["perSecond", "leaderCpuUs"]],
    ["Get, 256 clients", { operation: "get", ...MANY_CLIENTS }],
    ["Kubernetes transaction", { operation: "txn", inflight: 64, connections: 4 }],
    ["Range of 500 × 2 kB", { operation: "range", inflight: 4, connections: 4 }],
    ["Watch fan-out", { operation: "watch", inflight: 1_000, connections: 100 }],
    ["Put, 1 client", { operation: "put" }, ["p50Ms", "leaderCpuUs"]],
    ["Get, 1 client", { operation: "get" }, ["p50Ms", "leaderCpuUs"]],
    ["Lock hand-over", { operation: "lock", inflight: 8, connections: 8 }, ["p50Ms"]],
    ["Put through a follower", { operation: "put", ...PIPELINED, follower: true }],
    ["Get through a follower", { operation: "get", ...PIPELINED, follower: true }],
  ]],
  ["slowDisk", [
    [`Get during puts, ${FSYNC_DELAY_MS} ms fsync`, { operation: "mixed", inflight: 64, connections: 4 }],
  ]],
  ["tls", [
    ["Put, mutual TLS", { operation: "put", ...PIPELINED }],
    ["Get, mutual TLS", { operation: "get", ...PIPELINED }],
  ]],
]);

/** Multiples of `--seconds`. V8 optimizes a path only after tens of thousands of requests. */
const JIT_WARM_UP_FACTOR = 3;
const STEADY_PHASE_FACTOR = 20;
/** Also multiples of `--seconds`. Linux counts CPU time in ticks of 10 ms, so a light load needs longer. */
const EVERYDAY_FACTORS = { measurement: 5, warmUp: 10 };
const EVERYDAY_PAUSE_MS = 50;

export async function measureEtcdApi(settings: Settings): Promise<void> {
  const { folder, rounds, timing: { seconds } } = settings;
  await buildSlowFsync(folder);
  await createCredentials(settings);
  for (const [setup, rows] of ROWS) {
    await using stack = new AsyncDisposableStack();
    const tls = setup === "tls" ? `${folder}/tls` : "";
    const sides: Record<string, Nodes & { isDrafty: boolean }> = {};
    for (const side of listSides(settings)) {
      const nodes = await startNodes(stack, settings, side, setup);
      await runGoLoad(settings, nodes.endpoints, { operation: "preload", tls });
      if (setup === "default") await runGoLoad(settings, nodes.endpoints, { operation: "preload-pods" });
      sides[side] = { ...nodes, isDrafty: side !== "etcd" };
    }
    for (let round = 0; round < rounds; round++) {
      for (const [name, load, main = ["perSecond" as const]] of rows) {
        const isBurst = load.inflight !== undefined && ["put", "txn"].includes(load.operation);
        await compare(round, sides, loadMetrics(name, ...main), async ({ endpoints, pids, isDrafty }) => {
          const warmUpSeconds = seconds * (isDrafty && round === 0 ? JIT_WARM_UP_FACTOR : 1);
          const output = await runGoLoad(settings, endpoints, { ...load, pids, tls, seconds, warmUpSeconds });
          if (isDrafty && isBurst) await waitForSnapshots(pids);
          return JSON.parse(output);
        });
      }
    }
  }
}

/** A saturated cluster spreads the fixed cost of a commit over many writes. A lightly used one pays it for each. */
export async function measureEveryday(settings: Settings): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const sides: Record<string, Nodes> = {};
  for (const side of listSides(settings)) sides[side] = await startNodes(stack, settings, side, "default");
  const put = async ({ endpoints, pids }: Nodes, factor: number, pauseMs: number) => {
    const seconds = factor * settings.timing.seconds;
    const load = { operation: "put", pids, seconds, warmUpSeconds: 0, pauseMs } as const;
    return JSON.parse(await runGoLoad(settings, endpoints, load));
  };
  const measurePhase = async (phase: string) => {
    const metrics = {
      p50Ms: { name: `Put, ${phase} nodes, p50`, unit: "ms" },
      p99Ms: { name: `Put, ${phase} nodes, p99`, unit: "ms" },
      totalCpuUs: { name: `Put, ${phase} nodes, CPU of all nodes`, unit: "µs" },
    } as const;
    for (let round = 0; round < settings.rounds; round++) {
      await compare(
        round,
        sides,
        metrics,
        (nodes) => put(nodes, EVERYDAY_FACTORS.measurement, EVERYDAY_PAUSE_MS),
      );
    }
  };
  await measurePhase("new");
  for (const nodes of Object.values(sides)) {
    await put(nodes, EVERYDAY_FACTORS.warmUp, 0);
    await waitForSnapshots(nodes.pids);
  }
  await measurePhase("warm");
}

export async function measureKubernetes(settings: Settings): Promise<void> {
  const pods = settings.pods.toLocaleString("en-US");
  const metrics = {
    writeP50Ms: { name: "Pod write, p50", unit: "ms" },
    writeP99Ms: { name: "Pod write, p99", unit: "ms" },
    listMs: { name: `List of ${pods} pods in pages of 500`, unit: "ms" },
    cpuSeconds: { name: "CPU time of all nodes", unit: "s" },
    peakMb: { name: "Peak RSS of the largest node", unit: "MB" },
  } as const;
  const sides = Object.fromEntries(listSides(settings).map((side) => [side, side]));
  for (let round = 0; round < settings.rounds; round++) {
    await compare(round, sides, metrics, (side) => runControlPlane(settings, side));
  }
}

/** Starts a cluster for each run, because the load needs an empty store. */
async function runControlPlane(settings: Settings, side: Side) {
  await using stack = new AsyncDisposableStack();
  const { endpoints, pids } = await startNodes(stack, settings, side, "default");
  await runGoLoad(settings, endpoints, { operation: "wait" });
  const seconds = Math.ceil(STEADY_PHASE_FACTOR * settings.timing.seconds);
  const child = new Deno.Command(`${settings.folder}/kubernetes-load`, {
    args: [`-endpoints=${endpoints}`, `-pods=${settings.pods}`, `-seconds=${seconds}`],
    stdout: "piped",
  }).spawn();
  // The program prints a line at the end of each phase.
  const [preload, steady] = await Array.fromAsync(readLines(child.stdout), (line) => ({
    ...JSON.parse(line),
    cpuMs: readCpuMs(...pids),
  }));
  const { code } = await child.status;
  if (steady === undefined) throw new Error(`the load exited with code ${code}`);
  if (code !== 0) {
    const elections = preload.preload_term_changes + steady.steady_term_changes;
    throw new Error(`${elections} elections, errors: ${JSON.stringify(steady.errors)}`);
  }
  return {
    writeP50Ms: steady.classes.pod_write.p50_ms,
    writeP99Ms: steady.classes.pod_write.p99_ms,
    listMs: steady.classes.list_by_500.p50_ms,
    cpuSeconds: (steady.cpuMs - preload.cpuMs) / 1_000,
    peakMb: Math.max(...pids.map((pid) => readMemoryBytes(pid, "VmHWM"))) / 1e6,
  };
}

function listSides({ programs }: Settings): Side[] {
  return (["drafty", "etcd", "baseline"] as const).filter((side) => programs[side] !== undefined);
}

/** Creates the certificates that all sides share, and an identity like the one that the guide gives Kubernetes. */
async function createCredentials({ programs, folder }: Settings): Promise<void> {
  const config = `${folder}/cluster.toml`;
  await using template = new NodeCluster();
  Deno.copyFileSync(`${template.directory}/node-1.toml`, config);
  await run(programs.drafty, ["cert", "init", "--dir", `${folder}/tls`]);
  const drafty = (command: string) => run(programs.drafty, [...command.split(" "), "--config", config]);
  for (const { id } of template.nodes) await drafty(`cert node ${id}`);
  await drafty("cert client bench");
  await drafty("token add bench --role write --db etcd --certificate");
}

/** The nodes run until `stack` is disposed. */
async function startNodes(
  stack: AsyncDisposableStack,
  { programs, folder }: Settings,
  side: Side,
  setup: Setup,
): Promise<Nodes> {
  const disk = setup === "slowDisk" ? new Disk(folder) : undefined;
  disk?.setDelay(FSYNC_DELAY_MS);
  const wrapper = disk?.wrapper ?? [];
  if (side === "etcd") {
    const tls = setup === "tls" ? `${folder}/tls` : undefined;
    const etcd = stack.use(new EtcdProcesses(programs.etcd, { tls, wrappers: [wrapper, wrapper, wrapper] }));
    await etcd.startAll();
    return { endpoints: etcd.endpoints, pids: etcd.pids };
  }
  const cluster = stack.use(new NodeCluster({ hasHttp: true }));
  stack.defer(() => {
    if (cluster.unexpectedExits.length > 0) {
      throw new Error(`${cluster.unexpectedExits}\n${cluster.lastLines()}`);
    }
  });
  for (const node of cluster.nodes) {
    node.executable = programs[side];
    node.wrapper = wrapper;
    if (setup !== "tls") continue;
    const tables = `\n${new TlsFiles(folder).table}\n[access]\ntokens = "${folder}/tokens.toml"\n`;
    Deno.writeTextFileSync(`${cluster.directory}/node-${node.id}.toml`, tables, { append: true });
  }
  await cluster.startAll();
  return {
    endpoints: cluster.nodes.map(({ address }) => `${address.host}:${address.httpPort}`),
    pids: cluster.nodes.map(({ pid }) => pid),
  };
}
