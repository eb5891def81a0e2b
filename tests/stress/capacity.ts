/**
 * Checks the default limits on three node processes (Linux only). It needs 8 GB and `ulimit -n 20000`, or twice that
 * limit with TLS.
 *
 * One non-admin token opens watches on a follower, all from one address. No two are equal, and one write matches them
 * all. The follower is then killed, and they resume on the leader, where they must get the write that they missed.
 * Last, the token creates leases and lists them. The run fails if there is an election.
 *
 * ```sh
 * deno task stress capacity [--api etcd|native|json|deno-kv] [--connections 10000] [--watches 100000]
 *   [--leases 100000] [--tls] [--program ./drafty]
 * ```
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { parseArgs } from "@std/cli/parse-args";
import { type ClientRequest, encodePacket, parseVersionstamp } from "../../packraft/mod.ts";
import { Client, RpcCalls, RpcClient, runtimePlatform, tlsPlatform } from "../../src/client/mod.ts";
import { encodeQuery } from "../../src/calls/store_calls.ts";
import { WatchRequestSchema } from "../../src/api/etcd/etcd_pb.ts";
import { GRPC } from "../../src/api/etcd/grpc.ts";
import { deriveDatabaseId } from "../../src/api/kv_connect/mod.ts";
import { NodeCluster } from "../support/processes/cluster.ts";
import { PREFACE, requestFrames } from "../support/api/http2_frames.ts";
import type { SupervisedNode } from "../support/processes/supervised_node.ts";
import { watchRequest } from "../support/processes/non_reading_clients.ts";
import { eventually } from "../support/waiting.ts";
import { writeTokens } from "../support/api/token_files.ts";
import { build } from "../../tools/build.ts";
import { readMemoryBytes } from "../support/processes/process_usage.ts";
import { TlsFiles } from "../support/tls_files.ts";

const CLUSTER_ID = "capacity";
const TOKEN = "capacity-token";
const TIMEOUT_MS = 180_000;
const HEADERS = { authorization: `Bearer ${TOKEN}` };
const KV_HEADERS = {
  ...HEADERS,
  "x-denokv-version": "3",
  "x-denokv-database-id": await deriveDatabaseId(CLUSTER_ID),
};
const encode = (text: string) => new TextEncoder().encode(text);
const decoder = new TextDecoder("latin1");
const toPacket = (transactionId: string, message: ClientRequest) =>
  encodePacket({ family: "request", envelope: { transactionId }, message });

/** The clients send prepared bytes, because 10,000 real ones would need more memory and CPU than the nodes. */
interface Api {
  readonly port: "clientPort" | "httpPort";
  readonly hello: Uint8Array;
  put(client: Client, value: string): Promise<{ readonly version: string }>;
  /** One watch per name, which covers both that key and "k". `after` is the version of the first write. */
  watch(names: readonly string[], after: string | undefined): Uint8Array[];
}

const HTTP = { port: "httpPort", hello: concat([PREFACE, requestFrames(0, "/v1/whoami", HEADERS)]) } as const;

export const APIS: Readonly<Record<string, Api>> = {
  "etcd": {
    ...HTTP,
    put: (client, value) => client.database("etcd").put("k", value),
    watch(names, after) {
      // An empty database is at revision 1.
      const requests = names.map((name) => ({
        createRequest: { key: name, rangeEnd: "z", startRevision: after && 3 },
      }));
      const body = concat([...GRPC.encode(WatchRequestSchema, requests, true).parts]);
      return [requestFrames(1, "/etcdserverpb.Watch/Watch", { ...HEADERS, ...GRPC.headers }, body)];
    },
  },
  "native": {
    port: "clientPort",
    hello: toPacket("hello", {
      type: "HelloRequest",
      clusterId: "",
      clusterUid: "",
      levels: [],
      token: TOKEN,
    }),
    put: (client, value) => client.put("k", value),
    watch: (names, after) =>
      names.map((name) => {
        const ranges = [{ from: encode(name), before: encode("z") }];
        const watch = { database: "", keys: [], ranges, afterVersion: after ? parseVersionstamp(after) : 0 };
        return toPacket(name, { type: "SubscribeRequest", query: encodeQuery("watch", watch) });
      }),
  },
  "json": {
    ...HTTP,
    put: (client, value) => client.put("k", value),
    watch: (names, after) =>
      names.map((name, at) =>
        requestFrames(at + 1, `/v1/watch?start=${name}&end=z${after ? `&after=${after}` : ""}`, HEADERS)
      ),
  },
  "deno-kv": {
    ...HTTP,
    put: (client, value) => client.database().put(["k"], value),
    watch: (names) =>
      names.map((name, at) => requestFrames(at + 1, "/kv/watch", KV_HEADERS, watchRequest([name, "k"]).body)),
  },
};

