/**
 * Whether large but ordinary use holds up the nodes: their longest turns, and the elections that these cost. Three nodes
 * on loopback, default settings. Linux only.
 *
 *     deno run -A bench/large_use.ts [A PART OF A NAME]
 *
 * @module
 */
import Table from "cli-table3";
import { connect, type DraftyStore, type Lifetime, type Watched } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { RawConnection } from "../tests/end_to_end/raw_connection.ts";
import { LONG_MS, standstillsIn } from "./watched_node.ts";

/** Prepares the store, and returns what is measured. That may return a remark. */
type Use = (store: DraftyStore, cluster: TestCluster) => Promise<() => Promise<unknown>>;

const LIMIT_MS = 30_000;

function times<Result>(count: number, work: (number: number) => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length: count }, (_, number) => work(number)));
}

/** Sets 1,000 keys in one atomic. */
function setThousand(store: DraftyStore, prefix: string, lifetime?: Lifetime): Promise<unknown> {
  const atomic = store.atomic();
  for (let i = 0; i < 1_000; i++) atomic.set(`${prefix}${i}`, "v", lifetime);
  return atomic.commit();
}

async function fill(store: DraftyStore, thousands: number, lifetime?: Lifetime): Promise<void> {
  for (let i = 0; i < thousands; i++) await setThousand(store, `${i >> 1}/${i}/`, lifetime);
}

/** After these, a leader takes its machine for quick again. */
async function putSome(store: DraftyStore): Promise<void> {
  for (let round = 0; round < 20; round++) await times(50, (i) => store.put(`some/${i}`, "v"));
}

async function hear(store: DraftyStore, watched: Watched, after: string, count = 1): Promise<void> {
  let left = count;
  for await (const _ of store.watch(watched, { after, signal: AbortSignal.timeout(LIMIT_MS) })) {
    if (--left === 0) return;
  }
  throw new Error("news is missing");
}

/** One put from each of 1,000 new clients. They share a connection, which is much quicker. */
async function putAsThousand(cluster: TestCluster): Promise<void> {
  using connection = await RawConnection.open(cluster.node(await cluster.waitForLeader()).address.clientPort);
  const key = Uint8Array.of(1);
  for (let i = 0; i < 1_000; i++) {
    const clientId = crypto.getRandomValues(new Uint8Array(16));
    await connection.request({ type: "PutRequest", clientId, sequence: 1, answeredUpTo: 0, key, value: key });
  }
  await connection.finish();
  await connection.closed();
}

async function snapshotOf(cluster: TestCluster): Promise<() => Promise<string>> {
  await cluster.waitForEqualApplied();
  return async () => {
    using client = cluster.client();
    return `${(await client.snapshot()).totalBytes} B`;
  };
}

/** A reader of all data that has taken one page. Returns how it leaves. */
async function slowReaderOf(cluster: TestCluster): Promise<() => void> {
  const connection = await RawConnection.open(cluster.node(await cluster.waitForLeader()).address.clientPort);
  await connection.request({ type: "DataRequest", mode: "leader" });
  await connection.response();
  return () => connection[Symbol.dispose]();
}

