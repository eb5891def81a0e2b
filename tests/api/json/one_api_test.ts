/** The same operations through the library, the CLI and the JSON API, in every kind of database. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  type Client,
  connect,
  type Entry,
  ForbiddenError,
  type PointInTime,
} from "../../../src/client/mod.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { run, SILENT_IO } from "../../support/cli/capture.ts";
import { testOnLoopback } from "../../support/loopback.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { ApiCluster, readChanges, TOKENS } from "../../support/api/api_cluster.ts";
import { main } from "../../../src/cli/main.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import type { Json } from "../../support/api/etcd_client.ts";

type Read = { at?: PointInTime; stale?: true };
type Options = Record<string, PointInTime | number | true | undefined>;

/** Entries and events are in the JSON form. A missing key yields undefined, and other failures throw. */
interface Api {
  put(key: string, value: string): Promise<Json>;
  get(key: string, options?: Read): Promise<Json>;
  list(prefix: string, options?: Read): Promise<Json[]>;
  increment(key: string, by: number, bounds?: { min?: number; max?: number }): Promise<Json>;
  touch(key: string, ttlMs: number): Promise<Json>;
  delete(key: string): Promise<Json>;
  deleteRange(range: { prefix: string } | { all: true }): Promise<Json>;
  /** Returns the first event. */
  watch(prefix: string, options: { after: PointInTime; previous?: true }): Promise<Json>;
}

function createLibrary(db: Client): Api {
  const toJson = (entry: Entry | undefined) =>
    entry && {
      key: db.databaseName ? entry.keyTuple : entry.keyText,
      value: entry.text,
      version: entry.version,
      create_revision: entry.createRevision ?? null,
      mod_revision: entry.modRevision ?? null,
      write_count: entry.writeCount ?? null,
      ttl_ms: entry.ttlMs ?? null,
    };
  return {
    put: (key, value) => db.put(key, value),
    get: (key, options) => db.get(key, options).then(toJson),
    list: (prefix, options) => Array.fromAsync(db.list({ prefix }, options), toJson),
    increment: async (key, by, bounds) => ({ value: `${await db.increment(key, by, bounds)}` }),
    touch: (key, ttlMs) => db.touch(key, { ttlMs }).then((result) => result.ok ? result : undefined),
    delete: (key) => db.delete(key),
    deleteRange: async (range) => ({ deleted: await db.deleteRange(range) }),
    async watch(prefix, options) {
      for await (const event of db.watch({ prefix }, options)) {
        return { ...toJson(event), previous: toJson(event.previous) ?? null };
      }
    },
  };
}

function toPairs(options: Options): string[][] {
  return Object.entries(options).filter(([, value]) => value !== undefined).map((
    [name, value],
  ) => [name, `${typeof value === "object" ? value.revision : value}`]);
}

function createCli(server: string, db: string | undefined): Api {
  const call = async (words: string[], options?: Options) => {
    const flags = toPairs({ ...options, server, db, timeout: "30s" }).flatMap(([name, value = ""]) =>
      value === "true" ? [`--${name}`] : [`--${name}`, value]
    );
    const { exitCode, out, err } = await run(...words, "--json", ...flags);
    if (`${out}${err}`.includes('"error"')) throw new Error(out + err);
    return exitCode === 0 ? JSON.parse(out.replaceAll('"json":', '"value":')) : undefined;
  };
  return {
    put: (key, value) => call(["put", key, value]),
    get: (key, options) => call(["get", key], options),
    list: (prefix, options) => call(prefix ? ["list", prefix] : ["data"], options),
    increment: (key, by, bounds) => call(["increment", key, `${by}`], bounds),
    touch: (key, ttlMs) => call(["touch", key], { ttl: `${ttlMs}ms` }),
    delete: (key) => call(["delete", key]),
    deleteRange: (range) => call(["delete"], range),
    watch: (prefix, options) => call(["watch"], { ...options, prefix, limit: 1 }),
  };
}

