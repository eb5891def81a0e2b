/** `drafty revert`, and the backups that it reads, against in-process nodes. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import GUIDE from "../../../../docs/guides/history.md" with { type: "text" };
import { main } from "../../../../src/cli/main.ts";
import { type Client, connect } from "../../../../src/client/mod.ts";
import { goldenFile } from "../../../support/golden.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../../support/waiting.ts";
import { createFile } from "../../../support/formats/etcd_snapshot_files.ts";
import { HttpCluster } from "../../../support/api/http_node.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { type Captured, runWith, SILENT_IO } from "../../../support/cli/capture.ts";
import expected from "./testdata/revert_command.golden" with { type: "text" };
import { slowTest } from "../../../support/slow.ts";

const golden = goldenFile(import.meta, expected);
const answer = (text: string) => ({ canPrompt: true, prompt: () => text });

class Cluster extends HttpCluster {
  readonly folder = Deno.makeTempDirSync({ prefix: "drafty-revert-" });

  async open(): Promise<Client> {
    await Promise.all(this.config.nodes.map(({ id }) => this.start(id)));
    return await connect({ servers: this.servers, timeoutMs: WAIT_TIMEOUT_MS });
  }

  /** Words that start with "shop." are files in the folder. */
  toArguments(line: string): string[] {
    const words = line.split(" ").map((word) => word.startsWith("shop.") ? `${this.folder}/${word}` : word);
    return /^(check|restore|log) /.test(line)
      ? words
      : [...words, "--server", `127.0.0.1:${this.servers[0]?.port}`, "--timeout", "1m"];
  }

  run(line: string, io: Parameters<typeof runWith>[0] = {}): Promise<Captured> {
    return runWith(io, ...this.toArguments(line));
  }

  async json(line: string) {
    const { exitCode, out, err } = await this.run(`${line} --json`);
    assertEquals(exitCode, 0, out + err);
    return JSON.parse(out);
  }

  async transcript(line: string, io?: Parameters<typeof runWith>[0]): Promise<string> {
    const { exitCode, out, err } = await this.run(line, io);
    return `> ${line} (exit code ${exitCode})\n` + (out + err).replaceAll(`${this.folder}/`, "")
      .replaceAll(/[\d-]+T[\d:.]+Z/g, "TIME");
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    await Deno.remove(this.folder, { recursive: true });
  }
}

async function readAll(client: Pick<Client, "list">): Promise<string> {
  return (await Array.fromAsync(client.list({}), ({ keyText, text }) => `${keyText}=${text}`)).join(" ");
}

for (const source of ["history", "a backup"]) {
  testOnLoopback(`a revert from ${source} asks first, keeps expiries and can be repeated`, async () => {
    await using cluster = new Cluster(1);
    await using client = await cluster.open();
    await using lease = await client.lease({ ttlMs: 3_600_000 });
    const expiresAt = new Date(Date.now() + 3_600_000);
    for (const key of ["a", "b/changed", "b/deleted", "b/same", "b/taken"]) await client.put(key, "old");
    await client.put("b/dated", "old", { expiresAt });
    await client.put("b/leased", "old", { lease });
    for (const key of ["b/ttl", "b/ttl-same"]) await client.put(key, "old", { ttlMs: 3_600_000 });
    await cluster.json(source === "history" ? "history enable" : "backup shop.backup");
    const { version } = await client.put("b/ttl", "old");
    for (const key of ["a", "b/changed", "b/new"]) await client.put(key, "new");
    for (const key of ["b/new-leased", "b/taken"]) await client.put(key, "new", { lease });
    for (const key of ["b/deleted", "b/dated", "b/leased"]) await client.delete(key);

    const line = `revert --prefix b/ ${source === "history" ? "--to 1" : "--from shop.backup"}`;
    const before = await readAll(client);
    assertMatch((await cluster.run(line.replace("--prefix ", ""))).err, /no key matches.*needs --prefix/);
    assertEquals(
      [(await cluster.run(line)).exitCode, (await cluster.run(line, answer("no"))).exitCode],
      [2, 1],
    );
    golden(
      `dry run from ${source}`,
      await cluster.transcript(`${line} --only-missing --dry-run --yes --json`),
    );
    assertEquals(await readAll(client), before);

    golden(source, await cluster.transcript(line, answer("yes")) + await cluster.transcript(line));
    assertEquals(
      await readAll(client),
      "a=new b/changed=old b/dated=old b/deleted=old b/new-leased=new b/same=old b/taken=new b/ttl=old b/ttl-same=old",
    );
    assertEquals((await client.get("b/dated"))?.expiresAt, expiresAt);
    const entry = (await client.get("b/ttl"))!;
    assert(entry.version > version && Math.abs(Number(entry.expiresAt) - Number(expiresAt)) < 600_000);
  });
}