const USES: Readonly<Record<string, Use>> = {
  "1,000 watches resume 20,000 changes back": async (store) => {
    const { version } = await store.put("k", "v");
    await fill(store, 20);
    await setThousand(store, "w/");
    return () => times(1_000, (i) => hear(store, { keys: [`w/${i}`] }, version));
  },
  "one atomic for 1,000 watches": async (store) => {
    const { version } = await store.put("k", "v");
    const heard = times(1_000, (i) => hear(store, { keys: [`w/${i}`] }, version));
    await sleep(1_000);
    return () => Promise.all([heard, setThousand(store, "w/")]);
  },
  "20 watches hear 20,000 puts each": async (store) => {
    const { version } = await store.put("k", "v");
    return () =>
      Promise.all([times(20, () => hear(store, {}, version, 20_000)), times(20, () => putSome(store))]);
  },
  "200 deletes of 2,000 keys": async (store) => {
    await fill(store, 400);
    await putSome(store);
    return () => times(200, (i) => store.deleteRange({ prefix: `${i}/` }));
  },
  "atomics that replace ten ranges with 990 long keys": async (store) => {
    await putSome(store);
    return async () => {
      for (const prefix of "abc") {
        const atomic = store.atomic();
        for (let i = 0; i < 10; i++) atomic.deleteRange({ prefix });
        for (let i = 0; i < 990; i++) atomic.set(`${prefix}${i}`.padEnd(1_000), "v");
        await atomic.commit();
      }
    };
  },
  "500 leases end after one of 300,000 keys": async (store) => {
    const leases = await times(501, () => store.lease({ ttlMs: 600_000 }));
    await fill(store, 300, { lease: leases[0] });
    await putSome(store);
    return () => Promise.all(leases.map((lease) => lease.end()));
  },
  "200 counts while 300,000 keys go": async (store) => {
    const lease = await store.lease({ ttlMs: 600_000 });
    await fill(store, 300, { lease });
    await putSome(store);
    await lease.end();
    return () => times(200, () => store.count({ prefix: "some/" }));
  },
  "200 lists of 990 databases": async (store) => {
    for (let i = 0; i < 990; i++) await store.database(`d${i}`).put(["k"], "v");
    return () => times(200, () => store.databases());
  },
  "400,000 keys that live for 100 ms": async (store) => {
    await putSome(store);
    return async () => {
      await times(8, async (writer) => {
        for (let i = 0; i < 50; i++) {
          await setThousand(store, `${writer}/${i}/`, { ttlMs: 100 });
        }
      });
      return `${(await store.cluster.status()).keyCount} still held`;
    };
  },
  "400,000 keys whose leases end": async (store) => {
    await putSome(store);
    return async () => {
      await times(8, async (writer) => {
        for (let i = 0; i < 10; i++) {
          await using lease = await store.lease({ ttlMs: 600_000 });
          for (let j = 0; j < 5; j++) await setThousand(store, `${writer}/${i}/${j}/`, { lease });
        }
      });
      return `${(await store.cluster.status()).keyCount} still held`;
    };
  },
  "two slow readers of 1,000,000 deleted keys leave": async (store, cluster) => {
    await fill(store, 1_000);
    const leaves = [await slowReaderOf(cluster), await slowReaderOf(cluster)];
    await times(500, (i) => store.deleteRange({ prefix: `${i}/` }));
    return async () => {
      for (const leave of leaves.reverse()) {
        leave();
        for (let i = 0; i < 40; i++) await putSome(store);
      }
    };
  },
  "a snapshot of 500,000 short pairs": async (store, cluster) => {
    await fill(store, 500);
    return snapshotOf(cluster);
  },
  "a snapshot of 65,000 leases": async (store, cluster) => {
    for (let i = 0; i < 130; i++) await times(500, () => store.lease({ ttlMs: 600_000 }));
    return snapshotOf(cluster);
  },
  "a snapshot of 65,000 clients": async (_store, cluster) => {
    for (let i = 0; i < 65; i++) await putAsThousand(cluster);
    return snapshotOf(cluster);
  },
  "6,400 lists of 500 pairs": async (store) => {
    await fill(store, 1);
    await putSome(store);
    return () =>
      times(32, async () => {
        for (let i = 0; i < 200; i++) await Array.fromAsync(store.list({}, { limit: 500 }));
      });
  },
};

async function termOf(cluster: TestCluster): Promise<number> {
  await cluster.waitForLeader();
  return Math.max(...(await cluster.statuses()).map(({ term }) => term));
}

async function measure(use: Use): Promise<(string | number)[]> {
  await using cluster = new TestCluster();
  const program = `${import.meta.dirname}/watched_node.ts`;
  for (const node of cluster.nodes) Object.assign(node, { program, permissions: ["--allow-all"] });
  await cluster.startAll();
  await using store = await connect({ servers: cluster.servers, timeoutMs: LIMIT_MS });
  const work = await use(store, cluster);
  const [term, sinceMs] = [await termOf(cluster), Date.now()];
  const remark = await work().catch((error) => `failed: ${error.code ?? error.message}`);
  const tookMs = Date.now() - sinceMs;
  await sleep(500); // followers apply later
  const elections = await termOf(cluster).then((newest) => newest - term, () => "no leader");
  const turns = cluster.nodes.flatMap(({ log }) => standstillsIn(log, sinceMs, Date.now()));
  const longestMs = Math.max(...turns.map(({ workedMs }) => workedMs));
  const longest = longestMs > LONG_MS ? longestMs.toFixed(0) : `≤ ${LONG_MS}`;
  const longCount = turns.filter(({ workedMs }) => workedMs > LONG_MS).length;
  return [
    (tookMs / 1_000).toFixed(2),
    longCount,
    longest,
    elections,
    typeof remark === "string" ? remark : "",
  ];
}

if (import.meta.main) {
  const head = ["", "seconds", `turns over ${LONG_MS} ms`, "longest, ms of work", "elections", ""];
  const table = new Table({ head, style: { head: [], border: [], compact: true } });
  for (const [name, use] of Object.entries(USES).filter(([name]) => name.includes(Deno.args[0] ?? ""))) {
    console.error(`${name} …`);
    table.push([name, ...await measure(use)]);
  }
  console.log(table.toString());
}