/** A connection that counts how often a value arrives. */
class Watcher {
  eventCount = 0;

  constructor(readonly socket: Deno.Conn) {}

  async send(bytes: Uint8Array): Promise<void> {
    for (let sent = 0; sent < bytes.length;) sent += await this.socket.write(bytes.subarray(sent));
  }

  async receive(value: string): Promise<void> {
    const buffer = new Uint8Array(4_096);
    for (let rest = "", count; (count = await this.socket.read(buffer).catch(() => null)) !== null;) {
      const parts = (rest + decoder.decode(buffer.subarray(0, count))).split(value);
      this.eventCount += parts.length - 1;
      rest = parts.at(-1)!.slice(-value.length);
    }
  }
}

async function repeat(
  count: number,
  concurrency: number,
  task: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: concurrency }, async () => {
    while (next < count) await task(next++);
  }));
}

export class CapacityCluster extends NodeCluster {
  readonly #stack = new DisposableStack();
  #caCerts: string[] | undefined;
  #http!: Deno.HttpClient;
  #calls!: RpcCalls;

  constructor(readonly report: (line: string) => void, nodeCount = 3) {
    super({ hasHttp: true, clusterId: CLUSTER_ID, nodeCount });
  }

  async launch(hasTls = false): Promise<void> {
    const { directory, servers } = this;
    const tls = hasTls ? new TlsFiles(directory, CLUSTER_ID) : undefined;
    await tls?.addCa();
    await tls?.issueNodeCertificates(servers.length);
    await writeTokens(`${directory}/tokens.toml`, [{ name: "app", role: "write", token: TOKEN }]);
    const settings = `\n[access]\ntokens = "${directory}/tokens.toml"\n${tls?.table ?? ""}`;
    for (const { id } of this.nodes) {
      Deno.writeTextFileSync(`${directory}/node-${id}.toml`, settings, { append: true });
    }
    await this.startAll();
    const platform = tls ? tlsPlatform({ ca: tls.ca }, CLUSTER_ID) : runtimePlatform();
    this.#caCerts = tls && [tls.ca];
    this.#http = this.#stack.use(Deno.createHttpClient({ caCerts: this.#caCerts ?? [] }));
    this.#calls = new RpcCalls(
      this.#stack.use(new RpcClient({ servers, platform, token: TOKEN, timeoutMs: TIMEOUT_MS })),
      platform,
    );
    for (const node of this.nodes) {
      await eventually(
        "a ready node",
        TIMEOUT_MS,
        () => this.#fetch(node, "/readyz").then(() => true, () => false),
      );
    }
  }

  async readMetric(node: SupervisedNode, name: string): Promise<number> {
    return Number(new RegExp(`^drafty_${name} (.*)$`, "m").exec(await this.#fetch(node, "/metrics"))?.[1]);
  }

  /** Moves the watches from one node to another, with `fail` in between. */
  async checkWatches(
    api: Api,
    { connections, watches }: { readonly connections: number; readonly watches: number },
    [first, second]: readonly [SupervisedNode, SupervisedNode],
    fail?: () => Promise<void>,
  ): Promise<void> {
    const client = new Client(this.#calls);
    const length = Math.ceil(watches / connections);
    const waitForWatches = (node: SupervisedNode, count: number) =>
      eventually(
        `${count} watches`,
        TIMEOUT_MS,
        async () => await this.readMetric(node, "watches") === count,
      );
    let after: string | undefined;
    for (const [node, value] of [[first, "first-value"], [second, "missed-value"]] as const) {
      using sockets = new DisposableStack();
      const watchers: Watcher[] = [];
      if (after !== undefined) await api.put(client, value);
      await this.#measure(node, connections, "connections", () =>
        repeat(connections, 128, async () => {
          const watcher = new Watcher(sockets.use(await this.#connect(node.address[api.port]!)));
          await watcher.send(api.hello);
          await watcher.socket.read(new Uint8Array(1));
          watchers.push(watcher);
          void watcher.receive(value);
        }));
      await this.#measure(node, connections * length, after ? "resumed watches" : "watches", async () => {
        await repeat(connections, 128, (at) => {
          return watchers[at]!.send(
            concat(api.watch(Array.from({ length }, (_, i) => `a-${at}-${i}`), after)),
          );
        });
        await waitForWatches(node, connections * length);
      });
      await this.#measure(node, connections * length, "events", async () => {
        after ??= (await api.put(client, value)).version;
        await eventually(
          "every event",
          TIMEOUT_MS,
          () => watchers.every(({ eventCount }) => eventCount === length),
        );
      });
      if (value === "first-value") await fail?.();
      sockets.dispose();
      if (node.isRunning) {
        await this.#measure(node, connections, "disconnections", () => waitForWatches(node, 0));
      }
    }
  }

  async checkLeases(node: SupervisedNode, count: number): Promise<void> {
    const grant = { database: "etcd", action: "grant", ttlMs: 3_600_000 } as const;
    await this.#measure(
      node,
      count,
      "leases",
      () =>
        repeat(count, 512, (at) => this.#calls.submit("aliasedLease", { ...grant, alias: BigInt(at + 1) })),
    );
    await this.#measure(node, count, "listed leases", async () => {
      assertEquals(JSON.parse(await this.#fetch(node, "/v3/lease/leases", "POST")).leases.length, count);
    });
  }

  override [Symbol.asyncDispose](): Promise<void> {
    this.#stack.dispose();
    return super[Symbol.asyncDispose]();
  }

  #connect(port: number): Promise<Deno.Conn> {
    const caCerts = this.#caCerts;
    return caCerts
      ? Deno.connectTls({ hostname: "localhost", port, caCerts })
      : Deno.connect({ hostname: "127.0.0.1", port });
  }

  async #fetch({ address }: SupervisedNode, path: string, method = "GET"): Promise<string> {
    const url = `${this.#caCerts ? "https" : "http"}://localhost:${address.httpPort}${path}`;
    const response = await fetch(url, { method, headers: HEADERS, client: this.#http });
    const text = await response.text();
    assertEquals(response.status, 200, text);
    return text;
  }

  /** The growth of resident memory includes garbage, so it is an upper bound. */
  async #measure(
    { id, pid }: SupervisedNode,
    count: number,
    what: string,
    step: () => Promise<unknown>,
  ): Promise<void> {
    const readBytes = () => Deno.build.os === "linux" ? readMemoryBytes(pid) : NaN;
    const startMs = performance.now();
    const startBytes = readBytes();
    await step();
    const seconds = (performance.now() - startMs) / 1_000;
    const bytes = readBytes();
    this.report(
      `node ${id}: ${count} ${what} in ${seconds.toFixed(1)} s, ` +
        `${((bytes - startBytes) / count / 1_000).toFixed(1)} kB each, RSS ${Math.round(bytes / 1e6)} MB`,
    );
  }
}