testOnLoopback("a revert spares keys that change after the preview, and skips expired ones", async () => {
  await using cluster = new Cluster(1);
  await using client = await cluster.open();
  await client.history.enable();
  const keys = Array.from({ length: 250 }, (_, i) => `k${100 + i}`);
  await Promise.all(keys.map((key) => client.put(key, "old")));
  const { version } = await client.put("brief", "old", { ttlMs: 1 });
  await client.deleteRange({ prefix: "k" });
  await client.put("new", "1");
  await eventually("the expiry", WAIT_TIMEOUT_MS, async () => !await client.get("brief"));
  // More than one result can list.
  const changed = [...keys.slice(0, 40), "new"];
  let out = "";
  const exitCode = await main(cluster.toArguments(`revert --all --to ${version}`), {
    ...SILENT_IO,
    out: (text) => out += text,
    canPrompt: true,
    async prompt() {
      await Promise.all(changed.map((key) => client.put(key, "newer")));
      return "y";
    },
  });
  assertEquals([exitCode, out.match(/(?<=conflict ).*/g)?.sort()], [1, changed]);
  assertMatch(out, /skip \(expired\) brief/);
  assertEquals(
    await readAll(client),
    [...keys, "new"].map((key) => `${key}=${changed.includes(key) ? "newer" : "old"}`).join(" "),
  );
});

testOnLoopback("a dropped database comes back, even if the first attempt stops halfway", async () => {
  await using cluster = new Cluster(1, "[storage]\nquota_bytes = 1000000");
  await using client = await cluster.open();
  const db = client.database("shop");
  const value = { text: "x".repeat(100_000) };
  for (let i = 0; i < 8; i++) await db.put(["k", i], value);
  await cluster.json("backup shop.backup");
  await client.dropDatabase("shop");
  await client.put("filler", new Uint8Array(650_000));
  const line = "revert --all --db shop --from shop.backup --yes";
  assertMatch((await cluster.run(line)).err, /run it again with --from[^]*quota/);
  await client.delete("filler");
  assert((await cluster.json(line)).create.length <= 5);
  assertEquals(await Array.fromAsync(db.list({}), ({ data }) => data), Array(8).fill(value));
});

testOnLoopback("a revert that evicts its own history continues from the backup that it saved", async () => {
  await using cluster = new Cluster(1, "[storage]\nquota_bytes = 2000000");
  await using client = await cluster.open();
  await client.history.enable();
  const value = "x".repeat(100_000);
  for (let i = 0; i < 12; i++) await client.put(`k${i}`, value);
  const { revision } = (await client.history.status())!;
  // These free space, so they evict nothing, but leave too little for the whole revert.
  for (const half of [0, 6]) {
    const atomic = client.atomic().set(`filler${half}`, new Uint8Array(500_000));
    for (let i = 0; i < 6; i++) atomic.delete(`k${half + i}`);
    await atomic.commit();
  }
  const line = `revert --prefix k --to ${revision} --yes`;
  const { err } = await cluster.run(line);
  const [, path] = /run it again with --to \d+ --from (\S+)[^]*quota/.exec(err) ?? [];
  assert(path, err);
  try {
    assertMatch((await cluster.run(line)).err, /compacted.*--from FILE/);
    await client.deleteRange({ prefix: "filler" });
    await cluster.json(`${line} --from ${path}`);
  } finally {
    await Deno.remove(path);
  }
  assertEquals(await Array.fromAsync(client.list({}), ({ text }) => text), Array(12).fill(value));
});

testOnLoopback(
  "a revert saves a backup if it fits only by evicting the histories that are spared",
  async () => {
    await using cluster = new Cluster(1, "[storage]\nquota_bytes = 2000000");
    await using client = await cluster.open();
    await client.put("filler", new Uint8Array(1_450_000));
    await client.history.enable();
    const { revision } = (await client.history.status())!;
    const atomic = client.atomic();
    for (let i = 0; i < 101; i++) atomic.set(`k${i}`, "");
    await atomic.commit();
    assertMatch((await cluster.run(`revert --prefix k --to ${revision} --yes`)).err, /selects a saved copy/);
  },
);

testOnLoopback("a revert from an etcd snapshot changes only its range of the database etcd", async () => {
  await using cluster = new Cluster(1);
  await using client = await cluster.open();
  const file = createFile([
    ["b/changed", "older"],
    ["b/deleted", "old"],
    ["a", "old"],
    ["b/gone", "old"],
    ["b/leased", "old", 7n],
    ["b/orphaned", "old", 8n],
    ["b/changed", "old"],
    ["b/same", "old"],
    ["b/gone"],
    ["c", "old"],
  ]);
  Deno.writeFileSync(`${cluster.folder}/shop.db`, file);
  Deno.writeFileSync(`${cluster.folder}/shop.cut`, file.subarray(0, -1));
  const etcd = client.database("etcd");
  for (const key of ["a", "b/changed", "b/gone"]) await etcd.put(key, "new");
  await etcd.put("b/same", "old", { ttlMs: 3_600_000 });
  await client.put("plain", "new");
  let text = "";
  for (
    const options of [
      "--all --from shop.db",
      "--db etcd --all --from shop.cut",
      "--db etcd --prefix b/ --from shop.db",
    ]
  ) {
    text += await cluster.transcript(`revert ${options} --yes`);
  }
  golden("an etcd snapshot", text);
  assertEquals(
    [await readAll(client), await readAll(etcd)],
    ["plain=new", "a=new b/changed=old b/deleted=old b/orphaned=old b/same=old"],
  );
});

