/**
 * Sends each API's traffic to a leader and to a follower, and checks what the dashboard and Grafana make of it.
 *
 * @module
 */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import GRAFANA from "../../deploy/grafana.json" with { type: "json" };
import { environmentVariable } from "../../src/cli/environment.ts";
import { connect, QuotaExceededError, RpcClient } from "../../src/client/mod.ts";
import { buildLoadSamples } from "../../src/diagnostics/overview/overview_builder.ts";
import { RecentMetrics } from "../../src/observability/metrics/recent.ts";
import { EtcdClient } from "../support/api/etcd_client.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { programProblem, testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

const PROMTOOL = environmentVariable("PROMTOOL") ?? "promtool";
const COUNTS = { write: 3, read: 5 };
const KINDS = ["write", "read"] as const;
const NODES = [1, 2];
const KEY = { key: btoa("a") };

type Calls = Record<"write" | "read", () => Promise<unknown>>;
type Api = (node: { url: string; server: string }, cleanup: AsyncDisposableStack) => Calls | Promise<Calls>;

const APIS: Record<string, Api> = {
  async "the client library"({ server }, cleanup) {
    const client = cleanup.use(await connect([server], { readFrom: "any", timeoutMs: WAIT_TIMEOUT_MS }));
    return { write: () => client.put("a", "1"), read: () => client.get("a") };
  },
  "the JSON API"({ url }) {
    const call = async (request: RequestInit) => await (await fetch(`${url}/v1/kv/a`, request)).text();
    return { write: () => call({ method: "PUT", body: "1" }), read: () => call({}) };
  },
  "etcd's gRPC API"({ url }, cleanup) {
    const etcd = cleanup.use(new EtcdClient(url));
    return { write: () => etcd.grpc("kv/put", KEY), read: () => etcd.grpc("kv/range", KEY) };
  },
  "etcd's JSON gateway"({ url }, cleanup) {
    const etcd = cleanup.use(new EtcdClient(url));
    return { write: () => etcd.json("kv/put", KEY), read: () => etcd.json("kv/range", KEY) };
  },
  async "Deno KV"({ url }, cleanup) {
    Deno.env.set("DENO_KV_ACCESS_TOKEN", "unused");
    const kv = cleanup.use(await Deno.openKv(url));
    return { write: () => kv.set(["a"], 1), read: () => kv.get(["a"]) };
  },
};

/** Ends each node's current interval on request, instead of every five seconds. */
class ManualIntervals implements Disposable {
  readonly #isDue = RecentMetrics.prototype.isDue;
  readonly #ended = new Set<RecentMetrics>();

  constructor() {
    const ended = this.#ended;
    RecentMetrics.prototype.isDue = function () {
      const isDue = !ended.has(this);
      ended.add(this);
      return isDue;
    };
  }

  async end(): Promise<void> {
    this.#ended.clear();
    await eventually(
      "every node to end its interval",
      WAIT_TIMEOUT_MS,
      () => this.#ended.size === NODES.length,
    );
  }

  [Symbol.dispose](): void {
    RecentMetrics.prototype.isDue = this.#isDue;
  }
}

/** Returns the values of the request metrics by series. */
async function scrape(cluster: HttpCluster): Promise<Map<string, string>> {
  const samples = new Map<string, string>();
  for (const node of NODES) {
    const { text } = await cluster.get(node, "/metrics");
    for (const [, name, labels, value] of text.matchAll(/^(drafty_request\w+)\{(.*)\} (\S+)$/gm)) {
      samples.set(`${name}{${labels},job="drafty",instance="${node}"}`, value!);
    }
  }
  return samples;
}

/** Evaluates the panels' queries as if the traffic between the two scrapes repeated every minute. */
async function checkGrafana(
  before: Map<string, string>,
  after: Map<string, string>,
  path: string,
): Promise<void> {
  const findQueries = (title: string) =>
    GRAFANA.panels.find((panel) => panel.title.toLowerCase() === title)!.targets!
      .map(({ expr }) => expr.replaceAll("$__rate_interval", "4m"));
  const expect = (expr: string, value: number) => ({
    expr,
    eval_time: "9m",
    exp_samples: [{ labels: "{}", value }],
  });
  const test = {
    interval: "1m",
    input_series: [...after].map(([series, value]) => {
      const increase = Number(value) - Number(before.get(series) ?? 0);
      return { series, values: `0+${increase}x10` };
    }),
    promql_expr_test: KINDS.flatMap((kind) => [
      ...findQueries(`${kind} rate`).map((query) => expect(`round(60 * ${query})`, COUNTS[kind])),
      ...findQueries(`${kind} latency`).map((query) => expect(`count(${query} > 0)`, 1)),
    ]),
  };
  await Deno.writeTextFile(path, JSON.stringify({ tests: [test] }));
  const { success, stderr } = await new Deno.Command(PROMTOOL, { args: ["test", "rules", path] }).output();
  assert(success, new TextDecoder().decode(stderr));
}