if (import.meta.main) {
  const { api = "etcd", connections = 10_000, watches = 100_000, leases = 100_000, tls, program } = parseArgs(
    Deno.args,
  );
  const selected = APIS[`${api}`];
  if (selected === undefined) {
    throw new Error(`--api must be one of ${Object.keys(APIS).join(", ")}, got ${api}`);
  }
  await using cluster = new CapacityCluster(console.log);
  // Unlike a test's node, the executable may query the host's memory and open file limit.
  const executable = `${program ?? `${cluster.directory}/drafty`}`;
  if (program === undefined) await build(executable);
  for (const node of cluster.nodes) node.executable = executable;
  try {
    await cluster.launch(tls === true);
    const roles = await Promise.all(
      cluster.nodes.map((node) => cluster.readMetric(node, 'role{role="leader"}')),
    );
    const leader = cluster.nodes[roles.indexOf(1)]!;
    const follower = cluster.nodes[roles.indexOf(0)]!;
    const term = await cluster.readMetric(leader, "term");
    const sizes = { connections: Number(connections), watches: Number(watches) };
    await cluster.checkWatches(selected, sizes, [follower, leader], () => follower.kill());
    if (leases) await cluster.checkLeases(leader, Number(leases));
    assertEquals(await cluster.readMetric(leader, "term") - term, 0, "there was an election");
    console.log("passed, with no election");
  } catch (error) {
    console.error(cluster.lastLines());
    throw error;
  }
}
