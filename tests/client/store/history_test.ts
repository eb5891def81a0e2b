/** `client.history` and the commands built on it, against an in-process node. */
import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import {
  type Client,
  CompactedError,
  connect,
  QuotaExceededError,
  RejectedError,
  RequestError,
} from "../../../src/client/mod.ts";
import { goldenFile } from "../../support/golden.ts";
import { permitted, run, runWith } from "../../support/cli/capture.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import expected from "./testdata/history.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const { isAllowed, named } = await permitted("net", "read", "write");

function historyTest(
  name: string,
  use: (client: Client, server: string, cluster: HttpCluster) => Promise<void>,
) {
  Deno.test(named(name), { ignore: !isAllowed }, async () => {
    await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 2000000");
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: 30_000 });
    await use(client, cluster.servers.map(({ host, port }) => `${host}:${port}`).join(), cluster);
  });
}

historyTest("lists and key histories continue across pages at one revision", async (client) => {
  const { history } = client;
  await history.enable();
  const keys = Array.from({ length: 300 }, (_, i) => `${1000 + i}`);
  await Promise.all(keys.map((key) => client.put(key, key)));
  const read = (entries: AsyncIterable<{ text: string }>) => Array.fromAsync(entries, ({ text }) => text);
  const list = client.list({}, { at: { revision: 301 } })[Symbol.asyncIterator]();
  await list.next();
  await client.deleteRange({ all: true });
  assertEquals(await read(list), keys.slice(1));
  assertEquals(
    await read(client.list({}, { at: { revision: 301 }, reverse: true, limit: 290 })),
    keys.slice(10).reverse(),
  );
  assertEquals(await read(client.list({ end: "\0" }, { at: { revision: 301 } })), []);
  await Promise.all(keys.map(() => client.increment("n")));
  assertEquals(await read(history.changes("n")), keys.map((_, i) => `${300 - i}`));
});

historyTest(
  "a watch yields whole revisions, can be stopped while idle, and fails when history is dropped",
  async (client) => {
    const db = client.database("etcd");
    await db.atomic().set("a", "1").set("b", "2", { ttlMs: 1 }).commit();
    const stop = new AbortController();
    const start = async (signal?: AbortSignal) => {
      const watch = db.watch({}, { after: { revision: 0 }, previous: true, signal }).batches();
      const next = async () =>
        (await watch.next()).value?.events.map(({ kind, previous }) => [kind, previous?.text]);
      assertEquals(
        [await next(), await next()],
        [
          [["set", undefined], ["set", undefined]],
          [[
            "expired",
            "2",
          ]],
        ],
      );
      return { watch, pending: watch.next() };
    };
    const aborted = await start(stop.signal);
    const returned = await start();
    const dropped = await start();
    stop.abort();
    await returned.watch.return();
    assertEquals([(await aborted.pending).done, (await returned.pending).done], [true, true]);
    await Promise.all([assertRejects(() => dropped.pending, CompactedError), client.dropDatabase("etcd")]);
  },
);

historyTest("versions and revisions cannot be mixed up", async (client) => {
  assertEquals(
    (await assertRejects(() => client.get("k", { at: { revision: 1 } }), RejectedError)).reason,
    "noHistory",
  );
  const { version } = await client.put("k", "v");
  golden(
    "mix-ups",
    [
      await assertRejects(() => client.get("k", { at: { revision: version as never } }), RequestError),
      await assertRejects(() => client.get("k", { revision: 1 } as never), RequestError),
      await assertRejects(() => client.put("k", "v", { ifVersion: 1 as never }), RequestError),
      assertThrows(() => client.atomic().check("k", 5n as never), RequestError),
      assertThrows(() => client.watch({}, { afterRevision: 1 } as never), RequestError),
      assertThrows(() => client.watch({}, { after: 1 } as never), RequestError),
    ].map(({ message }) => message),
  );
});

historyTest("the history commands work in the REPL, with JSON and with mistakes", async (_client, server) => {
  const script = `history status
get k --at 1
watch k --previous
history enable --max-age 90m --max-revisions 50
history enable --max-quota-percent 0 --json
put k a
put k b
delete k
history show k --limit 2 --json
history show other
get k --at 2 --json
list --at 3 --json
watch --all --previous --after 2 --limit 2
watch k j --after 2 --limit 1
watch k --after 9
watch k --after 2x
get k --at 00000000000000010000
get k --at 2 --stale
history compact 9
history compact 3
history compact 2
list --at 2
history disable --db etcd
history disable`;
  const transcript = [];
  for (const line of script.split("\n")) {
    const { exitCode, out, err } = await runWith(
      { stream: () => new Blob([line]).stream() },
      "client",
      "--server",
      server,
    );
    transcript.push(
      `> ${line} (exit code ${exitCode})\n${
        out.replaceAll(/[0-9a-f]{20}/g, "VERSION").replaceAll(/[\d-]+T[\d:.]+Z/g, "TIME")
      }${err.replace(/index \d+, .*/, "index N, AGE")}`,
    );
  }
  golden("commands", transcript.join(""));
});

historyTest(
  "a quota that history has filled points to compaction, which frees it",
  async (client, server, cluster) => {
    const db = client.database("shop");
    await db.history.enable({ maxQuotaPercent: 0 });
    const put = () => db.put(["k"], new Uint8Array(400_000));
    for (let i = 0; i < 4; i++) await put();
    await db.delete(["k"]);
    const { message } = await assertRejects(put, QuotaExceededError);
    const { out } = await run("explain", "--server", server, "--timeout", "1m");
    const lines = [message, ...out.split("\n").filter((line) => line.includes("quota"))];
    golden("quota", lines.map((line) => line.replaceAll(/[\d.]+(?= [kM]B)/g, "N")));
    golden("emptied-database", (await run("history", "status", "--server", server)).out);
    assertMatch((await cluster.get(1, "/metrics")).text, /^drafty_history_bytes\{database="shop"\} 1\d{6}$/m);
    await db.history.compact(6);
    await put();
  },
);
