/**
 * What a request costs when the nodes are in three zones. On loopback a round trip is free, so here proxies delay all
 * traffic between zones, and each result is a median time divided by the round-trip time.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import { type Client, connect } from "../../src/client/public.ts";
import { HOST, PROXY_HOST, startProxy } from "../../tests/stress/availability/faults.ts";
import { sleep } from "../../tests/support/waiting.ts";
import { DraftyCluster } from "./drafty_cluster.ts";
import { EtcdProcesses, post } from "./etcd_cluster.ts";
import { compare, type Metric, type Settings, timeMs, TIMEOUT_MS, VALUE } from "./measurement.ts";

const ROUND_TRIP_MS = 40;
const BUSY_PER_SECOND = 150;
const LONE_REQUESTS = 11;
const WARM_UP_REQUESTS = 300;
const ZONES = { leader: "beside the leader", follower: "beside a follower" } as const;
const ETCD_ROWS = {
  get: "etcd API: get",
  busyGet: "etcd API: get, busy",
  put: "etcd API: put",
  busyPut: "etcd API: put, busy",
  lock: "etcd API: lease and free lock",
};
const LIBRARY_ROWS = {
  busyGet: "Library: get, busy",
  busyGetAny: 'Library: get with readFrom "any", busy',
  busyPut: "Library: put, busy",
  lock: "Library: free lock",
  job: "Library: enqueue to handler",
  nextJob: "Library: one job to the next",
};

type Zone = keyof typeof ZONES;
type Request = () => Promise<unknown>;

interface ZonedCluster {
  readonly httpAddresses: readonly string[];
  findLeader(): Promise<{ httpAddress: string }>;
}

export async function measureZones(settings: Settings): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const drafty = stack.use(new DraftyCluster(settings));
  const etcd = stack.use(new EtcdProcesses(settings.programs.etcd, { advertisedHost: PROXY_HOST }));
  /** The client shares a zone with this one of drafty's nodes. */
  let clientZone = 0;
  const proxied = drafty.config.nodes.map((address) => ({ ...address, host: PROXY_HOST, listen: HOST }));
  for (const [zone, { id, peerPort, clientPort }] of proxied.entries()) {
    drafty.writeConfig(`node-${id}.toml`, proxied);
    stack.use(startProxy(peerPort, ROUND_TRIP_MS));
    stack.use(startProxy(clientPort, () => zone === clientZone ? 0 : ROUND_TRIP_MS));
  }
  for (const { peerPort } of etcd.nodes) stack.use(startProxy(peerPort, ROUND_TRIP_MS));
  await Promise.all([drafty.startAll(), etcd.startAll()]);
  const sides = {
    drafty: {
      httpAddresses: proxied.map(({ httpPort }) => `${HOST}:${httpPort}`),
      findLeader: () => drafty.findLeader(),
    },
    etcd: { httpAddresses: etcd.endpoints, findLeader: () => etcd.findLeader() },
  };
  for (const side of Object.values(sides)) await warmUp(side);

  const servers = proxied.map(({ host, clientPort }) => ({ host, port: clientPort }));
  const busySeconds = 2 * settings.timing.seconds;
  for (let round = 0; round < settings.rounds; round++) {
    for (const zone of Object.keys(ZONES) as Zone[]) {
      await compare(round, sides, createMetrics(ETCD_ROWS, zone), async (side) => {
        return await measureEtcdApi(side.httpAddresses[await findZone(side, zone)]!, busySeconds);
      });
      await compare(round, { drafty: sides.drafty }, createMetrics(LIBRARY_ROWS, zone), async (side) => {
        clientZone = await findZone(side, zone);
        await using client = await connect({ servers });
        await using anyNode = await connect({ servers, readFrom: "any" });
        return await measureLibrary(client, anyNode, busySeconds);
      });
    }
  }
}

function createMetrics<Field extends string>(rows: Record<Field, string>, zone: Zone): Record<Field, Metric> {
  const entries = Object.entries(rows).map((
    [field, name],
  ) => [field, { name: `${name}, ${ZONES[zone]}`, unit: "" }]);
  return Object.fromEntries(entries);
}

/** Returns the position of the leader, or of a follower. */
async function findZone(cluster: ZonedCluster, zone: Zone): Promise<number> {
  const leader = cluster.httpAddresses.indexOf((await cluster.findLeader()).httpAddress);
  return zone === "leader" ? leader : (leader + 1) % cluster.httpAddresses.length;
}

