/**
 * The interfaces that a JavaScript program can use. It is bundled, so that Node runs it too.
 *
 * Usage: drivers.mjs INTERFACE TASK_JSON. Prints the task's result and duration as JSON.
 *
 * @module
 */
import process from "node:process";
import { type Client, connect, openKv } from "../../src/client/public.ts";
import {
  countRight,
  type Driver,
  keyOf,
  LARGE_VALUE_BYTES,
  LEASE_COUNT,
  nameOf,
  PREFIX,
  QUEUE,
  repeat,
  repeatInBatches,
  type Task,
  VALUE_BYTES,
} from "./task.ts";

const VALUE = "x".repeat(VALUE_BYTES);
const LARGE_VALUE = new Uint8Array(LARGE_VALUE_BYTES).fill(120);
const PAGE_SIZE = 1_000;

export function libraryDriver(client: Client): Driver {
  const prefix = { prefix: PREFIX };
  const queue = () => client.queue(QUEUE);
  return {
    revision: async () => (await client.history.status() ?? await client.history.enable()).revision,
    /** Removes what the previous size left, so that it is in no backup. */
    async clear() {
      await client.deleteRange({ all: true });
      const status = await client.history.status();
      if (status !== undefined) await client.history.compact(status.revision);
      const leases = await client.admin.leases();
      return await repeat(
        { count: leases.length, inflight: 64 },
        (n) => client.admin.revokeLease(leases[n]!.id).then(() => true),
      );
    },
    countKeys: () => client.count(prefix),
    load: (task) =>
      repeatInBatches(
        task,
        async (batch) =>
          (await batch.reduce((all, n) => all.set(keyOf(n), VALUE), client.atomic()).commit()).ok,
      ),
    get: (task) => repeat(task, async (n) => (await client.get(keyOf(n)))?.text === VALUE),
    list: () => countRight(client.list(prefix), ({ value }) => value.length === VALUE_BYTES),
    count: (task) => repeat(task, async () => await client.count(prefix) === task.keys),
    replay: ({ count, emptyRevision: revision }) =>
      countRight(client.watch(prefix, { after: { revision } }), ({ kind }) => kind === "set", count),
    put: (task) => repeat(task, async (n) => "version" in await client.put(keyOf(n), "new")),
    getPast: (task) =>
      repeat(
        task,
        async (n) => (await client.get(keyOf(n), { at: { revision: task.loadedRevision } }))?.text === VALUE,
      ),
    keyHistory: (task) =>
      repeat(task, async (n) => {
        const texts = [];
        for await (const { text } of client.history.changes(keyOf(n), { limit: 2 })) texts.push(text);
        return texts.join() === `new,${VALUE}`;
      }),
    transaction: (task) =>
      repeat(task, async (n) => {
        const key = `other/${task.keys}/${n}`;
        return (await client.atomic().check(key, null).set(key, VALUE).set(keyOf(n), VALUE).commit()).ok;
      }),
    createWatches: (task) =>
      repeat(task, (n) => client.watch({ keys: [`watched/${n}`] }).ready.then(() => true)),
    async deliver(task) {
      const watcher = client.watch({ keys: ["watched"] });
      await watcher.ready;
      const events = watcher[Symbol.asyncIterator]();
      return await repeat(task, async (n) => {
        const [, { value }] = await Promise.all([client.put("watched", `${n}`), events.next()]);
        return value?.text === `${n}`;
      });
    },
    lease: (task) =>
      repeat(task, async (n) => {
        const lease = await client.lease({ ttlMs: 600_000 });
        await client.put(`leased/${n}`, "up", { lease });
        return await lease.revoke().then(() => true);
      }),
    lock: (task) => repeat(task, async (n) => (await client.lock(`lock-${n}`)).release().then(() => true)),
    areRevoked: async ({ count }) => count - await client.count({ prefix: "leased/" }),
    areReleased: async ({ count }) => count - (await client.admin.locks()).length,
    grantLeases: () =>
      repeat({ count: LEASE_COUNT, inflight: 64 }, () => client.lease({ ttlMs: 600_000 }).then(() => true)),
    listLeases: (task) => repeat(task, async () => (await client.admin.leases()).length >= LEASE_COUNT),
    putLarge: (task) =>
      repeat(task, async (n) => "version" in await client.put(`large/${n % 5}`, LARGE_VALUE)),
    getLarge: (task) =>
      repeat(task, async () => (await client.get("large/0"))?.value.length === LARGE_VALUE_BYTES),
    async backup({ count }) {
      let bytes = 0;
      await client.admin.backup(({ length }) => bytes += length);
      return bytes > count * VALUE_BYTES ? count : 0;
    },
    enqueue: (task) =>
      repeatInBatches(
        task,
        async (batch) => (await batch.reduce((all, n) => all.enqueue(QUEUE, n), client.atomic()).commit()).ok,
      ),
    listQueue: () => countRight(queue().list("ready"), ({ message }) => typeof message === "number"),
    purgeQueue: () => queue().purge(),
    deleteRange: () => client.deleteRange(prefix),
  };
}

