/**
 * Fills all of a node's buffers together. 128 writers overwrite a nearly full store in transactions of about 1 MB,
 * while watchers connect and never read, a follower is paused half of the time, and short connections come and go.
 *
 * @module
 */
import { assert, assertEquals, assertLess } from "@std/assert";
import { concat } from "@std/bytes";
import { setTimeout as sleep } from "node:timers/promises";
import { TxnRequestSchema } from "../../../src/api/etcd/etcd_pb.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import type { LimitedCluster } from "./limited_cluster.ts";
import { ClientError } from "../../../src/client/mod.ts";

const CLIENTS = 8;
const WRITERS_PER_CLIENT = 16;
const KEYS_PER_WRITE = 100;
const MEAN_VALUE_BYTES = 10_000;
const QUOTA_FRACTION = 0.85;
const WATCHER_INTERVAL_MS = 3_000;
/** Unauthenticated, and more than the smallest node keeps with TLS. */
const IDLE_CONNECTIONS = 600;
const PAUSE_MS = 8_000;
const MAX_RUN_MS = 15 * 60_000;
const VALUE = new Uint8Array(1.5 * 2 ** 20).fill(97);

type Write = (entries: readonly { key: string; value: Uint8Array }[]) => Promise<unknown>;

export interface Api {
  /** An HTTP/1.1 request that watches all the keys. */
  readonly watchRequest: string;
  /** The sizes of the values in a write that is just below the limits. */
  readonly largestWrite: readonly number[];
  open(cluster: LimitedCluster, node: number, cleanup: AsyncDisposableStack): Promise<Write> | Write;
}

export const NATIVE: Api = {
  watchRequest: formatRequest("GET /v1/watch?prefix=k/"),
  largestWrite: [VALUE.length, 520_000],
  async open(cluster, _node, cleanup) {
    const client = cleanup.use(await cluster.connect());
    return (entries) =>
      entries.reduce((atomic, { key, value }) => atomic.set(key, value), client.atomic()).commit();
  },
};

export const ETCD: Api = {
  watchRequest: formatRequest(
    "POST /v3/watch",
    JSON.stringify({ create_request: { key: btoa("k/"), range_end: btoa("k0") } }),
  ),
  largestWrite: [VALUE.length - 1_000],
  open(cluster, node, cleanup) {
    const client = cleanup.use(
      Deno.createHttpClient({ http1: false, caCerts: cluster.ca ? [cluster.ca] : [] }),
    );
    const url = `${cluster.url(node)}/etcdserverpb.KV/Txn`;
    return async (entries) => {
      const success = entries.map((requestPut) => ({ requestPut }));
      const body = concat([...GRPC.encode(TxnRequestSchema, { success }, false).parts]).slice();
      const response = await fetch(url, { client, method: "POST", headers: GRPC.headers, body });
      await response.bytes();
      assertEquals(response.headers.get("grpc-message"), null);
    };
  },
};

