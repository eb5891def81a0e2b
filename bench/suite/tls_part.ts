/**
 * Measures TLS overhead as CPU time per request, summed over the client and all nodes. Both clusters stay up
 * and run in alternating slices, so that host noise affects them equally.
 *
 * @module
 */
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { readCpuTimeNs } from "../cpu_time.ts";
import { draftyCommand } from "../self_command.ts";
import { TlsFiles } from "../tls_files.ts";
import type { Context, Measurement } from "./measurements.ts";

const NODE_COUNT = 3;
const CLIENT_COUNT = 4;
const KEYS = 10_000;
const VALUE = "x".repeat(256);
const SLICE_MS = 250;
const FIRST_WARM_UP_MS = 5_000;
const WARM_UP_MS = 1_000;
const MANY_INFLIGHT = 256;
const INFLIGHTS = [1, 64, MANY_INFLIGHT];
const OPERATIONS = ["put", "get"] as const;
/** Six nodes start concurrently, possibly on a busy host. */
const TIMEOUT_MS = 120_000;
/** Goal for CPU time per put with TLS, relative to plaintext. */
const MAX_RATIO = 1.3;

type Operation = typeof OPERATIONS[number];

class Side {
  readonly #cluster: LocalCluster;
  readonly #clients: readonly RpcClient[];

  constructor(cluster: LocalCluster, ca: string | undefined) {
    for (const { address } of cluster.nodes) cluster.start(address.id);
    this.#cluster = cluster;
    const tls = ca === undefined ? {} : { tls: { ca } };
    this.#clients = Array.from(
      { length: CLIENT_COUNT },
      () => new RpcClient({ servers: cluster.servers, timeoutMs: TIMEOUT_MS, ...tls }),
    );
  }

  /** Returns the CPU time and the request count. */
  async load(work: Operation, inflight: number, forMs: number): Promise<{ ns: number; count: number }> {
    const beforeNs = this.#cpuTimeNs();
    const endMs = performance.now() + forMs;
    let count = 0;
    await Promise.all(Array.from({ length: inflight }, async (_, at) => {
      const client = this.#clients[at % CLIENT_COUNT];
      for (; client !== undefined && performance.now() < endMs; count++) {
        const key = `key-${Math.floor(Math.random() * KEYS)}`;
        await (work === "get" ? client.get(key) : client.put(key, VALUE));
      }
    }));
    return { ns: this.#cpuTimeNs() - beforeNs, count };
  }

  async stop(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.#cluster.killAll();
  }

  #cpuTimeNs(): number {
    const pids = [Deno.pid, ...this.#cluster.nodes.flatMap(({ pid }) => pid ?? [])];
    return pids.reduce((sum, pid) => sum + readCpuTimeNs(pid), 0);
  }
}

export async function measureTls({ seconds, log }: Context): Promise<Measurement[]> {
  const folders = [1, 2].map(() => Deno.makeTempDirSync({ prefix: "drafty-tls-bench-" })) as [string, string];
  const files = new TlsFiles(folders[0]);
  await files.addCa();
  await files.issueNodeCertificates(NODE_COUNT);
  const withTls = new LocalCluster(folders[0], NODE_COUNT, draftyCommand, { tables: files.table });
  const sides = [
    new Side(withTls, files.ca),
    new Side(new LocalCluster(folders[1], NODE_COUNT, draftyCommand), undefined),
  ] as const;
  try {
    const measurements: Measurement[] = [];
    log("warming up");
    // TLS has more code to JIT-compile, which would skew the first results.
    for (const side of sides) await side.load("put", MANY_INFLIGHT, FIRST_WARM_UP_MS);
    for (const inflight of INFLIGHTS) {
      for (const work of OPERATIONS) {
        log(`${work}, ${inflight} in flight`);
        for (const side of sides) await side.load(work, inflight, WARM_UP_MS);
        measurements.push(...await compare(sides, work, inflight, seconds * 1_000));
      }
    }
    return measurements;
  } finally {
    await Promise.all(sides.map((side) => side.stop()));
    for (const folder of folders) Deno.removeSync(folder, { recursive: true });
  }
}

async function compare(
  sides: readonly [Side, Side],
  work: Operation,
  inflight: number,
  forMs: number,
): Promise<Measurement[]> {
  const sums = sides.map(() => ({ ns: 0, count: 0 })) as [Sum, Sum];
  for (let slice = 0; slice * SLICE_MS < forMs; slice++) {
    for (const at of slice % 2 === 0 ? [0, 1] : [1, 0]) {
      const [side, sum] = [sides[at], sums[at]];
      if (side === undefined || sum === undefined) continue;
      const { ns, count } = await side.load(work, inflight, SLICE_MS);
      sum.ns += ns;
      sum.count += count;
    }
  }
  const [secure, plain] = sums.map(({ ns, count }) => ns / count / 1_000) as [number, number];
  const name = `${work}, ${inflight} in flight`;
  return [
    { name: `${name}: with TLS`, value: secure, unit: "µs" },
    { name: `${name}: without`, value: plain, unit: "µs" },
    {
      name: `${name}: ratio`,
      value: secure / plain,
      unit: "×",
      ...(work === "put" ? { goal: { atMost: MAX_RATIO } } : {}),
    },
  ];
}

interface Sum {
  ns: number;
  count: number;
}
