/** Databases with history on real nodes with tokens, through every operation that rebuilds a node's state. */
import { assert, assertEquals, assertGreater, assertMatch, assertRejects } from "@std/assert";
import { MAX_VALUE_BYTES, RESTORE_VERSION_MARGIN } from "../../../packraft/mod.ts";
import {
  type Client,
  CompactedError,
  connect,
  ForbiddenError,
  type WatchBatch,
} from "../../../src/client/public.ts";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { run } from "../../support/cli/capture.ts";

const TIMEOUT_MS = 30_000;
/** One database of each kind. */
const KEYS = { "": "app/k", etcd: "app/k", shop: ["app", "k"] };

async function forEachDatabase(
  client: Client,
  use: (db: Client, key: string | string[]) => Promise<unknown>,
) {
  for (const [name, key] of Object.entries(KEYS)) {
    await use(name === "" ? client : client.database(name), key);
  }
}

async function drafty(...args: string[]): Promise<string> {
  const { exitCode, out, err } = await run(...args);
  assertEquals(exitCode, 0, err);
  return out.trim();
}

function watchAfter(db: Client, revision: number, key?: string | string[]) {
  return db.watch(key ? { keys: [key] } : {}, { after: { revision }, previous: true }).batches();
}

/** Returns [revision, previous value, value] for the next revisions of a watch. */
async function take(watch: AsyncIterable<WatchBatch>, count: number): Promise<unknown[]> {
  const seen = [];
  for await (const { revision, events: [change] } of watch) {
    if (seen.push([revision, change?.previous?.text, change?.text]) === count) break;
  }
  return seen;
}

async function assertRetained(db: Client, key: string | string[]): Promise<void> {
  assertEquals((await assertRejects(() => db.get(key, { at: { revision: 1 } }), CompactedError)).revision, 2);
  assertEquals((await db.get(key, { at: { revision: 2 } }))?.text, "a");
  assertEquals((await Array.fromAsync(db.history.changes(key))).map(({ text }) => text), ["c", "b", "a"]);
  assertEquals(await take(watchAfter(db, 2, key), 2), [[3, "a", "b"], [4, "b", "c"]]);
}

/** @param last the last revision that the new cluster inherited, which set the key to `text` */
async function assertAdvanced(db: Client, key: string | string[], last: number, text: string): Promise<void> {
  const { history } = db;
  const status = await history.status();
  const first = status!.revision;
  assertGreater(first, last + RESTORE_VERSION_MARGIN);
  assertEquals([status?.compactedRevision, status?.retention.maxRevisions], [first, 500]);
  // A client of the old cluster may have seen later revisions too.
  for (const revision of [2, last, last + 1]) {
    await assertRejects(() => db.get(key, { at: { revision } }), CompactedError);
    await assertRejects(() => watchAfter(db, revision, key).next(), CompactedError);
  }
  const entry = await db.get(key, { at: { revision: first } });
  assertEquals(
    [entry?.text, entry?.createRevision, entry?.modRevision, entry?.writeCount],
    [text, 2, last, last - 1],
  );
  await assertRejects(() => db.watch({}, { after: entry?.version }).ready, CompactedError);
  await db.put(key, "new");
  assertEquals(await take(watchAfter(db, first, key), 1), [[first + 1, text, "new"]]);
}

