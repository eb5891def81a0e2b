/** Export and import against a real node: versions, exact bytes and malformed files. */
import { assert, assertEquals, assertGreater, assertLess, assertMatch } from "@std/assert";
import {
  formatVersionstamp,
  MAX_KEY_BYTES,
  MAX_VALUE_BYTES,
  parseVersionstamp,
  RESTORE_VERSION_MARGIN,
} from "../../packraft/mod.ts";
import { createStore, createStoreCalls } from "../support/cli/store_access.ts";
import { encodeTupleKey, encodeV8, openKv, RpcClient } from "../../src/client/mod.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { mutation, range } from "../support/kv/store_commands.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { run, runWith } from "../support/cli/capture.ts";

async function startCluster() {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    Deno.realPathSync(Deno.makeTempDirSync()),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const settings = `[access]\ntokens = ${JSON.stringify(`${folder}/tokens.toml`)}`;
  const config = `${folder}/cluster.toml`;
  const node = '[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = 2';
  Deno.writeTextFileSync(config, `[cluster]\nid = "local"\n${settings}\n${node}`);
  for (const role of ["admin", "write"]) {
    const { exitCode, out, err } = await run("token", "add", role, "--role", role, "--config", config);
    assertEquals(exitCode, 0, err);
    Deno.writeTextFileSync(`${folder}/${role}`, out.trim(), { mode: 0o600 });
  }
  const cluster = stack.use(new HttpCluster(1, settings));
  await cluster.start(1);
  const token = Deno.readTextFileSync(`${folder}/admin`);
  const client = stack.use(new RpcClient({ servers: cluster.servers, token, timeoutMs: 60_000 }));
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const cli = (args: string[], input = "", role = "admin") => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(input)]);
    const options = ["--server", server, "--timeout", "60s", "--token-file", `${folder}/${role}`];
    return runWith({ stream }, "client", ...options, ...args);
  };
  return Object.assign(stack.move(), {
    folder,
    cluster,
    cli,
    openKv: () => openKv(server, { token, timeoutMs: 60_000 }),
    calls: createStoreCalls({ client }),
    store: createStore({ client }),
  });
}

const LINE = '{"key":"k","value":"v"}';
const createBackup = (version: string) => `{"export":{"db":null,"version":"${version}","keys":1}}\n${LINE}`;

testOnLoopback(
  "after an import, writes, reads, watches and locks agree on versions above the file's",
  async () => {
    await using node = await startCluster();
    const { store, calls, cluster } = node;
    const { exitCode, err } = await node.cli(["import"], createBackup(formatVersionstamp(5_000)));
    assertEquals([exitCode, err.includes("warning")], [0, false], err);
    const floor = formatVersionstamp(5_000 + RESTORE_VERSION_MARGIN);
    assertGreater((await store.get("k"))?.version ?? "", floor);

    const { version } = await store.put("k", "new");
    assertEquals(
      [(await store.get("k"))?.version, formatVersionstamp(await calls.version())],
      [version, version],
    );
    for await (
      const { progressVersion } of calls.subscribe({ database: "", keys: [], ranges: [], afterVersion: 0 })
    ) {
      assertEquals(formatVersionstamp(progressVersion), version);
      break;
    }
    const stamped = await store.atomic().check("k", version).setVersionstamped("queue/", "job").commit();
    assert(stamped.ok);
    assert((await store.list({ prefix: "queue/" }).toArray())[0]?.keyText.includes(stamped.version));

    await calls.client.snapshot();
    await cluster.stop(1);
    await cluster.start(1, { newCluster: false });
    await using lock = await store.lock("lock");
    assertGreater(lock.fencingToken, stamped.version);
  },
);

testOnLoopback("an import that cannot advance versions is refused, unless a flag accepts that", async () => {
  await using node = await startCluster();
  const backup = createBackup(formatVersionstamp(5));
  for (const [file, role] of [[backup, "write"], [createBackup("001ffffffffffff00000"), "admin"]]) {
    const before = await node.calls.version();
    assertEquals(
      [(await node.cli(["import"], file, role)).exitCode, await node.calls.version()],
      [2, before],
    );
    const accept = ["import", "--allow-version-reuse"];
    const { keys, warning } = JSON.parse((await node.cli([...accept, "--json"], file, role)).out);
    assertEquals([keys, typeof warning], [1, "string"], file);
    assertMatch((await node.cli(accept, file, role)).err, /^warning: /m);
    assertLess(await node.calls.version(), 1_000);
  }
  assertEquals((await node.cli(["import"], LINE, "write")).err, "");
  // Once an admin has advanced them, a writer has nothing to be warned about.
  for (const role of ["admin", "write"]) {
    assertEquals(JSON.parse((await node.cli(["import", "--json"], backup, role)).out).warning, undefined);
  }
});

