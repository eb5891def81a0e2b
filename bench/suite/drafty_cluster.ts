/**
 * Three drafty nodes, and loads that use the native client. `bench/etcd/main.go` has the same loads for etcd.
 *
 * @module
 */
import { benchKey, LoadClients, preload, runLoad } from "../../src/cli/commands/bench/load/mod.ts";
import { type Client, connect, createClient } from "../../src/client/mod.ts";
import { NodeCluster, type NodeClusterOptions } from "../../tests/support/processes/cluster.ts";
import { sleep } from "../../tests/support/waiting.ts";
import { runGoLoad, timeFirstGoPutsMs } from "./etcd_cluster.ts";
import { readCpuMs, waitForSnapshots } from "./host.ts";
import {
  type Cluster,
  FIRST_PUTS,
  type Load,
  measureLoop,
  type Settings,
  type Statistics,
  summarize,
  timeMs,
  TIMEOUT_MS,
  VALUE,
} from "./measurement.ts";

export class DraftyCluster extends NodeCluster implements Cluster {
  readonly #keys: number;
  #nextId = this.nodes.length + 1;
  readonly #writer = createClient({ servers: this.servers, timeoutMs: TIMEOUT_MS });

  constructor({ programs, keys }: Settings, options: NodeClusterOptions = {}) {
    // With failover, the leader would send Deno's KV client to a follower.
    super({ hasHttp: true, kvFailover: "never", ...options });
    this.#keys = keys;
    for (const node of this.nodes) node.executable = programs.drafty;
  }

  get pids(): number[] {
    return this.nodes.map(({ pid }) => pid);
  }

  async findLeader() {
    await this.waitForEqualApplied(TIMEOUT_MS);
    const node = this.node(await this.waitForLeader());
    const { id, host, clientPort, httpPort } = node.address;
    const server = { host, port: clientPort };
    return { id, pid: node.pid, server, httpAddress: `${host}:${httpPort}`, kill: () => node.kill() };
  }

  async write(): Promise<void> {
    await this.#writer.put("probe", VALUE);
  }

  async preload(keys = this.#keys, value = VALUE): Promise<void> {
    using clients = new LoadClients([(await this.findLeader()).server], 4);
    await preload(clients, keys, value);
  }

  async timeFirstPutsMs(): Promise<number> {
    await using client = await connect({ servers: [(await this.findLeader()).server] });
    await client.get("connect");
    return await timeMs(async () => {
      for (let key = 0; key < FIRST_PUTS; key++) await client.put(benchKey(key), VALUE);
    });
  }

  /** Adds a member, and returns how long it takes from its start until it has caught up. Then removes it. */
  async timeJoinMs(): Promise<number> {
    const { server } = await this.findLeader();
    const id = this.#nextId++;
    const node = this.addNode(this.freshAddress(id), ["--join", `${server.host}:${server.port}`]);
    node.executable = this.node(1).executable;
    using operator = this.client({ servers: [server] });
    await operator.register(id, node.address);
    const joinMs = await timeMs(() => node.start().then(() => this.waitUntilFollows(id, TIMEOUT_MS)));
    await node.kill();
    this.removeNode(id);
    await operator.deregister(id);
    return joinMs;
  }

  async load(load: Load): Promise<Statistics> {
    const { operation, connections } = load;
    const { server, pid } = await this.findLeader();
    const servers = [server];
    if (operation === "put" || operation === "get") {
      using clients = new LoadClients(servers, connections);
      for (const client of clients.all) await client.get("connect");
      const readCpuAfter = (seconds: number) => sleep(seconds * 1_000).then(() => readCpuMs(pid));
      const [beforeMs, afterMs, result] = await Promise.all([
        readCpuAfter(load.warmUpSeconds),
        readCpuAfter(load.warmUpSeconds + load.seconds),
        runLoad(clients, { ...load, operation, keys: this.#keys, value: VALUE }),
      ]);
      if (result.errors > 0) throw new Error(`${result.errors} requests failed: ${result.firstError}`);
      if (operation === "put" && load.inflight > 1) await waitForSnapshots(this.pids);
      const leaderCpuUs = (afterMs - beforeMs) * 1_000 / (result.perSecond * load.seconds);
      return { ...summarize(result), leaderCpuUs };
    }
    await using stack = new AsyncDisposableStack();
    const clients: Client[] = [];
    while (clients.length < connections) clients.push(stack.use(await connect({ servers })));
    return await (operation === "watch" ? measureFanOut : measureHandOver)(clients, load);
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await this.#writer.close();
    await super[Symbol.asyncDispose]();
    if (this.unexpectedExits.length > 0) throw new Error(`${this.unexpectedExits}\n${this.lastLines()}`);
  }
}

/** Gets its keys from etcd's client, so they have history. */
export class EtcdApiCluster extends DraftyCluster {
  readonly #settings: Settings;
  readonly #endpoints = this.nodes.map(({ address }) => `${address.host}:${address.httpPort}`);

  constructor(settings: Settings) {
    super(settings);
    this.#settings = settings;
  }

  override async preload(): Promise<void> {
    await runGoLoad(this.#settings, this.#endpoints, { operation: "preload" });
  }

  override timeFirstPutsMs(): Promise<number> {
    return timeFirstGoPutsMs(this.#settings, this.#endpoints);
  }
}

async function measureFanOut(clients: readonly Client[], load: Load): Promise<Statistics> {
  using stack = new DisposableStack();
  const watches = Array.from(
    { length: load.inflight },
    (_, i) => stack.use(clients[i % clients.length]!.watch({ keys: ["watched"] })),
  );
  await Promise.all(watches.map(({ ready }) => ready));
  const iterators = watches.map((watch) => watch[Symbol.asyncIterator]());
  const deliver = () =>
    Promise.all([clients[0]!.put("watched", VALUE), ...iterators.map((events) => events.next())]);
  return await measureLoop(1, load, () => timeMs(deliver));
}

async function measureHandOver(clients: readonly Client[], load: Load): Promise<Statistics> {
  let releasedMs = performance.now();
  return await measureLoop(load.inflight, load, async (worker) => {
    const lock = await clients[worker % clients.length]!.lock("contended");
    const handOverMs = performance.now() - releasedMs;
    releasedMs = performance.now();
    await lock.release();
    return handOverMs;
  });
}
