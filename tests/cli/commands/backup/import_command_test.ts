import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { connect, encodeV8, RpcClient } from "../../../../src/client/mod.ts";
import { HttpCluster } from "../../../support/api/http_node.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { runWith } from "../../../support/cli/capture.ts";
import { readAll } from "../../../support/client/raw_reads.ts";
import { StoreCluster } from "../../../support/client/store_cluster.ts";
import { encodeEveryWay } from "../../../support/formats/text_encodings.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/import_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("a line with a db field never sets a plain key", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const importLine = (entry: object) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(JSON.stringify(entry))]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", "import", "-");
  };
  assertEquals((await importLine({ db: null, key: "colour", value: "green" })).exitCode, 0);
  for (const [db, key] of [["shop", "colour"], ["", ["colour"]]]) {
    const { exitCode, err } = await importLine({ db, key, value: "red" });
    assertEquals(exitCode, 2, err);
    golden(`key-mismatch db="${db}"`, err);
  }
  using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000 });
  assertEquals((await readAll(client)).length, 1);
  assertEquals(await client.get("colour"), new TextEncoder().encode("green"));
});

testOnLoopback("--db renames a backup's only database and refuses to merge several", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const client = (input: string, ...args: string[]) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(input)]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", ...args);
  };
  const backup = async () => (await client("", "export", "--all", "-")).out;
  await client("", "put", '["name"]', "a blog", "--db", "blog");
  golden("renamed-database", (await client(await backup(), "import", "-", "--db", "shop")).out);
  await client("", "put", '["name"]', "a shop", "--db", "shop");
  const before = await backup();
  const { exitCode, err } = await client(before, "import", "-", "--db", "blog");
  assertEquals(exitCode, 2);
  golden("several-databases", err);
  const withoutTimes = (text: string) => text.replaceAll(/"exported_at":"[^"]+"/g, "");
  assertEquals(withoutTimes(await backup()), withoutTimes(before));
});

/** Runs a command with `input` on standard input. */
function pipe(cluster: StoreCluster, input: string | Uint8Array, ...args: string[]) {
  const bytes = typeof input === "string" ? new TextEncoder().encode(input) : input;
  const io = { stream: () => ReadableStream.from([bytes]), input: () => bytes };
  return runWith(io, ...args, "--server", cluster.addresses[0]!, "--timeout", "20s");
}

function exportFile(header: object, ...entries: object[]): string {
  const first = { export: { db: null, version: "0".repeat(20), keys: entries.length, ...header } };
  return [first, ...entries].map((line) => JSON.stringify(line)).join("\n");
}

testOnLoopback("an entry that could be misread is refused, with its line and field", async () => {
  await using cluster = new StoreCluster();
  const fields = [
    { expiresAt: "2099-01-31T12:00:00Z" },
    { ttl: 600 },
    { ttlMs: 600 },
    { database: "staging" },
    { versionstamp: "0".repeat(20) },
    { version: 1, mod_revision: 2 },
    { leased: "yes" },
    ...[10, "2099-03-04T12:00:00", "2099-02-30T12:00:00Z", "03.04.2099"].map((time) => ({
      expires_at: time,
    })),
  ];
  const files = fields.map((more) => `\n${JSON.stringify({ key: "a", value: "x", ...more })}`);
  files.push(
    exportFile({}, { key: "a", value: "x", expire_at: "2099-01-31T12:00:00Z" }),
    "[\n1]",
    '{"key":"a"',
  );
  let errors = "";
  for (const file of files) {
    const { exitCode, err } = await pipe(cluster, file, "import");
    assertEquals(exitCode, 2, file);
    errors += err;
  }
  errors += (await pipe(cluster, '{"key":"a","value":"x"}', "import", "--db", "shop")).err;
  golden("refused-entries", errors);
  assertEquals((await pipe(cluster, "", "list", "--count")).out, "0\n");
});

testOnLoopback("a later release's fields are named, but do not stop an import", async () => {
  await using cluster = new StoreCluster();
  const { out, err } = await pipe(
    cluster,
    exportFile({ shards: 1 }, { key: "a", value: "x", tag: 1 }),
    "import",
  );
  assertEquals(out, "imported 1 key\n");
  assertStringIncludes(err, '"tag"');
});

testOnLoopback("the output of list --json imports, in any layout and encoding", async () => {
  await using source = new StoreCluster();
  await using client = await connect(source.addresses);
  await client.put("a/1", 'é "}]\\');
  await client.put("a/2", Uint8Array.of(0xff), { expiresAt: new Date(8.64e15) });
  await client.put("a/3", "leased", { lease: await client.lease({ ttlMs: 600_000 }) });
  await client.put("b", "other");
  const listed = (await pipe(source, "", "list", "a/", "--json")).out;
  const layouts = [JSON.stringify(JSON.parse(listed)), JSON.stringify(JSON.parse(listed), null, 2)];
  const exported = (await pipe(source, "", "export", "--prefix", "a/")).out;
  await using target = new StoreCluster();
  await using copy = await connect(target.addresses);
  for (const file of [exported, ...layouts, ...encodeEveryWay(listed).map(([, bytes]) => bytes)]) {
    await copy.deleteRange({ all: true });
    const { out, err } = await pipe(target, file, "import");
    assertEquals([out, err], ["imported 2 keys, skipped 1 attached to a lease\n", ""]);
    const [text, binary] = await copy.getMany(["a/1", "a/2"]);
    assertEquals(
      [text?.text, binary?.value, binary?.expiresAt],
      ['é "}]\\', Uint8Array.of(0xff), new Date(8.64e15)],
    );
  }
  assertEquals((await pipe(target, "[]", "import")).out, "imported 0 keys\n");
  assertMatch((await pipe(target, listed.trimEnd().slice(0, -1), "import")).err, /truncated.*closing \]/);
});