testOnLoopback("versions continue above a Deno KV file's, including those of deleted keys", async () => {
  await using node = await startCluster();
  const path = `${node.folder}/kv.sqlite`;
  const kv = await Deno.openKv(path);
  await kv.set(["kept"], 1);
  for (let i = 0; i < 5; i++) await kv.set(["deleted"], i);
  const last = await kv.atomic().delete(["deleted"]).commit();
  kv.close();
  assert(last.ok);
  assertEquals((await node.cli(["import", path])).exitCode, 0);
  assertGreater(await node.calls.version(), parseVersionstamp(last.versionstamp) + RESTORE_VERSION_MARGIN);
});

testOnLoopback(
  "import reads a @deno/kv-utils dump, and stops at a value that it cannot convert",
  async () => {
    await using node = await startCluster();
    const tag = (type: string, value?: unknown) => ({ type, value });
    const one = tag("number", 1);
    const cases: [json: unknown, value: unknown][] = [
      [tag("KvU64", "7"), new Deno.KvU64(7n)],
      [tag("Uint8Array", "-_8"), Uint8Array.of(251, 255)],
      [tag("Int16Array", "__8"), Int16Array.of(-1)],
      [tag("Array", [tag("null", null), tag("undefined"), tag("boolean", false)]), [null, undefined, false]],
      [tag("object", { type: tag("string", ""), n: tag("number", "-Infinity") }), { type: "", n: -Infinity }],
      [tag("Map", [[one, tag("Set", [tag("bigint", "-2")])]]), new Map([[1, new Set([-2n])]])],
      [tag("Date", "1970-01-01T00:00:00.005Z"), new Date(5)],
      [tag("RegExp", "/[/]a/gi"), /[/]a/gi],
      [
        tag("RangeError", { message: "m", cause: one, stack: "s" }),
        Object.assign(new RangeError("m", { cause: 1 }), { stack: "s" }),
      ],
    ];
    const formatLine = (value: unknown, i: number) =>
      JSON.stringify({ key: [tag("bigint", `${i}`)], value, versionstamp: formatVersionstamp(9_000 - i) });
    const { out } = await node.cli(
      ["import", "--json"],
      cases.map(([json], i) => formatLine(json, i)).join("\n"),
    );
    assertEquals(JSON.parse(out), { ok: true, keys: cases.length, skipped: 0 });
    for (
      const json of [tag("Unknown", "a"), tag("number", "a"), tag("object", { a: 1 }), tag("KvU64", "-1")]
    ) {
      assertEquals((await node.cli(["import"], formatLine(json, 0))).exitCode, 2);
    }
    using kv = await node.openKv();
    const entries = await Array.fromAsync(kv.list({ prefix: [] }));
    assertEquals(
      entries.map(({ key, value }) => [key, value]),
      cases.map(([, value], i) => [[BigInt(i)], value]),
    );
    assertGreater(parseVersionstamp(entries[0]?.versionstamp ?? ""), 9_000 + RESTORE_VERSION_MARGIN);
  },
);

testOnLoopback("import carries over queued messages, and counts what it skips", async () => {
  await using node = await startCluster();
  const path = `${node.folder}/kv.sqlite`;
  {
    using old = await Deno.openKv(path);
    await old.enqueue("interrupted");
    await old.enqueue("tomorrow", { delay: 86_400_000 });
    await old.enqueue("fails", { backoffSchedule: [], keysIfUndelivered: [["failed"]] });
    await old.enqueue("over the limit", { keysIfUndelivered: Array(11).fill(["failed"]) });
    const { DatabaseSync } = await import("node:sqlite");
    using sqlite = new DatabaseSync(path, { timeout: 60_000 });
    const columns = "9e12, id, data, backoff_schedule, keys_if_undelivered";
    sqlite.exec(`insert into queue_running select ${columns} from queue where rowid = 1`);
    sqlite.exec("delete from queue where rowid = 1");
  }
  const { out } = await node.cli(["import", "--json", path]);
  assertEquals(JSON.parse(out), {
    ok: true,
    keys: 0,
    messages: 3,
    skipped: 1,
    skipped_by_reason: {
      "from the queue (keysIfUndelivered must be an array of at most 10 items, got 11)": 1,
    },
  });
  const queue = node.store.database().queue("default");
  const received: unknown[] = [];
  const stop = new AbortController();
  await queue.listen((message) => {
    if (received.push(message) === 2) throw new Error("failed delivery");
  }, { signal: stop.signal, onError: () => stop.abort() });
  assertEquals([received, (await queue.stats()).delayed], [["interrupted", "fails"], 1]);
  using kv = await node.openKv();
  assertEquals((await kv.get(["failed"])).value, "fails");
});

