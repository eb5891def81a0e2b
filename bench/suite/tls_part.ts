/**
 * What TLS costs: the processor time of a request, of the client and of all nodes together, with TLS and without. Both
 * clusters stand there all the time and are loaded in turns, so that other programs disturb both alike.
 *
 * @module
 */
import { LocalCluster } from "../../src/cli/commands/demo/local_cluster.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { processorNsOf } from "../processor_time.ts";
import { selfCommandOf } from "../self_command.ts";
import { TlsFiles } from "../tls_files.ts";
import type { Context, Figure } from "./figures.ts";

const NODE_COUNT = 3;
const CLIENT_COUNT = 4;
const KEYS = 10_000;
const VALUE = "x".repeat(256);
const SLICE_MS = 250;
const FIRST_WARM_UP_MS = 5_000;
const WARM_UP_MS = 1_000;
const MANY_INFLIGHT = 256;
const INFLIGHTS = [1, 64, MANY_INFLIGHT];
const WORKS = ["put", "get"] as const;
/** Six nodes begin at once, and other programs may run beside them. */
const TIMEOUT_MS = 120_000;
/** What a request with TLS may cost, as a multiple of one without. */
const MAX_RATIO = 1.3;

type Work = typeof WORKS[number];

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

  /** Processor time in nanoseconds, and the number of requests. */
  async load(work: Work, inflight: number, forMs: number): Promise<{ ns: number; count: number }> {
    const beforeNs = this.#processorNs();
    const endMs = performance.now() + forMs;
    let count = 0;
    await Promise.all(Array.from({ length: inflight }, async (_, at) => {
      const client = this.#clients[at % CLIENT_COUNT];
      for (; client !== undefined && performance.now() < endMs; count++) {
        const key = `key-${Math.floor(Math.random() * KEYS)}`;
        await (work === "get" ? client.get(key) : client.put(key, VALUE));
      }
    }));
    return { ns: this.#processorNs() - beforeNs, count };
  }

  async end(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.#cluster.killAll();
  }

  #processorNs(): number {
    const pids = [Deno.pid, ...this.#cluster.nodes.flatMap(({ pid }) => pid ?? [])];
    return pids.reduce((sum, pid) => sum + processorNsOf(pid), 0);
  }
}

export async function measureTls({ seconds, say }: Context): Promise<Figure[]> {
  const folders = [1, 2].map(() => Deno.makeTempDirSync({ prefix: "drafty-tls-bench-" })) as [string, string];
  const files = new TlsFiles(folders[0]);
  await files.addAuthority();
  await files.certify(NODE_COUNT);
  const withTls = new LocalCluster(folders[0], NODE_COUNT, selfCommandOf, { tables: files.table });
  const sides = [
    new Side(withTls, files.ca),
    new Side(new LocalCluster(folders[1], NODE_COUNT, selfCommandOf), undefined),
  ] as const;
  try {
    const figures: Figure[] = [];
    say("both warm up");
    // With TLS more code has to be compiled. Without this, that would be a part of the first figures.
    for (const side of sides) await side.load("put", MANY_INFLIGHT, FIRST_WARM_UP_MS);
    for (const inflight of INFLIGHTS) {
      for (const work of WORKS) {
        say(`${work}, ${inflight} in flight`);
        for (const side of sides) await side.load(work, inflight, WARM_UP_MS);
        figures.push(...await compare(sides, work, inflight, seconds * 1_000));
      }
    }
    return figures;
  } finally {
    await Promise.all(sides.map((side) => side.end()));
    for (const folder of folders) Deno.removeSync(folder, { recursive: true });
  }
}

async function compare(
  sides: readonly [Side, Side],
  work: Work,
  inflight: number,
  forMs: number,
): Promise<Figure[]> {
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
