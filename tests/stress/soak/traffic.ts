/**
 * The soak's workloads. The stored data is bounded, so that growth means a leak.
 *
 * Few of them create client sessions, which a node retains by design until it has 65,536.
 *
 * @module
 */
import { assert } from "@std/assert";
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import type { Client } from "../../../src/client/public.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { ALL_KEYS } from "../../support/api/etcd_client.ts";
import { type Connections, type Ports, startProxy, type Watch, WATCHES } from "./connections.ts";
import { fillWatchBuffer } from "./usage.ts";
import { Counter, Workload } from "./workload.ts";

const KEY_COUNT = 100;
const VALUE = "x".repeat(1_024);
/** The fraction of operations that open a new connection to any node. */
const CHURN_RATIO = 0.2;
const TTL_MS = 3_000;
const ABANDONED_MS = 4_000;

const randomKey = (folder = "keys") => `${folder}/${Math.floor(Math.random() * KEY_COUNT)}`;

export class Traffic {
  readonly workloads: Workload[] = [];
  readonly counters: Counter[] = [];
  readonly #cluster: NodeCluster;
  readonly #survivor: Connections;
  readonly #client: Client;
  readonly #stopped = new AbortController();
  readonly #drained = new AbortController();
  readonly #longWatches = new Map<string, ReturnType<Watch>>();
  readonly #undelivered = new Set<string>();

  /** `survivor` is connected to the node that is never killed. */
  constructor(cluster: NodeCluster, survivor: Connections, client: Client) {
    this.#cluster = cluster;
    this.#survivor = survivor;
    this.#client = client;
    this.#addPackraft();
    this.#addHttp();
    this.#addEtcd("etcd gRPC", "etcdGrpc");
    this.#addEtcd("etcd JSON", "etcdJson");
    this.#addCompaction();
    for (const [api, watch] of Object.entries(WATCHES)) this.#addWatches(api, watch);
  }

  async start(rate: number): Promise<void> {
    await fillWatchBuffer(this.#client, this.#cluster.config.watchBufferBytes);
    await Promise.all(Array.from({ length: KEY_COUNT }, (_, i) => this.#client.put(`keys/${i}`, VALUE)));
    void this.#client.queue<string>("jobs").listen((id) => {
      if (id === "poison") throw new Error("poison message");
      this.#undelivered.delete(id);
    }, { claimTtlMs: TTL_MS, signal: this.#drained.signal, onError: () => {} });
    for (const workload of this.workloads) void workload.run(rate, this.#stopped.signal);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    while (this.workloads.some(({ isRunning }) => isRunning)) {
      for (const workload of this.workloads) workload.check();
      // Wakes the watches that are waiting for a change.
      await this.#client.put(randomKey(), VALUE);
      await this.#survivor.etcdGrpc("kv/put", { key: btoa(randomKey()) });
      await (await this.#survivor.kv()).set(["watched"], 0);
      await sleep(200);
    }
    for (const events of this.#longWatches.values()) await events.return();
    await eventually(
      "every queue message to be delivered",
      WAIT_TIMEOUT_MS,
      () => this.#undelivered.size === 0,
    );
    await eventually("the queue to drain", WAIT_TIMEOUT_MS, async () => {
      const queue = this.#client.queue("jobs");
      await queue.purge({ state: "failed" });
      const { ready, delayed, claimed } = await queue.stats();
      // An idle consumer has a record too, until it stops.
      if (ready + delayed + claimed === 0) this.#drained.abort();
      const left = await this.#client.database(QUEUE_DATABASE).list().toArray();
      return left.every(({ keyTuple }) => keyTuple.at(-1) === "activity"); // the counts stay for two days
    });
  }

  #add(name: string, perSecond: number, operation: () => Promise<unknown>): void {
    this.workloads.push(new Workload(name, perSecond, operation));
  }

  #addWithChurn(name: string, perSecond: number, operation: (node: Connections) => Promise<unknown>): void {
    this.#add(name, perSecond, async () => {
      await using fresh = Math.random() < CHURN_RATIO ? this.#survivor.to(this.#pickNode()) : undefined;
      await operation(fresh ?? this.#survivor);
    });
  }

  #addCounter(name: string, read: () => Promise<unknown>): Counter {
    const counter = new Counter(name, read);
    this.counters.push(counter);
    return counter;
  }

  #pickNode(): Ports {
    const running = this.#cluster.nodes.filter(({ isRunning }) => isRunning);
    return running[Math.floor(Math.random() * running.length)]!.address;
  }

