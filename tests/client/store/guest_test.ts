/** The client shares a process with an application, so it must keep its memory and its loops to itself. */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { type Client, connect, Kv, RpcCalls } from "../../../src/client/mod.ts";
import { TIME_SLICE_MS } from "../../../src/client/store/time_slice.ts";
import type { ClientResponse } from "../../../packraft/mod.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";
import { InProcessCluster } from "../../support/in_process_cluster.ts";
import { slowTest } from "../../support/slow.ts";
import { WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

const COUNT = 12;
const BYTES = new Uint8Array([1, 2, 3]);
const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };

/** Stores `COUNT` binary items of every kind, and returns each way to iterate over them. */
async function createLoops(client: Client, host: VirtualHost, store: VirtualStore) {
  const database = client.database();
  await client.database("edits").history.enable();
  const { version } = await client.put("start", "");
  for (let i = 0; i < COUNT; i++) {
    await database.atomic().set([BYTES, i], BYTES).enqueue("jobs", BYTES).commit();
    await client.database("edits").put(["edited"], BYTES);
  }
  const kv = new Kv(new RpcCalls(host.rpc, host), database.databaseName);
  const page = { type: "QueryResponse", more: true, ...AGE, results: [BYTES, BYTES] } as const;
  const batch = {
    type: "SubscribeResponse",
    done: false,
    progressVersion: 1,
    events: [BYTES, BYTES],
  } as const;
  return {
    "list": () => database.list(),
    "consistent list": () => database.list({}, { consistent: true }),
    "watch with initial": () => database.watch({}, { initial: true }),
    "watch with previous": () => client.database("edits").watch({}, { after: version, previous: true }),
    "batches": () => database.watch({}, { after: version }).batches(),
    "history.changes": () => client.database("edits").history.changes(["edited"]),
    "queue.list": () => database.queue("jobs").list("ready"),
    "kv.list": () => kv.list({ prefix: [] }),
    "queryStream": () => {
      respondOnce(store, "QueryRequest", ...Array(COUNT).fill(page));
      return client.stateMachine.queryStream("query");
    },
    "subscribe": () => {
      respondOnce(store, "SubscribeRequest", ...Array(COUNT).fill(batch));
      return client.stateMachine.subscribe("query");
    },
  } satisfies Record<string, () => AsyncIterable<unknown>>;
}

/** Stands in for a custom state machine. */
function respondOnce(store: VirtualStore, requestType: string, ...responses: ClientResponse[]): void {
  store.intercept = ({ type }) => {
    if (type !== requestType) return undefined;
    store.intercept = undefined;
    return ReadableStream.from(responses);
  };
}

function findByteArrays(result: unknown): Uint8Array[] {
  if (result instanceof Uint8Array) return [result];
  return typeof result === "object" && result !== null ? Object.values(result).flatMap(findByteArrays) : [];
}

virtualTest(
  "every byte array that the client returns has a buffer of its own",
  async (client, host, store) => {
    const results: Record<string, unknown[]> = {};
    for (const [name, open] of Object.entries(await createLoops(client, host, store))) {
      const items: unknown[] = results[name] = [];
      for await (const item of open()) if (items.push(item) === COUNT) break;
    }
    await client.put("key", BYTES);
    results.get = [await client.get("key")];
    results.getMany = await client.getMany(["key", "key"]);
    results.getRanges = [await client.getRanges([{}])];
    results.update = [await client.update("count", () => 1)];
    const jobs: unknown[] = results.listen = [];
    const stop = new AbortController();
    await client.database().queue("jobs").listen((message) => {
      if (jobs.push(message) === COUNT) stop.abort();
    }, { signal: stop.signal });
    respondOnce(store, "SubmitRequest", { type: "SubmitResponse", index: 1, result: BYTES });
    results.submit = [await client.stateMachine.submit("command")];
    const page = { type: "QueryResponse", more: false, ...AGE, results: [BYTES, BYTES] } as const;
    respondOnce(store, "QueryRequest", page);
    results.query = [await client.stateMachine.query("query")];
    respondOnce(store, "BackupRequest", page);
    const chunks: unknown[] = results.backup = [];
    await client.admin.backup((chunk) => chunks.push(chunk));

    for (const [name, items] of Object.entries(results)) {
      const arrays = findByteArrays(items);
      assert(arrays.length > 0, `${name} returned no bytes`);
      assert(arrays.every(({ buffer, length }) => buffer.byteLength === length), `${name} returned a view`);
      assertEquals(
        new Set(arrays.map(({ buffer }) => buffer)).size,
        arrays.length,
        `${name} shared a buffer`,
      );
    }
  },
);