/** Builds the dashboard's charts from each node's latest interval. */
async function checkDashboard(cluster: HttpCluster): Promise<void> {
  const activity = await Promise.all(cluster.servers.map(async (server) => {
    using client = new RpcClient({ servers: [server], timeoutMs: WAIT_TIMEOUT_MS });
    const report = await client.status({ includeActivity: true });
    return { ...report, rates: report.rates.slice(-1) };
  }));
  // A step appears only some seconds after its end.
  const load = buildLoadSamples(activity.map(({ rates }) => rates), Date.now() + 60_000);
  for (const kind of KINDS) {
    assertEquals(activity.reduce((sum, { rates }) => sum + rates[0]![`${kind}s`], 0), COUNTS[kind], kind);
    const busy = load.filter((step) => step[`${kind}sPerSecond`] > 0);
    assert(busy.length > 0, `no ${kind} rate`);
    assert(busy.every((step) => step[`${kind}P50Ms`] && step[`${kind}P99Ms`]), `no ${kind} latency`);
  }
}

testOnProcesses(
  "the dashboard and Grafana see each request of every API once, with its latency",
  async () => {
    using intervals = new ManualIntervals();
    // One of the two nodes leads. An election would repeat requests, so the heartbeat is slow.
    await using cluster = new HttpCluster(NODES.length, "heartbeat_ms = 700");
    await cluster.startAll();
    await cluster.untilReady();
    await intervals.end();
    for (const [name, open] of Object.entries(APIS)) {
      for (const { id, host, httpPort, clientPort } of cluster.config.nodes) {
        await using cleanup = new AsyncDisposableStack();
        const before = await scrape(cluster);
        const calls = await open(
          { url: `http://${host}:${httpPort}`, server: `${host}:${clientPort}` },
          cleanup,
        );
        for (const kind of KINDS) {
          for (let sent = 0; sent < COUNTS[kind]; sent++) await calls[kind]();
        }
        await intervals.end();
        try {
          await checkDashboard(cluster);
          await checkGrafana(before, await scrape(cluster), `${cluster.directory}/queries.json`);
        } catch (cause) {
          throw new Error(`wrong charts for ${name} at node ${id}`, { cause });
        }
      }
    }
  },
  programProblem(PROMTOOL),
);

testOnProcesses("a failed request of any API counts once as a failure, and not as throughput", async () => {
  await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 1048576");
  await cluster.start(1);
  await cluster.untilReady();
  const { host, httpPort } = cluster.address(1);
  const url = `http://${host}:${httpPort}`;
  await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  using etcd = new EtcdClient(url);
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "unused");
  using kv = await Deno.openKv(url);
  const value = "x".repeat(60_000);
  const fill = async () => {
    for (let key = 0;; key++) await client.put(`${key}`, value);
  };
  await assertRejects(fill, QuotaExceededError);
  const readCounts = async () => {
    const { text } = await cluster.get(1, "/metrics");
    return [
      /^drafty_request_duration_seconds_count\{kind="write"\} (\d+)/m,
      /^drafty_http_request_duration_seconds_count (\d+)/m,
      /^drafty_failed_request_duration_seconds_count (\d+)/m,
      /^drafty_requests_failed_total\{code="quota_exceeded"\} (\d+)/m,
    ].map((pattern) => Number(pattern.exec(text)?.[1]));
  };
  const measure = async (call: () => Promise<unknown>) => {
    const before = await readCounts();
    await call().catch(() => {}); // the counts show whether it failed
    return (await readCounts()).map((count, at) => count - before[at]!);
  };
  await kv.get(["a"]); // fetches the metadata, which is a request of its own
  const writes = {
    "the client library": () => client.put("a", value),
    "the JSON API": () =>
      fetch(`${url}/v1/kv/a`, { method: "PUT", body: value }).then((reply) => reply.text()),
    "etcd's API": () => etcd.grpc("kv/put", { ...KEY, value: btoa(value) }),
    "Deno KV": () => kv.set(["a"], value),
  };
  for (const [name, write] of Object.entries(writes)) assertEquals(await measure(write), [0, 0, 1, 1], name);
  assertEquals(await measure(() => cluster.get(1, "/v1/kv/missing")), [0, 1, 0, 0], "a missing key");
  const rejectedByListener = () => connect({ servers: cluster.servers, cluster: { id: "other" } });
  assertEquals((await measure(rejectedByListener))[2]! > 0, true, "a request for another cluster");
});

testOnProcesses("a read that times out without a quorum is a slow failure, and not a read", async () => {
  await using cluster = new HttpCluster(2);
  await cluster.start(1);
  using etcd = new EtcdClient(`http://127.0.0.1:${cluster.address(1).httpPort}`);
  await etcd.grpc("kv/range", KEY, { "grpc-timeout": "700m" });
  const { text } = await cluster.get(1, "/metrics");
  assertMatch(text, /^drafty_request_duration_seconds_count\{kind="read"\} 0$/m);
  assertMatch(text, /^drafty_failed_request_duration_seconds_bucket\{le="0.5"\} 0$/m);
  assertMatch(text, /^drafty_failed_request_duration_seconds_count 1$/m);
});

testOnProcesses("key counts leave out the records of queues and locks", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  await client.put("a", "1");
  await client.database("shop").put(["b"], "2");
  await client.queue().enqueue("job");
  await using _lock = await client.lock("report");
  assertMatch((await cluster.get(1, "/metrics")).text, /^drafty_keys 2$/m);
  assertEquals(JSON.parse((await cluster.get(1, "/v1/overview")).text).nodes[0].report.keys, 2);
});