function createHttp(cluster: HttpCluster, db?: string, node = 1): Api {
  const call = async (method: string, path: string, options?: Options, body?: string) => {
    const query = new URLSearchParams(toPairs({ ...options, db }));
    const response = await cluster.fetch(node, `/v1/${path}?${query}`, {
      method,
      body,
      headers: { "x-requested-with": "drafty" },
    });
    const text = response.ok && path === "watch"
      ? JSON.stringify((await readChanges(response, 1))[0]?.data)
      : await response.text();
    if (response.status === 404) return undefined;
    if (!response.ok) throw new Error(text);
    return JSON.parse(text.replaceAll('"json":', '"value":')); // the field names the value's type
  };
  return {
    put: (key, value) => call("PUT", `kv/${key}`, {}, value),
    get: (key, options) => call("GET", `kv/${key}`, { ...options, format: "entry" }),
    list: async (prefix, options) => (await call("GET", "kv", { ...options, prefix })).entries,
    increment: (key, by, bounds) => call("POST", `increment/${key}`, { by, ...bounds }),
    touch: (key, ttlMs) => call("POST", `touch/${key}`, { ttl: `${ttlMs}ms` }),
    delete: (key) => call("DELETE", `kv/${key}`),
    deleteRange: (range) => call("DELETE", "kv", range),
    watch: (prefix, options) => call("GET", "watch", { ...options, prefix }),
  };
}

/** Checks that an operation's results always have the same fields. */
function checkShapes(api: Api, shapes: Record<string, string[]>): Api {
  return new Proxy(api, {
    get: (target: Json, name: string) => async (...args: unknown[]) => {
      const result = await target[name](...args);
      for (const item of [result ?? []].flat()) {
        assertEquals(Object.keys(item), shapes[name] ??= Object.keys(item), name);
      }
      return result;
    },
  });
}

/** @param revision the current one, if there is history */
async function exercise(api: Api, isNamed: boolean, revision: number | undefined): Promise<void> {
  const key = "users/1";
  const versions = [(await api.put(key, "a")).version, (await api.put(key, "b")).version];
  const [first, second] = ["a", "b"].map((value, i) => [
    isNamed ? ["users", "1"] : key,
    value,
    versions[i],
    ...revision ? [revision + 1, revision + 1 + i, 1 + i] : [null, null, null],
  ]);
  const summarize = (entry: Json) =>
    ["key", "value", "version", "create_revision", "mod_revision", "write_count"].map((name) => entry[name]);
  const table: [needsHistory: boolean, call: () => Promise<Json>, expected: unknown][] = [
    [false, () => api.get(key), second],
    [false, () => api.get(isNamed ? '["users","1"]' : key, { stale: true }), second],
    [false, () => api.list(""), second],
    [false, () => api.list("users/", { stale: true }), second],
    [false, () => api.watch("users/", { after: versions[0] }), second],
  ];
  for (const at of [versions[0], { revision: (revision ?? 0) + 1 }]) {
    table.push(
      [true, () => api.get(key, { at }), first],
      [true, () => api.list("users/", { at, stale: true }), first],
      [typeof at === "object", () => api.watch("users/", { after: at }), second],
      [true, async () => (await api.watch("users/", { after: at, previous: true })).previous, first],
    );
  }
  for (const [needsHistory, call, expected] of table) {
    if (needsHistory && !revision) await assertRejects(call, Error, "drafty history enable", `${call}`);
    else assertEquals([await call()].flat().map(summarize), [expected], `${call}`);
  }
  if (revision) {
    assertEquals(await api.get(key, { at: { revision } }), undefined);
    await assertRejects(() => api.get(key, { at: "00000000000000010000" }), Error, "predates");
    await assertRejects(() => api.get(key, { at: "00000000ffffffff0000" }), Error, "does not exist yet");
    await assertRejects(() => api.watch("users/", { after: { revision: 1e9 } }), Error, "does not exist yet");
  }

  assertEquals(await api.touch("none", 1), undefined);
  const { version } = await api.touch(key, 600_000);
  const touched = await api.get(key);
  assertEquals([touched.value, touched.version, Math.ceil(touched.ttl_ms / 300_000)], ["b", version, 2]);
  assertEquals([(await api.increment("n", 5)).value, (await api.increment("n", -7)).value], ["5", "-2"]);
  await assertRejects(() => api.increment("n", -1, { min: -2 }), Error, "at least -2");
  await assertRejects(() => api.increment("n", 3, { max: 0 }), Error, "at most 0");
  assertEquals((await api.increment("n", 2, { min: 0, max: 0 })).value, "0");
  await api.put("other", "x");
  await api.delete("other");
  await assertRejects(() => api.deleteRange({ prefix: "" }), Error, "prefix");
  if (isNamed) await assertRejects(() => api.deleteRange({ prefix: "[]" }), Error, "every key");
  assertEquals((await api.deleteRange({ prefix: "users/" })).deleted, 1);
  assertEquals((await api.deleteRange({ all: true })).deleted, 1);
  assertEquals(await api.list(""), []);
}