/** Calls etcd's JSON gateway, which both systems serve. */
async function call(httpAddress: string, path: string, body: object) {
  const response = await post({ httpAddress }, path, body, AbortSignal.timeout(TIMEOUT_MS));
  if (response === undefined) throw new Error(`${path} failed at ${httpAddress}`);
  return response;
}

const PUT = { key: btoa("key"), value: VALUE.toBase64() };

async function warmUp(cluster: ZonedCluster): Promise<void> {
  await cluster.findLeader();
  for (const address of cluster.httpAddresses) {
    const putThenGet = () =>
      call(address, "kv/put", PUT).then(() => call(address, "kv/range", { key: PUT.key }));
    await measureBusy(putThenGet, WARM_UP_REQUESTS / BUSY_PER_SECOND);
  }
}

async function measureEtcdApi(address: string, busySeconds: number) {
  const get = () => call(address, "kv/range", { key: PUT.key });
  const put = () => call(address, "kv/put", PUT);
  return {
    get: await measureLone(() => timeMs(get)),
    busyGet: await measureBusy(get, busySeconds),
    put: await measureLone(() => timeMs(put)),
    busyPut: await measureBusy(put, busySeconds),
    lock: await measureLone(async () => {
      const startMs = performance.now();
      const { ID } = await call(address, "lease/grant", { TTL: 10 });
      await call(address, "lock/lock", { name: btoa("lock"), lease: ID });
      const durationMs = performance.now() - startMs;
      await call(address, "lease/revoke", { ID });
      return durationMs;
    }),
  };
}

async function measureLibrary(client: Client, anyNode: Client, busySeconds: number) {
  await client.put("key", VALUE);
  await measureBusy(() => anyNode.get("key"), 1); // it finds the nearest node meanwhile
  return {
    busyGet: await measureBusy(() => client.get("key"), busySeconds),
    busyGetAny: await measureBusy(() => anyNode.get("key"), busySeconds),
    busyPut: await measureBusy(() => client.put("key", VALUE), busySeconds),
    lock: await measureLone(async () => {
      const startMs = performance.now();
      await using _lock = await client.lock("lock");
      return performance.now() - startMs;
    }),
    ...await measureJobs(client),
  };
}

/** One worker, which runs one job at a time. */
async function measureJobs(client: Client): Promise<{ job: number; nextJob: number }> {
  const queue = client.queue("jobs");
  const stop = new AbortController();
  let onJob = () => {};
  const listening = queue.listen(() => onJob(), { concurrency: 1, signal: stop.signal });
  /** Enqueues jobs in one transaction, once the worker is idle. Resolves to how long after that each one started. */
  const runJobs = async (count: number) => {
    await sleep(6 * ROUND_TRIP_MS);
    const startMs = performance.now();
    const delaysMs: number[] = [];
    const { promise, resolve } = Promise.withResolvers<void>();
    onJob = () => {
      delaysMs.push(performance.now() - startMs);
      if (delaysMs.length === count) resolve();
    };
    const transaction = client.atomic();
    for (let job = 0; job < count; job++) transaction.enqueue(queue, job);
    await Promise.all([transaction.commit(), Promise.race([promise, listening])]);
    return delaysMs;
  };
  try {
    const job = await measureLone(async () => (await runJobs(1))[0]!);
    const delaysMs = await runJobs(LONE_REQUESTS + 1);
    return { job, nextJob: toRoundTrips(delaysMs.slice(1).map((delayMs, job) => delayMs - delaysMs[job]!)) };
  } finally {
    stop.abort();
    await listening;
  }
}

/** Each request finds the cluster idle. `measureMs` resolves to the time that counts. */
async function measureLone(measureMs: () => Promise<number>): Promise<number> {
  const timesMs = [];
  while (timesMs.length < LONE_REQUESTS) {
    await sleep(ROUND_TRIP_MS * (1 + Math.random()));
    timesMs.push(await measureMs());
  }
  return toRoundTrips(timesMs);
}

/** Requests start at random times, whether or not earlier ones have finished. */
async function measureBusy(request: Request, seconds: number): Promise<number> {
  const timesMs = Array.from({ length: Math.ceil(seconds * BUSY_PER_SECOND) }, async () => {
    await sleep(Math.random() * seconds * 1_000);
    return await timeMs(request);
  });
  return toRoundTrips(await Promise.all(timesMs));
}

function toRoundTrips(timesMs: readonly number[]): number {
  return lowerMedian(timesMs) / ROUND_TRIP_MS;
}