export function jsonApiDriver(address: string): Driver {
  const send = (method: string, path: string, body?: BodyInit) =>
    fetch(`http://${address}/v1/${path}`, { method, body });
  const json = async (method: string, path: string, body?: object) =>
    await (await send(method, path, body && JSON.stringify(body))).json();
  const put = async (key: string, body: BodyInit) =>
    "version" in await (await send("PUT", `kv/${key}`, body)).json();
  const hasValue = async (path: string) => await (await send("GET", `kv/${path}`)).text() === VALUE;
  async function* readPages(path: string, field: string): AsyncGenerator<Record<string, unknown>> {
    for (let cursor = ""; cursor !== null;) {
      const page = await json("GET", `${path}&limit=${PAGE_SIZE}${cursor && `&cursor=${cursor}`}`);
      yield* page[field];
      cursor = page.cursor;
    }
  }
  /** Yields the data of each server-sent event, of which the first is a progress event. */
  async function* watch(path: string): AsyncGenerator<Record<string, unknown>> {
    let rest = "";
    for await (const text of (await send("GET", path)).body!.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const line of lines) if (line.startsWith("data: ")) yield JSON.parse(line.slice("data: ".length));
    }
  }
  return {
    load: (task) =>
      repeatInBatches(task, async (batch) => {
        return "version" in
          await json("POST", "txn", { writes: batch.map((n) => ({ set: keyOf(n), value: VALUE })) });
      }),
    get: (task) => repeat(task, (n) => hasValue(keyOf(n))),
    list: () => countRight(readPages(`kv?prefix=${PREFIX}`, "entries"), ({ value }) => value === VALUE),
    replay: ({ count, emptyRevision }) =>
      countRight(
        watch(`watch?prefix=${PREFIX}&after=${emptyRevision}`),
        ({ value }) => value === VALUE,
        count,
      ),
    put: (task) => repeat(task, (n) => put(keyOf(n), "new")),
    getPast: (task) => repeat(task, (n) => hasValue(`${keyOf(n)}?at=${task.loadedRevision}`)),
    keyHistory: (task) =>
      repeat(
        task,
        async (n) => (await json("GET", `history/${keyOf(n)}?limit=2`)).entries[1].value === VALUE,
      ),
    listLeases: (task) =>
      repeat(task, async () => (await json("GET", "leases")).leases.length >= LEASE_COUNT),
    transaction: (task) =>
      repeat(task, async (n) => {
        const key = `other/${task.keys}/${n}`;
        const writes = [key, keyOf(n)].map((set) => ({ set, value: VALUE }));
        return "version" in await json("POST", "txn", { checks: [{ key, version: null }], writes });
      }),
    async deliver(task) {
      const events = watch("watch/watched");
      await events.next();
      return await repeat(task, async (n) => {
        const written = put("watched", `${n}`);
        while ((await events.next()).value.value !== `${n}`);
        return await written;
      });
    },
    putLarge: (task) => repeat(task, (n) => put(`large/${n % 5}`, LARGE_VALUE)),
    getLarge: (task) =>
      repeat(
        task,
        async () => (await (await send("GET", "kv/large/0")).arrayBuffer()).byteLength === LARGE_VALUE_BYTES,
      ),
    listQueue: () =>
      countRight(readPages(`queues/${QUEUE}/messages?state=ready`, "messages"), ({ id }) => !!id),
    purgeQueue: async () => (await json("POST", `queues/${QUEUE}/purge`, { state: "all" })).count,
    deleteRange: async () => (await json("DELETE", `kv?prefix=${PREFIX}`)).deleted,
  };
}

export function denoKvDriver(kv: Deno.Kv): Driver {
  const prefix = [PREFIX.slice(0, -1)];
  const tupleOf = (n: number) => [...prefix, nameOf(n)];
  return {
    load: (task) =>
      repeatInBatches(
        task,
        async (batch) =>
          (await batch.reduce((all, n) => all.set(tupleOf(n), VALUE), kv.atomic()).commit()).ok,
      ),
    get: (task) => repeat(task, async (n) => (await kv.get(tupleOf(n))).value === VALUE),
    list: () => countRight(kv.list({ prefix }, { batchSize: 500 }), ({ value }) => value === VALUE),
    put: (task) => repeat(task, async (n) => (await kv.set(tupleOf(n), "new")).ok),
    transaction: (task) =>
      repeat(task, async (n) => {
        const key = ["other", task.keys, n];
        return (await kv.atomic().check({ key, versionstamp: null }).set(key, VALUE).set(tupleOf(n), VALUE)
          .commit()).ok;
      }),
    async deliver(task) {
      const changes = kv.watch([["watched"]]).getReader();
      await changes.read();
      return await repeat(task, async (n) => {
        const [, { value }] = await Promise.all([kv.set(["watched"], n), changes.read()]);
        return value?.[0]?.value === n;
      });
    },
  };
}

async function openDriver(name: string, { clientAddress, httpAddress, database }: Task): Promise<Driver> {
  if (name === "jsonApi") {
    await (await fetch(`http://${httpAddress}/healthz`)).text(); // Node loads `fetch` on its first use
    return jsonApiDriver(httpAddress);
  }
  if (name === "denoKv") return denoKvDriver(await Deno.openKv(`http://${httpAddress}`));
  if (name === "openKv") return denoKvDriver(await openKv(clientAddress) as unknown as Deno.Kv);
  const client = await connect(clientAddress, { timeoutMs: 120_000 });
  return libraryDriver(database === "" ? client : client.database(database));
}

if (process.argv[1]?.endsWith("drivers.mjs")) {
  const task: Task = JSON.parse(process.argv[3]!);
  const driver = await openDriver(process.argv[2]!, task);
  const startMs = performance.now();
  const result = await driver[task.operation]!(task);
  console.log(JSON.stringify({ result, ms: performance.now() - startMs }));
  process.exit(0);
}