testOnLoopback("a repeated import adds only the messages that are not in the queue", async () => {
  await using node = await startCluster();
  const path = `${node.folder}/kv.sqlite`;
  const enqueue = async (count: number) => {
    using old = await Deno.openKv(path);
    const operation = old.atomic().set(["key"], 1);
    for (let i = 0; i < count; i++) operation.enqueue("the same text");
    await operation.commit();
  };
  await enqueue(70);
  assertEquals((await node.cli(["import", path])).out, "imported 1 key and 70 queued jobs\n");
  await enqueue(1);
  const { out } = await node.cli(["import", path]);
  assertEquals(out, "imported 1 key and 1 queued job, skipped 70 already in the queue\n");
  assertEquals((await node.store.database().queue("default").stats()).ready, 71);
});

testOnLoopback("export warns if it omits queued messages", async () => {
  await using node = await startCluster();
  await node.store.database("jobs").queue().enqueue("later", { delayMs: 86_400_000 });
  for (
    const [flags, warns] of [[["--all"], true], [["--db", "jobs"], true], [["--db", "job"], false]] as const
  ) {
    const { err } = await node.cli(["export", ...flags]);
    const { out } = await node.cli(["export", ...flags, "--json", `${node.folder}/export.jsonl`]);
    assertEquals([err.includes("warning"), "warning" in JSON.parse(out)], [warns, warns]);
  }
});

testOnLoopback("export and import preserve any key and value byte for byte", async () => {
  await using node = await startCluster();
  const { calls } = node;
  const database = "\ufeff\x1b\u009b\n";
  const v8Values = [
    ...["", "00", "ff0f5303e282ac", "ff104e000000000000f03f", "ff0f00005430"].map((hex) =>
      Uint8Array.fromHex(hex)
    ),
    encodeV8([new ArrayBuffer(1, { maxByteLength: 8_192 })]),
  ];
  const mutations = [
    ...v8Values.map((value, at) => mutation("set", "", value, { key: encodeTupleKey([at]), encoding: "v8" })),
    mutation("set", "not a tuple", "12345678", { encoding: "u64", expiresAtMs: 2 ** 50 }),
    mutation("set", "\x15\0", "\ufeffnon-canonical tuple"),
    mutation("set", "\0".repeat(MAX_KEY_BYTES), new Uint8Array(MAX_VALUE_BYTES)),
  ];
  await calls.write({ database, checks: [], mutations });
  const read = async () =>
    (await calls.read({ database, ranges: [range()] })).ranges[0]?.entries
      .map((entry) => ({ ...entry, value: entry.value.toBase64(), version: 0 }));
  const before = await read();
  assertEquals(before?.length, mutations.length);
  const { out } = await node.cli(["export", "--all"]);
  await node.store.dropDatabase(database);
  assertEquals((await node.cli(["import"], out)).exitCode, 0);
  assertEquals(await read(), before);
});

testOnLoopback("a malformed field in an import file is a short usage error", async () => {
  await using node = await startCluster();
  const templates = [
    ...["X", "[X]", '{"tuple":X}', '{"invalid_tuple":X}'].map((key) => `{"key":${key},"value":""}`),
    ...["value", "u64", "v8"].map((name) => `{"key":"k","${name}":X}`),
    ...["db", "ttl_ms", "expires_at"].map((name) => `{"key":["k"],"value":"","${name}":X}`),
    '{"export":X}',
    '{"export":{"keys":0,"version":X}}',
    '{"export":{"keys":0},"databases_remaining":X}',
  ];
  for (const template of templates) {
    for (const field of ['{"toString":1}', "[".repeat(20_000) + "]".repeat(20_000)]) {
      const { err } = await node.cli(["import", "--json"], template.replace("X", field));
      assertEquals(JSON.parse(err).code, "badUsage", template);
      assertLess(err.length, 400, template);
    }
  }
});

testOnLoopback("a malformed row in a SQLite file is reported as invalid input", async () => {
  await using node = await startCluster();
  const { DatabaseSync } = await import("node:sqlite");
  for (const [at, row] of ["null, x'', 3, -1", "x'14', 7, 3, -1", "x'14', x'', 3, 'soon'"].entries()) {
    const path = `${node.folder}/${at}.sqlite`;
    using database = new DatabaseSync(path);
    database.exec(`create table kv (k, v, v_encoding, expiration_ms); insert into kv values (${row})`);
    assertEquals(JSON.parse((await node.cli(["import", path, "--json"])).err).code, "badUsage", row);
  }
});