testOnProcesses("history works with tokens, restarts, snapshots, recover, restore and import", async () => {
  await using cluster = new NodeCluster({
    hasHttp: true,
    storage: { segmentBytes: 65_536, snapshotAfterBytes: 65_536 },
  });
  const { directory, dataDirectory, servers } = cluster;
  const config = ["--config", `${directory}/node-1.toml`];
  const addToken = (role: string, ...scope: string[]) =>
    drafty("token", "add", role, "--role", role, ...scope, ...config);
  const admin = await addToken("admin");
  cluster.statusToken = admin;
  const reader = await addToken("read");
  const scoped = await addToken("write", "--db", "etcd", "--prefix", "app/");
  Deno.writeTextFileSync(`${directory}/admin.token`, admin, { mode: 0o600 });
  for (const id of [2, 3]) Deno.copyFileSync(`${directory}/node-1.toml`, `${directory}/node-${id}.toml`);
  const cli = (...args: string[]) =>
    drafty(...args, ...config, "--token-file", `${directory}/admin.token`, "--timeout", "30s");
  const open = (token: string) => connect({ servers, token, timeoutMs: TIMEOUT_MS });
  const scrape = async (token: string) => {
    const url = `http://127.0.0.1:${cluster.node(3).address.httpPort}/metrics`;
    return await (await fetch(url, { headers: { authorization: `Bearer ${token}` } })).text();
  };
  await cluster.startAll();
  await cli("status", "--wait", "healthy");
  await cluster.node(3).kill();

  await using client = await open(admin);
  await forEachDatabase(client, async (db, key) => {
    await db.history.enable({ maxRevisions: 500 });
    for (const value of ["a", "b", "c"]) await db.put(key, value);
    await db.history.compact(2);
  });
  const liveWatch = watchAfter(client, 3);
  assertEquals((await liveWatch.next()).value?.revision, 4);

  await using scopedClient = await open(scoped);
  await using readClient = await open(reader);
  await assertRetained(scopedClient.database("etcd"), "app/k");
  await assertRetained(readClient, "app/k");
  const db = scopedClient.database("etcd");
  const { history } = db;
  assertEquals((await db.list({ prefix: "app/" }, { at: { revision: 3 } }).toArray())[0]?.text, "b");
  const forbidden = [
    () => db.get("other", { at: { revision: 2 } }),
    () => db.list({}, { at: { revision: 2 } }).toArray(),
    () => history.changes("other").next(),
    () => watchAfter(db, 2).next(),
    () => history.compact(3),
    () => history.enable({ maxRevisions: 1 }),
    () => scopedClient.history.status(),
    () => readClient.history.compact(3),
    () => readClient.history.disable(),
  ];
  for (const call of forbidden) await assertRejects(call, ForbiddenError, undefined, `${call}`);

  // These push the entries that node 3 lacks out of the log.
  const large = client.database("large");
  await large.history.enable();
  for (const byte of [1, 2, 3]) await large.put(["k"], new Uint8Array(MAX_VALUE_BYTES).fill(byte));
  for (const node of [1, 2]) {
    await cluster.waitUntilFollows(node);
    await cli("snapshot", "--node", `${node}`);
  }
  await cluster.killAll();
  await cluster.startAll();
  await forEachDatabase(client, assertRetained);

  await cli("status", "--wait", "healthy");
  await eventually(
    "node 3 to lead",
    TIMEOUT_MS,
    () => client.cluster.transferLeadership(3).then(() => true, () => false),
  );
  const metrics = await scrape(reader);
  assertMatch(metrics, /^drafty_snapshot_events_total\{\w+="installed"\} [1-9]/m);
  assertMatch(metrics, /^drafty_history_revision\{database="shop"\} 4$/m);
  assertMatch(metrics, /^drafty_history_compacted_revision\{database="shop"\} 2$/m);
  assertEquals((await scrape(scoped)).match(/^drafty_(history_|term)/gm), ["drafty_term"]);
  await forEachDatabase(client, assertRetained);
  const old = await large.get(["k"], { at: { revision: 2 } });
  assert(old?.value.length === MAX_VALUE_BYTES && old.value.every((byte) => byte === 1));
  await client.dropDatabase("large");

  await cli("backup", `${directory}/backup`);
  await forEachDatabase(client, (db, key) => db.put(key, "d"));
  assertEquals(await take(liveWatch, 1), [[5, "c", "d"]]);
  await cli("export", "--all", `${directory}/export`);
  await cluster.waitForEqualApplied(); // a healthy node 3 may have applied writes that are not on its disk yet
  await cluster.killAll();

  await drafty("recover", `${dataDirectory}/3`, "--yes");
  await cluster.node(3).start();
  await using recovered = await open(admin);
  await forEachDatabase(recovered, (db, key) => assertAdvanced(db, key, 5, "d"));
  await cluster.killAll();

  Deno.removeSync(`${dataDirectory}/1`, { recursive: true });
  await drafty("restore", `${directory}/backup`, `${dataDirectory}/1`);
  await cluster.node(1).start();
  await using restored = await open(admin);
  await forEachDatabase(restored, (db, key) => assertAdvanced(db, key, 4, "c"));

  await cli("import", `${directory}/export`);
  await forEachDatabase(restored, async (db, key) => {
    const afterRevision = (await db.history.status())!.compactedRevision + 1;
    assertEquals(await take(watchAfter(db, afterRevision, key), 1), [[afterRevision + 1, "new", "d"]]);
  });
  assertEquals(cluster.unexpectedExits, []);
});
