/** `list` and `getMany` read one point in time, and what that costs when it is large or goes wrong. */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type ClientRequest, STORE_QUERIES } from "../../../packraft/mod.ts";
import { type Client, RequestError, TimeoutError } from "../../../src/client/mod.ts";
import { READ_AHEAD_BYTES } from "../../../src/client/transport/read_ahead_budget.ts";
import { PAUSE } from "../../../src/state_machine/mod.ts";
import {
  slowVirtualTest,
  type VirtualHost,
  type VirtualStore,
  virtualTest,
} from "../../support/client/virtual_store.ts";

/** More keys than a list gets in one response. */
const MANY = 5_000;
const keyOf = (n: number) => `k/${String(n).padStart(5, "0")}`;

async function fill(client: Client, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, n) => keyOf(n));
  for (let at = 0; at < count; at += 1_000) {
    await keys.slice(at, at + 1_000).reduce((write, key) => write.set(key, "v"), client.atomic()).commit();
  }
  return keys;
}

function isQuery(
  request: ClientRequest,
  name: keyof typeof STORE_QUERIES,
): request is ClientRequest & { type: "QueryRequest" } {
  return request.type === "QueryRequest" && request.query[1] === STORE_QUERIES[name].number;
}

/** Makes the first `count` streamed reads fall silent after one page, as when the node fails. */
function interruptReads(store: VirtualStore, count: number): void {
  store.intercept = (request) => {
    if (!isQuery(request, "read") || count-- <= 0) return undefined;
    const results = [...store.machine.query(request.query)].filter((result) => result !== PAUSE).slice(0, 1);
    return { type: "QueryResponse", more: true, appliedIndex: 2, isAgeKnown: true, ageMs: 0, results };
  };
}

for (const count of [300, MANY]) {
  virtualTest(
    `a list of ${count} keys shows a key once, although it moves during the loop`,
    async (client) => {
      const keys = await fill(client, count);
      const seen: string[] = [];
      for await (const { keyText } of client.list({ prefix: "k/" })) {
        if (seen.push(keyText) === 1) await client.atomic().delete(keyText).set("k/moved", "v").commit();
      }
      assertEquals(seen, keys);
    },
  );
}

virtualTest("a small list costs one request and no new connection", async (client, host, store) => {
  await fill(client, 2_000);
  const connect = host.connect.bind(host);
  let [requestCount, connectionCount] = [0, 0];
  host.connect = (address) => (connectionCount++, connect(address));
  store.onRequest = () => requestCount++;
  assertEquals((await client.list().toArray()).length, 2_000);
  assertEquals([requestCount, connectionCount], [1, 0]);
});

virtualTest("leaving the loop of a large list closes its connection", async (client, host, store) => {
  await fill(client, MANY);
  interruptReads(store, 1);
  const connect = host.connect.bind(host);
  let closeCount = 0;
  host.connect = async (address) => ({ ...await connect(address), close: () => void closeCount++ });
  for await (const _ of client.list()) break;
  assertEquals(closeCount, 1);
});

virtualTest("a failure after a list has arrived does not affect its slow loop", async (client, _, store) => {
  await fill(client, MANY);
  let count = 0;
  for await (const _ of client.list()) {
    if (count++ > 0) continue;
    store.isDown = true;
    await store.pass(60_000);
  }
  assertEquals(count, MANY);
});

virtualTest("toArray() starts again if the node fails in mid-transfer", async (client, _, store) => {
  const keys = await fill(client, MANY);
  interruptReads(store, 2);
  assertEquals((await client.list().toArray()).map(({ keyText }) => keyText), keys);
});

virtualTest("a loop that has yielded throws if the node fails in mid-transfer", async (client, _, store) => {
  await fill(client, MANY);
  interruptReads(store, 1);
  const error = await assertRejects(() => Array.fromAsync(client.list()), TimeoutError);
  assertEquals(error.reason, "interrupted");
  assertStringIncludes(error.message, "consistent: false");
});

/** Makes the next read fall silent for `durationMs` after its first result. Returns how many reads have come. */
function stallOnce(
  host: VirtualHost,
  store: VirtualStore,
  durationMs: number,
  name: keyof typeof STORE_QUERIES = "read",
): () => number {
  let count = 0;
  async function* respond(query: Uint8Array) {
    const results = [...store.machine.query(query)].filter((result) => result !== PAUSE);
    const page = { type: "QueryResponse", appliedIndex: 2, isAgeKnown: true, ageMs: 0 } as const;
    yield { ...page, more: true, results: results.slice(0, 1) };
    await new Promise<void>((resolve) => host.after(durationMs, resolve));
    yield { ...page, more: false, results: results.slice(1) };
  }
  store.intercept = (request) => isQuery(request, name) && ++count === 1 ? respond(request.query) : undefined;
  return () => count;
}