function formatServers({ servers }: HttpCluster): string {
  return servers.map(({ host, port }) => `${host}:${port}`).join();
}

const APIS: Record<string, (cluster: HttpCluster, db: Client) => Api> = {
  "library": (_, db) => createLibrary(db),
  "CLI": (cluster, db) => createCli(formatServers(cluster), db.databaseName || undefined),
  "JSON API": (cluster, db) => createHttp(cluster, db.databaseName || undefined),
};

for (const [name, create] of Object.entries(APIS)) {
  testOnLoopback(
    `the ${name} gives the common results on plain keys and in a database, with and without history`,
    async () => {
      await using cluster = new HttpCluster(1);
      await cluster.start(1);
      await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
      const shapes = {};
      for (const db of [client, client.database("shop")]) {
        const api = checkShapes(create(cluster, db), shapes);
        await exercise(api, db !== client, undefined);
        await exercise(api, db !== client, (await db.history.enable()).revision);
      }
    },
  );
}

testOnLoopback(
  "on every node, stale reads see its writes and need no quorum, and an idle TTL counts down",
  async () => {
    await using cluster = new HttpCluster(2);
    await Promise.all([1, 2].map((node) => cluster.start(node)));
    for (const node of [2, 1]) {
      const api = createHttp(cluster, undefined, node);
      for (let i = 0; i < 10; i++) {
        const { version } = await api.put("k", `${i}`);
        assertEquals((await api.get("k", { stale: true })).version, version);
      }
      await api.touch("k", 600_000);
      const hasDecreased = async () =>
        [await api.get("k"), ...await api.list("k")].every(({ ttl_ms }) => ttl_ms < 599_900);
      await eventually("the TTL to decrease", WAIT_TIMEOUT_MS, hasDecreased);
    }
    await assertRejects(() => createHttp(cluster, "").deleteRange({ all: true }), Error, "db is empty");
    await cluster.stop(2);
    assertEquals((await createHttp(cluster).list("", { stale: true }))[0].value, "9");
  },
);

testOnLoopback("the CLI marks the end of a watch's contents, even if there are none", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const kinds: string[] = [];
  const print = async (line: string) => {
    if (kinds.push(JSON.parse(line).kind) === 1) await createHttp(cluster).put("k", "v");
  };
  await main(["watch", "--all", "--initial", "--json", "--limit", "1", "--server", formatServers(cluster)], {
    ...SILENT_IO,
    print,
    out: (line) => void print(`${line}`),
  });
  assertEquals(kinds, ["loaded", "set"]);
});

testOnLoopback(
  "locks and elections belong to their database, and a token scoped to it can use them",
  async () => {
    await using cluster = new ApiCluster(1);
    await writeTokens(cluster.tokensFile, [...TOKENS, {
      name: "app",
      role: "write",
      token: "app-token",
      database: "shop",
    }]);
    await cluster.startWithTokens(1, true);
    const open = (token: string) => connect({ servers: cluster.servers, token, timeoutMs: WAIT_TIMEOUT_MS });
    await using admin = await open("admin-token");
    await using app = await open("app-token");
    const name = "jobs/cron";
    const held = await admin.database("shop").lock(name);
    for (const db of [admin, admin.database("shopping")]) assert(await db.tryLock(name));
    const { locks } = await cluster.json("GET /v1/locks");
    assertEquals(locks.map(({ db, name }: Json) => [db, name]), [
      [null, name],
      ["shop", name],
      ["shopping", name],
    ]);
    for (const db of [app, app.database("shopping")]) {
      await assertRejects(
        () => db.lock(name),
        ForbiddenError,
      );
    }
    const shop = app.database("shop");
    await using leaders = shop.observe(name);
    assertEquals((await leaders.next()).value?.fencingToken, held.fencingToken);
    const [leader] = await Promise.all([
      shop.elect(name, () => shop.lockHolder(name), { value: "app" }),
      held.release(),
    ]);
    assertEquals(leader?.text, "app");
  },
);