export async function applyPressure(cluster: LimitedCluster, api: Api, writeCount: number): Promise<void> {
  const { processes } = cluster;
  await using cleanup = new AsyncDisposableStack();
  const leader = await processes.waitForLeader();
  const [follower, lagging] = processes.nodes.filter(({ id }) => id !== leader);
  // Half of the clients start at a follower, which forwards the writes of the etcd API.
  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, (_, at) => api.open(cluster, at % 2 ? follower!.id : leader, cleanup)),
  );
  const writeLargest = () =>
    clients[1]!(api.largestWrite.map((size, at) => ({ key: `large/${at}`, value: VALUE.subarray(0, size) })));
  const keyCount = Math.floor(QUOTA_FRACTION * cluster.budget.quotaBytes / MEAN_VALUE_BYTES);
  const counts = { written: 0, failed: 0, connections: 0 };
  for (let count = 0; count < IDLE_CONNECTIONS; count++) {
    await checkHealth(cleanup.use(await cluster.dial(leader)));
  }
  const startMs = performance.now();
  let nextKey = 0;

  const repeat = async (step: () => Promise<unknown>) => {
    while (counts.written < writeCount) {
      assertEquals(processes.unexpectedExits, []);
      assertLess(performance.now() - startMs, MAX_RUN_MS, `too little progress: ${JSON.stringify(counts)}`);
      await step().catch(() => {
        counts.failed++;
        return sleep(100);
      });
    }
  };
  const overwrite = async (write: Write) => {
    await write(Array.from({ length: KEYS_PER_WRITE }, () => ({
      key: `k/${nextKey++ % keyCount}`,
      value: VALUE.subarray(0, MEAN_VALUE_BYTES * (0.5 + Math.random())),
    })));
    counts.written++;
  };
  await Promise.all([
    ...clients.flatMap((write) =>
      Array.from({ length: WRITERS_PER_CLIENT }, () => repeat(() => overwrite(write)))
    ),
    repeat(async () => {
      await cleanup.use(await cluster.dial(leader)).write(new TextEncoder().encode(api.watchRequest));
      await sleep(WATCHER_INTERVAL_MS);
    }),
    repeat(async () => {
      await sleep(PAUSE_MS);
      lagging!.pause();
      await sleep(PAUSE_MS);
      lagging!.resume();
    }),
    repeat(() => connectBriefly(cluster, leader).then(() => counts.connections++)),
  ]);
  await cluster.report(
    `${counts.written} writes, ${counts.connections} short connections, ${counts.failed} failures`,
  );
  await writeLargest();
  // Without writes, little prompts V8 to collect the closed sockets.
  for (let count = 0; count < 2 * writeCount; count++) await connectBriefly(cluster, leader);
  await cluster.report(`the largest write, and ${2 * writeCount} more short connections`);
}

/** Many clients write and read the largest value at once, while hundreds more request it and never read. */
export async function applyCrowd(cluster: LimitedCluster): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const leader = await cluster.processes.waitForLeader();
  const clients = await Promise.all(
    Array.from({ length: 64 }, async () => cleanup.use(await cluster.connect())),
  );
  const keyCount = Math.floor(QUOTA_FRACTION * cluster.budget.quotaBytes / VALUE.length);
  for (let at = 0; at < keyCount; at++) await clients[0]!.put(`k/${at}`, VALUE);
  for (let at = 0; at < 300; at++) {
    const request = at % 2 ? NATIVE.watchRequest : formatRequest("GET /v1/kv/k/0");
    await cleanup.use(await cluster.dial(leader)).write(new TextEncoder().encode(request));
  }
  // Eight such uploads fit in the smallest transport pool.
  await Promise.all(
    clients.slice(0, 8).map(async (client, at) => {
      for (let round = 0; round < 3; round++) await client.put(`k/${at}`, VALUE);
    }),
  );
  // More of them evict each other, and the reads queue behind the stalled ones, so these may time out.
  const options = { timeoutMs: 30_000 };
  const served = { writes: 0, reads: 0 };
  await Promise.all(clients.map(async (client, at) => {
    try {
      await client.put(`k/${at % keyCount}`, VALUE, options);
      served.writes++;
      await client.get("k/0", options);
      served.reads++;
    } catch (error) {
      if (!(error instanceof ClientError) || error.fault === "caller") throw error;
    }
  }));
  assert(served.writes > 0, "no write succeeded in the crowd");
  await clients[0]!.put("k/0", VALUE);
  assertEquals((await clients[0]!.get("k/0"))?.value.length, VALUE.length);
  await cluster.report(
    `${served.writes} writes and ${served.reads} reads of ${clients.length} succeeded in time`,
  );
}

async function connectBriefly(cluster: LimitedCluster, node: number): Promise<void> {
  using socket = await cluster.dial(node);
  await checkHealth(socket);
}

async function checkHealth(socket: Deno.Conn): Promise<void> {
  await socket.write(new TextEncoder().encode(formatRequest("GET /healthz")));
  assert(await socket.read(new Uint8Array(1_024)));
}

function formatRequest(line: string, body = ""): string {
  return `${line} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}