for (const timeoutMs of [5_000, 90_000]) {
  virtualTest(
    `a loop waits for a stalled node for its timeout of ${timeoutMs} ms`,
    async (client, host, store) => {
      await fill(client, MANY);
      stallOnce(host, store, timeoutMs - 500);
      assertEquals((await Array.fromAsync(client.list({}, { timeoutMs }))).length, MANY);
      stallOnce(host, store, timeoutMs + 500);
      const error = await assertRejects(() => Array.fromAsync(client.list({}, { timeoutMs })), TimeoutError);
      assertStringIncludes(error.message, `within ${timeoutMs} ms`);
    },
  );
}

virtualTest("a read that can start again does not wait for a stalled node", async (client, host, store) => {
  await fill(client, MANY);
  const reads = {
    toArray: () => client.list({}, { timeoutMs: 30_000 }).toArray(),
    getRanges: () => client.getRanges([{ prefix: "k/0000" }, { prefix: "k/0001" }], { timeoutMs: 30_000 }),
  };
  for (const [name, read] of Object.entries(reads)) {
    const countRequests = stallOnce(host, store, 2_500);
    await read();
    assertEquals(countRequests(), 2, name);
  }
});

virtualTest("a listing of jobs does not wait for a stalled node", async (client, host, store) => {
  const queue = client.queue("jobs");
  await Promise.all(Array.from({ length: 300 }, (_, n) => queue.enqueue(n)));
  let countRequests: (() => number) | undefined;
  for await (const _ of queue.list("ready", { timeoutMs: 30_000 })) {
    // The first page is an ordinary request, and the second is streamed.
    countRequests ??= stallOnce(host, store, 2_500, "queueMessages");
  }
  assert(countRequests!() > 1);
});

/** Makes the store respond to every request with `count` pages. Returns how many bytes the client has read. */
function servePages(host: VirtualHost, store: VirtualStore, count: number, pageBytes: number): () => number {
  const results = [new Uint8Array(pageBytes)];
  store.intercept = async function* () {
    for (let n = 1; n <= count; n++) {
      yield { type: "QueryResponse", more: n < count, appliedIndex: 2, isAgeKnown: true, ageMs: 0, results };
    }
  };
  const connect = host.connect.bind(host);
  let readBytes = 0;
  host.connect = async (address) => {
    const stream = await connect(address);
    return { ...stream, read: (buffer) => stream.read(buffer).then((n) => (readBytes += n ?? 0, n)) };
  };
  return () => readBytes;
}

virtualTest("a stream stops reading while its buffer is full, for any time", async (_, host, store) => {
  const PAGE_COUNT = 100;
  const readBytes = servePages(host, store, PAGE_COUNT, 100_000);
  const pages = host.rpc.queryStream("all", { maxBufferedBytes: 1_000_000 });
  await pages.next();
  await store.pass(60_000);
  assert(readBytes() > 1_000_000 && readBytes() < 1_500_000, `read ${readBytes()} bytes`);
  assertEquals((await Array.fromAsync(pages)).length, PAGE_COUNT - 1);
});

slowVirtualTest(
  "streams share one budget, and an abandoned one leaves the others a part",
  async (_, host, store) => {
    const MIB = 2 ** 20;
    const readBytes = servePages(host, store, 280, MIB / 2);
    /** Starts a stream, and returns how much the client reads ahead for it, rounded down to 4 MiB. */
    async function readAhead() {
      const before = readBytes();
      const pages = host.rpc.queryStream("all", { maxBufferedBytes: READ_AHEAD_BYTES });
      await pages.next();
      await store.pass(10_000);
      return { pages, mib: Math.floor((readBytes() - before) / (4 * MIB)) * 4 };
    }
    const [abandoned, slow] = [await readAhead(), await readAhead()];
    assertEquals([abandoned.mib, slow.mib], [128, 32]);
    await abandoned.pages.return();
    await store.pass(10_000);
    assert(readBytes() > 256 * MIB, "the slow stream takes over the budget");
    assertEquals((await Array.fromAsync(slow.pages)).length, 279);
  },
);

virtualTest("getMany() of 10,000 keys is one read, in the order asked for", async (client, _, store) => {
  await fill(client, 1_000);
  const keys = Array.from({ length: 10_000 }, (_, n) => keyOf(n * 7 % 2_000));
  const reads: number[] = [];
  store.onRequest = (request) => isQuery(request, "readMany") && reads.push(request.query.length);
  const entries = await client.getMany(keys);
  assertEquals(
    entries.map((entry) => entry?.keyText),
    keys.map((key) => key < keyOf(1_000) ? key : undefined),
  );
  assertEquals(reads.filter((bytes) => bytes > 100).length, 1);
});

virtualTest("getMany() refuses what it cannot read at once", async (client) => {
  await assertRejects(() => client.getMany(Array(10_001).fill("k")), RequestError, "10001 keys");
  await assertRejects(() => client.getMany(Array(1_025).fill("k".repeat(1_024))), RequestError, "1049600 B");
  assertEquals((await client.getMany(Array(1_024).fill("k".repeat(1_024)))).length, 1_024);
});
