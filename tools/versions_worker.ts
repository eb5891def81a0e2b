/**
 * Runs one of the two clusters that `versions.ts` compares. Reads a `Load` from each line of stdin and prints its
 * `Cost`, both as JSON.
 *
 * The nodes and the client library come from the checkout in the first argument, so that both sides share this loop.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { readCpuTimeNs } from "../tests/support/processes/process_usage.ts";

export interface Load {
  readonly work: "put" | "get";
  /** Use the Deno KV client and node 1's HTTP port. */
  readonly isDenoKv: boolean;
  readonly inflight: number;
  readonly connections: number;
  readonly forMs: number;
}

/** Cost per request. */
export interface Cost {
  /** CPU time of all processes. */
  readonly processorUs: number;
  readonly clientUs: number;
  /** CPU time of the busiest node, assumed to be the leader. */
  readonly leaderUs: number;
  readonly wallUs: number;
}

interface Client {
  put(key: string, value: Uint8Array): Promise<unknown>;
  get(key: string): Promise<unknown>;
}

const KEYS = 10_000;
const VALUE = new Uint8Array(256).fill(120);

async function importCheckout(checkout: string) {
  const load = (path: string) => import(`${checkout}/src/${path}`);
  const client = await load("client/mod.ts");
  const self = await load("cli/self.ts");
  // The baseline revision, 930d3957, has other paths and names.
  const isBaseline = existsSync(`${checkout}/src/cli/local_cluster.ts`);
  const { LocalCluster } = await load(`cli/${isBaseline ? "" : "commands/demo/"}local_cluster.ts`);
  return {
    LocalCluster,
    connect: client.connect,
    buildSelfCommand: self.buildSelfCommand ?? self.commandOf,
  };
}

async function main(checkout: string, tokens: string | undefined): Promise<void> {
  const { LocalCluster, connect, buildSelfCommand } = await importCheckout(checkout);
  const program = `${checkout}/drafty.ts`;
  const folder = Deno.makeTempDirSync({ prefix: "drafty-versions-" });
  const drafty = (args: readonly string[]) =>
    buildSelfCommand(args, { isCompiled: false, execPath: Deno.execPath(), mainModule: `file://${program}` });
  const cluster = new LocalCluster(folder, 3, drafty);
  try {
    const scope = tokens === "native" ? ["--native"] : [];
    const add = drafty([
      ...["token", "add", "bench", "--role", "write", "--config", `${folder}/cluster.toml`],
      ...scope,
    ]);
    const token = tokens === undefined ? undefined : new TextDecoder().decode(
      (await new Deno.Command(add.program, { args: [...add.args] }).output()).stdout,
    )
      .trim();
    for (const { address } of cluster.nodes) cluster.start(address.id);
    const clients: Client[] = [];
    const openClients = async (count: number) => {
      while (clients.length < count) {
        const client = await connect({
          servers: cluster.servers,
          timeoutMs: 30_000,
          ...(token && { token }),
        });
        await client.put("warm", VALUE);
        clients.push(client);
      }
      return clients.slice(0, count);
    };
    await openClients(1);
    Deno.env.set("DENO_KV_ACCESS_TOKEN", token ?? "any");
    // A quorum can serve writes before node 1 is listening.
    const openKv = (attempts: number): Promise<Deno.Kv> =>
      Deno.openKv(cluster.nodes[0].kvUrl).catch(async (error) => {
        if (attempts === 1) throw error;
        await setTimeout(100);
        return await openKv(attempts - 1);
      });
    const kv = await openKv(100);
    const kvClients = [{
      put: (key: string, value: Uint8Array) => kv.set([key], value),
      get: (key: string) => kv.get([key]),
    }];
    const pids = [Deno.pid, ...findNodePids(folder)];
    let rest = "";
    for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
      rest += text;
      for (let end = rest.indexOf("\n"); end >= 0; end = rest.indexOf("\n")) {
        const load: Load = JSON.parse(rest.slice(0, end));
        rest = rest.slice(end + 1);
        const used = load.isDenoKv ? kvClients : await openClients(load.connections);
        console.log(JSON.stringify(await measureCost(load, used, pids)));
      }
    }
  } finally {
    await cluster.killAll();
    Deno.removeSync(folder, { recursive: true });
  }
}

async function measureCost(
  { work, inflight, forMs }: Load,
  clients: Client[],
  pids: number[],
): Promise<Cost> {
  const before = pids.map(readCpuTimeNs);
  const startMs = performance.now();
  const endMs = startMs + forMs;
  let count = 0;
  await Promise.all(Array.from({ length: inflight }, async (_, i) => {
    const client = clients[i % clients.length];
    for (; client !== undefined && performance.now() < endMs; count++) {
      const key = `key-${Math.floor(Math.random() * KEYS)}`;
      await (work === "get" ? client.get(key) : client.put(key, VALUE));
    }
  }));
  const wallUs = (performance.now() - startMs) * 1_000;
  const [clientUs = 0, ...nodesUs] = pids.map((pid, i) =>
    (readCpuTimeNs(pid) - (before[i] ?? 0)) / 1_000 / count
  );
  const processorUs = nodesUs.reduce((sum, us) => sum + us, clientUs);
  return { processorUs, clientUs, leaderUs: Math.max(...nodesUs), wallUs: wallUs / count };
}

/** Finds the node processes by the folder in their command line. */
function findNodePids(folder: string): number[] {
  return [...Deno.readDirSync("/proc")].filter(({ name }) => /^\d+$/.test(name)).map(({ name }) =>
    Number(name)
  )
    .filter((pid) => {
      try {
        return pid !== Deno.pid && Deno.readTextFileSync(`/proc/${pid}/cmdline`).includes(folder);
      } catch {
        return false;
      }
    });
}

const [checkout, tokens] = Deno.args;
if (checkout === undefined) throw new RangeError("specify the path of a checkout");
await main(checkout, tokens);
Deno.exit(0);