/** Lets a test spend time without reaching the event loop, as a computation does. */
function enableComputing(host: VirtualHost): (durationMs: number) => void {
  const { now } = host;
  let computedMs = 0;
  host.now = () => now() + computedMs;
  return (durationMs) => computedMs += durationMs;
}

virtualTest("no loop over results blocks timers for more than a time slice", async (client, host, store) => {
  const compute = enableComputing(host);
  const BODY_MS = 20;
  for (const [name, open] of Object.entries(await createLoops(client, host, store))) {
    let count = 0;
    let blockedMs = 0;
    for await (const _ of open()) {
      if (count === 0) await store.pass(10); // the remaining items arrive in memory
      if (blockedMs === 0) host.after(0, () => blockedMs = 0);
      compute(BODY_MS);
      blockedMs += BODY_MS;
      assert(blockedMs <= TIME_SLICE_MS + BODY_MS, `${name} blocked the timers for ${blockedMs} ms`);
      if (++count === COUNT) break;
    }
    assertEquals(count, COUNT, name);
  }
});

virtualTest(
  "a Deno KV watch skips the events that a slow handler left in the socket",
  async (_, host, store) => {
    const compute = enableComputing(host);
    const writers = Array.from({ length: COUNT }, () => new VirtualHost(store).client.database());
    const seen: unknown[] = [];
    let writes: Promise<unknown> | undefined;
    for await (const [entry] of new Kv(new RpcCalls(host.rpc, host), "default").watch([["a"]])) {
      // Each event is read separately, as large ones are.
      writes ??= store.pass(100).then(() => Promise.all(writers.map((writer, n) => writer.put(["a"], n))));
      seen.push(entry!.value);
      if (entry!.value === COUNT - 1) break;
      compute(TIME_SLICE_MS);
    }
    await writes;
    assert(seen.length <= 4, `${seen}`);
  },
);

virtualTest("a watch that is left during a pause loses no event", async (client, host) => {
  const compute = enableComputing(host);
  using watcher = client.watch();
  await client.atomic().set("a", "").set("b", "").commit();
  const first = watcher[Symbol.asyncIterator]();
  assertEquals((await first.next()).value?.keyText, "a");
  compute(TIME_SLICE_MS);
  const pausing = first.next();
  await first.return();
  assert((await pausing).done);
  assertEquals((await watcher[Symbol.asyncIterator]().next()).value?.keyText, "b");
});

slowTest("a busy loop lets its client and an embedded node exchange requests", async () => {
  await using cluster = new InProcessCluster(1);
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  const rows = client.atomic();
  for (let row = 0; row < 40; row++) rows.set(`rows/${row}`, "");
  await rows.commit();
  let responseCount = 0;
  let pending: Promise<unknown> | undefined;
  for await (const _ of client.list({ prefix: "rows/" })) {
    pending ??= client.get("rows/0").then(() => (responseCount++, pending = undefined));
    // Each iteration uses up the time slice, so the loop pauses as often on a slow host as on a fast one.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TIME_SLICE_MS + 1);
    if (responseCount === 5) break;
  }
  const countInLoop = responseCount;
  await pending;
  assertEquals(countInLoop, 5);
});

virtualTest("copies of a client that has only read do not share a client id", async (_, _host, store) => {
  const createCopy = async () => {
    // Two copies of one process have drawn the same random bytes until the moment of copying.
    using cleanup = new DisposableStack();
    cleanup.defer(() => Reflect.deleteProperty(crypto, "getRandomValues"));
    Object.assign(crypto, { getRandomValues: (bytes: Uint8Array) => bytes.fill(7) });
    const { client } = new VirtualHost(store);
    await client.get("views");
    return client;
  };
  const [one, other] = [await createCopy(), await createCopy()];
  assertNotEquals(await one.increment("views"), await other.increment("views"));
});