  #addPackraft(): void {
    const client = this.#client;
    const counter = this.#addCounter("packraft", () => client.increment("counter", 0));
    this.#add("packraft writes", 2, () =>
      Promise.all([
        counter.record(client.increment("counter")),
        client.put(randomKey(), VALUE),
        client.put(`ttl/${crypto.randomUUID()}`, VALUE, { ttlMs: TTL_MS }),
        client.put(randomKey("deleted"), VALUE),
        client.delete(randomKey("deleted")),
      ]));
    this.#addWithChurn("packraft reads", 2, async (node) => {
      const reader = await node.client();
      assert(await reader.get(randomKey()));
      await reader.list({ prefix: "keys/" }, { limit: 10 }).toArray();
    });
    this.#add("packraft leases", 0.5, async () => {
      await using lease = await client.lease({ ttlMs: TTL_MS });
      await client.put(randomKey("leased"), VALUE, { lease });
    });
    this.#add("contended locks", 0.25, () => {
      const name = crypto.randomUUID();
      const hold = () => client.elect(name, () => sleep(20), { ttlMs: TTL_MS });
      return Promise.all([hold(), hold()]);
    });
    this.#add("queues", 0.5, async () => {
      const id = crypto.randomUUID();
      this.#undelivered.add(id);
      try {
        await client.atomic().enqueue("jobs", id, { delayMs: 100 })
          .enqueue("jobs", "poison", { backoffScheduleMs: [100], keysIfUndelivered: ["dead"] }).commit();
        await client.queue("jobs").purge({ state: "failed" }); // their growth would look like a leak
      } catch (error) {
        this.#undelivered.delete(id);
        throw error;
      }
    });
  }

  #addHttp(): void {
    const survivor = this.#survivor;
    const kvCounter = this.#addCounter(
      "KV Connect",
      async () => (await (await survivor.kv()).get(["counter"])).value,
    );
    this.#addWithChurn("KV Connect", 2, async (node) => {
      const kv = await node.kv();
      const write = kv.atomic().set([randomKey()], VALUE, { expireIn: TTL_MS }).set(["watched"], VALUE);
      // Deno retries a write whose node has died, and KV Connect cannot deduplicate it.
      await (node === survivor ? kvCounter.record(write.sum(["counter"], 1n).commit()) : write.commit());
      await Promise.all([kv.get([randomKey()]), Array.fromAsync(kv.list({ prefix: [] }, { limit: 10 }))]);
    });
    const counter = this.#addCounter("JSON API", () => this.#client.increment("json-counter", 0));
    const increment = { method: "POST", body: JSON.stringify({ writes: [{ sum: "json-counter", u64: 1 }] }) };
    this.#addWithChurn("JSON API", 1, async (node) => {
      await counter.record(node.text("/v1/txn", increment));
      await node.text(`/v1/kv/${randomKey("ttl")}?ttl=${TTL_MS}ms`, { method: "PUT", body: VALUE });
      await node.text(`/v1/kv/${randomKey()}`);
      await node.text("/v1/kv?prefix=keys/&limit=10");
    });
    this.#addWithChurn("idempotent retries", 0.1, async (node) => {
      const request = { ...increment, headers: { "idempotency-key": crypto.randomUUID() } };
      await counter.record(node.text("/v1/txn", request));
      await survivor.text("/v1/txn", request);
    });
    this.#addWithChurn("metrics, dashboard", 0.25, async (node) => {
      for (const path of ["/metrics", "/readyz", "/v1/overview", "/v1/leases", "/v1/locks", "/v1/queues"]) {
        await node.text(path);
      }
    });
  }

  #addEtcd(api: string, call: "etcdGrpc" | "etcdJson"): void {
    const value = btoa(VALUE);
    // A key's version counts its puts.
    const counted = { key: btoa(api) };
    const counter = this.#addCounter(
      api,
      async () => (await this.#survivor[call]("kv/range", counted)).kvs[0].version,
    );
    this.#addWithChurn(api, 1, async (node) => {
      const success = [{ request_put: counted }, { request_delete_range: { key: btoa(randomKey()) } }];
      await counter.record(node[call]("kv/txn", { success }));
      await node[call]("kv/put", { key: btoa(randomKey()), value, prev_kv: true });
      await node[call]("kv/range", { ...ALL_KEYS, limit: 10 });
    });
    this.#addWithChurn(`${api} leases`, 0.25, async (node) => {
      const { ID } = await node[call]("lease/grant", { TTL: TTL_MS / 1_000 });
      await node[call]("kv/put", { key: btoa(`leased/${ID}`), value, lease: ID });
      await node[call]("lease/keepalive", { ID });
      if (Math.random() < 0.5) await node[call]("lease/revoke", { ID }); // the others expire
    });
  }

  #addCompaction(): void {
    let previous: string | undefined;
    this.#addWithChurn("history compaction", 0.1, async (node) => {
      const revision = previous;
      previous = (await node.etcdGrpc("kv/put", { key: btoa("compaction") })).header.revision;
      if (revision === undefined) return;
      await node.etcdGrpc("kv/range", { ...ALL_KEYS, limit: 10, revision });
      await node.etcdGrpc("kv/compaction", { revision });
    });
  }

  #addWatches(api: string, watch: Watch): void {
    // Its limit is above the rate of changes, so that it keeps up.
    this.#add(`${api} long watch`, 100, async () => {
      const events = this.#longWatches.get(api) ?? watch(this.#survivor);
      this.#longWatches.delete(api);
      await nextEvent(events);
      this.#longWatches.set(api, events);
    });
    this.#addWithChurn(`${api} closed watches`, 0.5, async (node) => {
      const events = watch(node);
      await nextEvent(events);
      await events.return();
    });
    this.#add(`${api} abandoned watches`, 0.2, async () => {
      const { clientPort, httpPort } = this.#pickNode();
      using proxy = await startProxy(api === "packraft" ? clientPort : httpPort!);
      await using node = this.#survivor.to({ clientPort: proxy.port, httpPort: proxy.port });
      const events = watch(node);
      await nextEvent(events);
      proxy.freeze();
      await sleep(Math.random() * ABANDONED_MS, this.#stopped.signal);
      await events.return();
    });
  }
}

async function nextEvent(events: ReturnType<Watch>): Promise<void> {
  assert(!(await events.next()).done, "the watch ended");
}