testOnLoopback("the output of list --json returns to its own database", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  await client.database("shop").put(["colour"], "green");
  const { out } = await pipe(cluster, "", "list", "--db", "shop", "--json");
  await client.database("shop").delete(["colour"]);
  await pipe(cluster, out, "import");
  assertEquals([await client.database("shop").count(), await client.database("default").count()], [1, 0]);
});

testOnLoopback("TTLs count from the export, unless the file has no time", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const HOUR_MS = 3_600_000;
  const entries = [
    { key: "short", value: "", ttl_ms: HOUR_MS },
    { key: "long", value: "", ttl_ms: 3 * HOUR_MS },
  ];
  const header = { exported_at: new Date(Date.now() - 2 * HOUR_MS).toISOString() };
  const { out } = await pipe(cluster, exportFile(header, ...entries), "import");
  assertEquals(out, "imported 1 key, skipped 1 already expired\n");
  assert((await client.get("long"))!.ttlMs! <= HOUR_MS);
  golden("no-export-time", (await pipe(cluster, exportFile({}, ...entries), "import")).out);
  assert((await client.get("long"))!.ttlMs! > 2 * HOUR_MS);
  assertMatch((await pipe(cluster, "", "export")).out, /^.*"exported_at":"20/);
});

testOnLoopback(
  "an import that cannot advance the versions writes nothing, unless that is accepted",
  async () => {
    await using cluster = new StoreCluster();
    const version = "00010000000000000000";
    const entry = { key: "a", value: "x" };
    for (const file of [exportFile({ version }, entry), JSON.stringify([{ ...entry, version }])]) {
      await pipe(cluster, "", "delete", "a");
      const { exitCode, err } = await pipe(cluster, file, "import");
      assertEquals([exitCode, (await pipe(cluster, "", "get", "a")).exitCode], [2, 1]);
      assertStringIncludes(err, "--allow-version-reuse");
      assertEquals((await pipe(cluster, file, "import", "--allow-version-reuse")).out, "imported 1 key\n");
    }
    assertEquals((await pipe(cluster, JSON.stringify(entry), "import")).err, "");
  },
);

testOnLoopback("list --json marks lossy JSON, and importing it changes no value", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const shared = {};
  const samples = [{ z: 0, l: [null] }, { z: 1, a: undefined }, [undefined], { z: -0 }, [shared, shared]];
  const values = samples.map((data) => ({ value: encodeV8(data), encoding: "v8" as const }));
  for (const [store, db] of [[client, []], [client.database("shop"), ["--db", "shop"]]] as const) {
    for (const [i, value] of values.entries()) await store.put(`${i}`, value);
    const { out } = await pipe(cluster, "", "list", "--json", ...db);
    const entries: { json: object; lossy?: true }[] = JSON.parse(out);
    assertEquals(entries.map(({ lossy }) => lossy), [undefined, true, true, true, true]);
    for (const file of [out, JSON.stringify(entries)]) {
      await store.deleteRange({ all: true });
      assertEquals((await pipe(cluster, file, "import")).out, "imported 5 keys\n");
      const imported = await Array.fromAsync(store.list({}), ({ value, encoding }) => ({ value, encoding }));
      assertEquals(imported, values);
    }
    const { err } = await pipe(cluster, JSON.stringify({ ...entries[1], json: { z: 2 } }), "import");
    assertStringIncludes(err, "line 1: json and v8 are different values");
  }
});

testOnLoopback("TTLs count from a listing, and one without a time is refused", async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const startMs = Date.now();
  await client.put("reset", "secret", { ttlMs: 3_600_000 });
  const [entry] = JSON.parse((await pipe(cluster, "", "list", "--json")).out);
  assert(Date.parse(entry.read_at) >= startMs && Date.parse(entry.read_at) <= Date.now());
  const [header, line] = (await pipe(cluster, "", "export")).out.split("\n", 2).map((line) =>
    JSON.parse(line)
  );
  assertEquals(line.read_at, header.export.exported_at);
  await client.delete("reset");
  const importAs = (fields: object) => pipe(cluster, JSON.stringify({ ...entry, ...fields }), "import");
  const { out } = await importAs({ read_at: new Date(startMs - 3_600_000) });
  assertEquals(out, "imported 0 keys, skipped 1 already expired\n");
  assertMatch((await importAs({ read_at: undefined })).err, /line 1: the key may have expired/);
  assertEquals(await client.get("reset"), undefined);
  assertEquals((await importAs({})).out, "imported 1 key\n");
  assertEquals((await importAs({ read_at: undefined, version: undefined })).out, "imported 1 key\n");
});

testOnLoopback("a command that cannot make its output file private says so", async () => {
  await using cluster = new StoreCluster();
  await pipe(cluster, "", "put", "a", "secret");
  for (const command of [["export"], ["get", "a", "--out", "file"]]) {
    const io = { protectOutput: () => false };
    const { err } = await runWith(io, ...command, "--server", cluster.addresses[0]!, "--timeout", "20s");
    assertMatch(err, /warning: this user cannot make .*file private/);
  }
});