testOnLoopback("the commands of the undo guide bring a prefix back", async () => {
  await using cluster = new Cluster(1);
  await using client = await cluster.open();
  await client.put("orders/1", "chair");
  await client.history.enable();
  await client.put("orders/2", "table");
  const [{ time }] = await cluster.json("history show orders/2");
  assertEquals(JSON.parse((await cluster.get(1, "/v1/history/orders/2")).text).entries[0].time, time);
  assertEquals(/ at (\S+):/.exec((await cluster.run("history show orders/2")).out)?.[1], time);
  assert(Math.abs(Date.parse(time) - Date.now()) < 600_000, time);
  for (const line of GUIDE.match(/(?<=^drafty ).*/gm)!) {
    if (line.startsWith("revert")) await client.deleteRange({ prefix: "orders/" });
    const { exitCode, err } = await cluster.run(line.replace("10m", time), answer("yes"));
    assertEquals([exitCode, await readAll(client)], [0, "orders/1=chair orders/2=table"], line + err);
  }
});

testOnLoopback("mistaken arguments and files name the fix", async () => {
  await using cluster = new Cluster(1);
  await using client = await cluster.open();
  await client.history.enable();
  await cluster.json("backup shop.backup");
  await cluster.json("export shop.jsonl");
  Deno.writeTextFileSync(`${cluster.folder}/shop.sqlite`, "SQLite format 3\0");
  Deno.writeFileSync(`${cluster.folder}/shop.gz`, Uint8Array.of(0x1f, 0x8b));
  const backup = Deno.readFileSync(`${cluster.folder}/shop.backup`);
  let text = "";
  for (
    const line of [
      "revert k",
      "revert --to 1",
      "revert --prefix [] --to 1",
      "revert k --to 10m",
      "revert k --to 9",
      "revert k --to 2020-01-01T10:00",
      "revert k --to 2021-02-30T10:00Z",
      "revert k --to 2999-01-01T10:00Z",
      "revert --all --db shop --to 1",
      "revert --all --db drafty.locks --to 1",
      "revert k --from shop.jsonl",
      "import shop.backup",
      "import -",
      "atomic -",
      "log shop.backup",
      "check shop.gz",
      "restore shop.sqlite shop.data",
    ]
  ) {
    text += await cluster.transcript(line, {
      stream: () => ReadableStream.from([backup]),
      input: () => backup,
    });
  }
  golden("mistakes", text);
});

slowTest(
  "every node reports the last backup, and a survivor can be backed up without a quorum",
  async () => {
    await using cluster = new Cluster(2);
    await using client = await cluster.open();
    const readMetric = async (node: number) =>
      Number(
        /^drafty_last_backup_timestamp_seconds (.*)/m.exec((await cluster.get(node, "/metrics")).text)?.[1],
      );
    await client.put("k", "v");
    assertEquals((await cluster.run("backup shop.missing/file")).exitCode, 6);
    assertEquals(await readMetric(1), 0);
    await cluster.json("backup shop.backup");
    for (const node of [1, 2]) {
      await eventually("the metric", WAIT_TIMEOUT_MS, async () => await readMetric(node) > 0);
    }
    const seconds = await readMetric(1);
    assertEquals(JSON.parse((await cluster.get(1, "/v1/overview")).text).last_backup_ms / 1_000, seconds);
    await cluster.json("snapshot");
    await cluster.stop(2);
    assertMatch(
      (await cluster.json("backup shop.stale --stale")).warning,
      /may lack the writes of the last \d/,
    );
    await cluster.stop(1);
    await cluster.start(1, { newCluster: false });
    const restarted = await cluster.json("backup shop.stale --stale");
    assertEquals(
      [restarted.age_ms, restarted.written_ms / 1_000 >= seconds, await readMetric(1)],
      [null, true, seconds],
    );
    assertMatch((await cluster.run("restore shop.stale shop.data")).out, /restored 1 key/);
  },
);

testOnLoopback("a revert of a dropped database lists its jobs, and does not report success", async () => {
  await using cluster = new Cluster(1);
  await using client = await cluster.open();
  const shop = client.database("shop");
  await shop.put(["order"], "paid");
  await shop.queue("shipping").enqueue(7);
  await client.database("shop2").queue("shipping").enqueue(8);
  await cluster.json("backup shop.backup");
  const revert = "revert --all --db shop --from shop.backup --yes";
  assertEquals((await cluster.json(revert)).jobs, []);
  await cluster.json("db drop shop --yes");
  golden("dropped-jobs", (await cluster.transcript(revert)).replace(/\b[\da-f]{20}\b/, "ID"));
  assertEquals([await shop.count(), (await shop.queue("shipping").stats()).ready], [1, 0]);
});
