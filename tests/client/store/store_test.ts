/**
 * The store's client, beside the real state machine.
 */
import { assert, assertEquals, assertInstanceOf, assertRejects, assertThrows } from "@std/assert";
import { MAX_KEY_BYTES, MAX_USER_KEY_BYTES } from "../../../packraft/mod.ts";
import {
  Client,
  ClientClosedError,
  connect,
  OutcomeUnknownError,
  RejectedError,
  RequestError,
  RpcClient,
  type Selector,
} from "../../../src/client/mod.ts";
import { errorResponse } from "../fake_server.ts";
import { SocketTime } from "../fake_time.ts";
import { StoreCluster } from "../store_cluster.ts";
import { NUMBERS, redact } from "../../node/redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/store.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** A test with a client of a store of its own. */
function storeTest(
  sentence: string,
  run: (client: Client, cluster: StoreCluster) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? sentence : `${sentence} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      await using cluster = new StoreCluster();
      await using client = await connect(cluster.addresses);
      await run(client, cluster);
    },
  });
}

const ABSENT = null;
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

storeTest("an entry has the version of the write that made it", async (client) => {
  const { version } = await client.put("colour", "green");
  const entry = await client.get("colour");
  assertEquals([entry?.keyText, entry?.text, entry?.version], ["colour", "green", version]);
  const later = await client.put("colour", "blue");
  assertEquals(later.version > version, true);
  await client.delete("colour");
  assertEquals(await client.get("colour"), undefined);
});

storeTest("an atomic operation is done whole if its checks hold, and says which did not", async (client) => {
  const created = await client.atomic().check("a", ABSENT).set("a", "1").set("b", "2").commit();
  assertEquals(created.ok, true);
  const { version } = await client.put("b", "3");
  const refused = await client.atomic()
    .check("a", created.ok ? created.version : ABSENT)
    .check("b", ABSENT)
    .check("c", version)
    .set("a", "changed")
    .commit();
  assertEquals(refused, { ok: false, failed: [{ key: "b", version }, { key: "c", version: null }] });
  assertEquals((await client.get("a"))?.text, "1");
});

storeTest(
  "numbers are added, and kept within bounds; what is none is refused, and nothing written",
  async (client) => {
    await client.atomic().sum("n", 5n).sum("n", 2n).min("least", 3n).max("n", 100n).commit();
    assertEquals([(await client.get("n"))?.data, (await client.get("least"))?.data], [100n, 3n]);
    await client.put("text", "x");
    const error = await assertRejects(
      () => client.atomic().set("n", "lost").sum("text", 1n).commit(),
      RejectedError,
    );
    golden("sum-of-text", error.message);
    assertEquals([error.reason, error.mayHaveTakenEffect], ["notU64", false]);
    assertEquals((await client.get("n"))?.data, 100n);
  },
);

storeTest("a list is in order, in pages, from either end, and of a part", async (client) => {
  const names = Array.from({ length: 25 }, (_, i) => `k/${String(i).padStart(2, "0")}`);
  const all = client.atomic();
  for (const name of ["j", ...names, "l"]) all.set(name, name.toUpperCase());
  await all.commit();
  const keysOf = async (...of: Parameters<Client["list"]>) => {
    return (await client.list(...of).toArray()).map(({ keyText }) => keyText);
  };
  for (const pageSize of [1, 7, 25, 100]) {
    assertEquals(await keysOf({ prefix: "k/" }, { pageSize }), names);
    assertEquals(await keysOf({ prefix: "k/" }, { pageSize, reverse: true }), names.toReversed());
    assertEquals(await keysOf({ prefix: "k/" }, { pageSize, limit: 8 }), names.slice(0, 8));
  }
  assertEquals(
    await keysOf({ prefix: "k/" }, { consistent: true, reverse: true, limit: 3 }),
    names.slice(-3).reverse(),
  );
  assertEquals(await keysOf({ start: "k/03", end: "k/05" }), ["k/03", "k/04"]);
  assertEquals(await keysOf({ prefix: "k/", end: "k/02" }), ["k/00", "k/01"]);
  assertEquals((await keysOf()).length, 27);
  const [first] = await client.list({}, { keysOnly: true, limit: 1 }).toArray();
  assertEquals([first?.keyText, first?.value.length], ["j", 0]);
  assertEquals([await client.count({ prefix: "k/" }), await client.count()], [25, 27]);
});

storeTest(
  "the pages of a list go on where the last ended, whatever was written meanwhile",
  async (client) => {
    let version = "";
    for (const key of ["a", "b", "c", "d"]) ({ version } = await client.put(key, "1"));
    const list = client.list({}, { pageSize: 2 });
    const seen: string[] = [];
    for await (const { keyText, text } of list) {
      seen.push(keyText + text);
      if (keyText === "b") {
        await client.atomic().delete("a").delete("c").set("d", "2").set("bb", "2")
          .commit();
      }
    }
    assertEquals(seen, ["a1", "b1", "bb2", "d2"]);
    assertEquals(list.version, version);
    for await (const { kind, key } of client.watch({}, { after: list.version })) {
      assertEquals(
        [kind, key],
        ["deleted", new TextEncoder().encode("a")],
        "which is in no page that was read",
      );
      break;
    }
  },
);

storeTest(
  "whatever is listed can be read, written again and removed: the longest key with a version too",
  async (client) => {
    await client.atomic().setVersionstamped("k".repeat(MAX_USER_KEY_BYTES), "x").commit();
    const [entry] = await client.list().toArray();
    assert(entry !== undefined);
    assertEquals(entry.key.length, MAX_KEY_BYTES);
    assertEquals((await client.get(entry.key))?.text, "x");
    await client.atomic().set(entry.key, "y").commit();
    assertEquals((await client.list({ start: entry.key }).toArray()).map(({ text }) => text), ["y"]);
    await client.delete(entry.key);
    assertEquals(await client.count(), 0);
    golden(
      "long-versionstamped-key",
      assertThrows(() => client.atomic().setVersionstamped(entry.key, "x"), RequestError).message,
    );
  },
);

storeTest("a key in the place of what to watch is refused with what would be right", (client) => {
  golden("watch-bare-key", assertThrows(() => client.watch("a" as never), RequestError).message);
  return Promise.resolve();
});

storeTest("several ranges are read at one moment", async (client) => {
  await client.atomic().set("a/1", "x").set("b/1", "y").set("b/2", "z").commit();
  const { version, ranges } = await client.getRanges([{ prefix: "b/" }, { prefix: "c/" }, { prefix: "a/" }]);
  assertEquals(ranges.map((entries) => entries.map(({ text }) => text)), [["y", "z"], [], ["x"]]);
  assertEquals(version >= (ranges[0]?.[0]?.version ?? ""), true);
});

storeTest("a prefix that ends with the last byte has all that begins with it", async (client) => {
  const keys = [
    Uint8Array.of(1, 0xff),
    Uint8Array.of(1, 0xff, 0xff, 7),
    Uint8Array.of(0xff, 0xff),
    Uint8Array.of(2),
  ];
  for (const key of keys) await client.put(key, "");
  const under = async (...prefix: number[]) => await client.count({ prefix: Uint8Array.from(prefix) });
  assertEquals([await under(1, 0xff), await under(0xff), await under(0xff, 0xff), await under(1)], [
    2,
    1,
    1,
    2,
  ]);
});

storeTest("a range is deleted whole, however long it is", async (client) => {
  for (let page = 0; page < 5; page++) {
    const atomic = client.atomic();
    for (let i = 0; i < 1_000; i++) atomic.set(`x/${page}/${i}`, "");
    await atomic.commit();
  }
  await client.put("y", "");
  await assertRejects(
    () => client.atomic().deleteRange({ prefix: "x/" }).commit(),
    RejectedError,
    "client.deleteRange()",
  );
  assertEquals(await client.deleteRange({ prefix: "x/" }), 5_000);
  assertEquals(await client.count(), 1);
});

storeTest(
  "JavaScript that gives something else than a range or a value is told so, and deletes nothing",
  async (client) => {
    await client.put("a", "1");
    for (const range of ["b", "", ["b"], [], null, 7, { from: "b", to: "c" }, { prefix: "b", to: "c" }]) {
      await assertRejects(() => client.deleteRange(range as Selector), RequestError, "range", `${range}`);
    }
    const forgotten = { prefix: undefined };
    golden(
      "undefined-prefix",
      (await assertRejects(() => client.deleteRange(forgotten), RequestError)).message,
    );
    golden(
      "atomic-undefined-prefix",
      assertThrows(() => client.atomic().deleteRange(forgotten), RequestError).message,
    );
    for (const options of [{ ttl: 10 }, { expireIn: 10 }]) {
      await assertRejects(
        () => client.put("a", "2", options as { ttlMs?: number }),
        RequestError,
        '"ttlMs"',
      );
    }
    assertEquals(await client.count(), 1);
    for (const value of [5, null, undefined, { name: "ada" }]) {
      await assertRejects(
        () => client.put("a", value as unknown as string),
        RequestError,
        "Uint8Array",
        `${value}`,
      );
    }
    assertEquals((await client.get("a"))?.text, "1");
  },
);

storeTest("entries go when their time has come", async (client, cluster) => {
  await client.put("soon", "x", { ttlMs: 1_000 });
  await client.put("at", "x", { expiresAt: new Date(cluster.timeMs + 2_000) });
  assertEquals((await client.get("soon"))?.ttlMs, 1_000);
  assertEquals((await client.get("at"))?.expiresAt?.getTime(), cluster.timeMs + 2_000);
  cluster.pass(1_000);
  assertEquals([await client.get("soon"), (await client.get("at"))?.text], [undefined, "x"]);
  cluster.pass(1_000);
  assertEquals(await client.count(), 0);
});

storeTest("a database has tuples for keys, and plain keys are none of its", async (client) => {
  const users = client.database("users");
  await users.put(["ada", 1], "Ada");
  await users.put(["bob"], Uint8Array.of(1));
  await client.put("plain", "x");
  const entries = await users.list().toArray();
  assertEquals(entries.map(({ keyTuple, data }) => [keyTuple, data]), [[["ada", 1], "Ada"], [
    ["bob"],
    Uint8Array.of(1),
  ]]);
  assertEquals(await users.count({ prefix: ["ada"] }), 1);
  assertEquals(await client.count(), 1);
  assertThrows(() => users.atomic().set("ada", "x"), RequestError, '["ada"]');
  golden("tuple-key", assertThrows(() => client.atomic().set(["ada"], "x"), RequestError).message);
  assertEquals((await client.databases()).map(({ name, keyCount }) => [name, keyCount]), [["users", 2]]);
  await client.dropDatabase("users");
  assertEquals([await users.count(), (await client.databases()).length, await client.count()], [0, 0, 1]);
});

storeTest("keys that end with the version of their write are in the order of the writes", async (client) => {
  const { version: first } = await client.put("x", "");
  for (const text of ["one", "two"]) await client.atomic().setVersionstamped("log/", text).commit();
  const log = await client.list({ prefix: "log/" }).toArray();
  assertEquals(log.map(({ text }) => text), ["one", "two"]);
  assertEquals(log.map(({ keyText, version }) => keyText === `log/\x02${version}\0`), [true, true]);
  assertEquals((log[0]?.version ?? "") > first, true);
});

storeTest(
  "a watch tells each change once, in order, while nodes go away and come back",
  async (client, cluster) => {
    await client.put("k/0", "before");
    const writer = await connect(cluster.addresses);
    const watch = client.watch({ prefix: "k/", keys: ["other"] });
    const seen: string[] = [];
    const walk = (async () => {
      for await (const { kind, key, value } of watch) {
        seen.push(`${kind} ${textOf(key)} ${textOf(value)}`);
        if (textOf(key) === "other") return;
      }
    })();
    while (cluster.subscriptionCount === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    const due: string[] = [];
    for (let i = 1; i <= 300; i++) {
      await writer.atomic().set(`k/${i}`, `${i}`).set("unwatched", "").delete(`k/${i - 1}`).commit();
      due.push(`set k/${i} ${i}`, `deleted k/${i - 1} `);
      if (i % 60 === 0) cluster.nodes[0]?.breakConnections();
    }
    await writer.put("other", "end");
    await walk;
    assertEquals(seen, [...due, "set other end"]);
    writer.close();
  },
);

storeTest("a watch after a version tells what happened since; its signal ends it", async (client) => {
  const { version } = await client.put("a", "1");
  await client.atomic().set("b", "2").delete("a").commit();
  const enough = new AbortController();
  const seen: string[] = [];
  const watch = client.watch({}, { after: version, signal: enough.signal });
  for await (const { kind, key } of watch) {
    seen.push(`${kind} ${textOf(key)}`);
    if (seen.length === 2) setTimeout(() => enough.abort());
  }
  assertEquals(seen, ["set b", "deleted a"]);
  assertEquals(watch.resumeAfter, (await client.get("b"))?.version);
  golden(
    "invalid-version",
    assertThrows(() => client.watch({}, { after: "yesterday" }), RequestError).message,
  );
});

storeTest("a watch after version 0 begins with the first change, and not now", async (client, cluster) => {
  await client.put("a", "1");
  const changes = client.watch({}, { after: "0".repeat(20) })[Symbol.asyncIterator]();
  const first = changes.next();
  while (cluster.subscriptionCount === 0) await new Promise((resolve) => setTimeout(resolve, 1));
  await client.put("b", "2");
  const { value: change } = await first;
  await changes.return();
  assertEquals(change && textOf(change.key), "a");
});

Deno.test("what is no address is refused before anything is sent", async () => {
  for (const to of ["", "a b", "host:port", ":9001"]) {
    golden(`address-${JSON.stringify(to)}`, (await assertRejects(() => connect(to), RequestError)).message);
  }
  await assertRejects(() => connect([{ host: "a", port: 1 }] as never), RequestError);
  golden("no-servers", (await assertRejects(() => connect([]), RequestError)).message);
  const error = await assertRejects(() => connect("127.0.0.1:1", { timeoutMs: 50 }));
  assertInstanceOf(error, Error);
});

storeTest(
  "a long answer that has come whole is read no further after its client was closed",
  async (client, cluster) => {
    const page = { type: "QueryResponse", appliedIndex: 1, isAgeKnown: true, ageMs: 0, answers: [] } as const;
    cluster.intercept = ({ type }) =>
      type === "QueryRequest" ? [{ ...page, more: true }, { ...page, more: false }] : undefined;
    using reader = new RpcClient({ servers: cluster.nodes.map(({ address }) => address) });
    const pages = reader.queryStream("all");
    await pages.next();
    await Promise.all([reader.ping(), client.put("a", "x")]); // the second page has come by now
    reader.close();
    await assertRejects(() => pages.next(), ClientClosedError);
  },
);

storeTest("what is too much, or says two things, is refused before it is sent", async (client) => {
  const many = client.atomic();
  for (let i = 0; i <= 1_000; i++) many.delete(`${i}`);
  await assertRejects(() => many.commit(), RequestError, "1000");
  const keys = Array.from({ length: 101 }, (_, i) => `${i}`);
  await assertRejects(() => Array.fromAsync(client.watch({ keys })), RequestError, "100");
  golden("watch-no-keys", assertThrows(() => client.watch({ keys: [] }), RequestError).message);
  const both = { ttlMs: 5, expiresAt: new Date() };
  golden("conflicting-expiry", (await assertRejects(() => client.put("a", "x", both), RequestError)).message);
  golden(
    "invalid-expiry",
    (await assertRejects(() => client.put("a", "x", { expiresAt: 5 as unknown as Date }), RequestError))
      .message,
  );
});

storeTest("a list ends with its signal, though it has more entries at hand", async (client) => {
  await client.atomic().set("a", "x").set("b", "x").commit();
  const enough = new AbortController();
  const entries = client.list({}, { signal: enough.signal })[Symbol.asyncIterator]();
  await entries.next();
  enough.abort(new RangeError("enough"));
  await assertRejects(() => entries.next(), RangeError, "enough");
});

storeTest("a range that is removed in part does not say that nothing was done", async (client, cluster) => {
  for (let thousand = 0; thousand < 3; thousand++) {
    const writes = client.atomic();
    for (let i = 0; i < 1_000; i++) writes.set(`k${thousand}.${i}`, "");
    await writes.commit();
  }
  let count = 0;
  cluster.intercept = () => ++count > 1 ? errorResponse("forbidden") : undefined;
  golden(
    "partial-delete",
    redact(
      (await assertRejects(() => client.deleteRange({ prefix: "k" }), OutcomeUnknownError)).message,
      NUMBERS,
    ),
  );
});

storeTest("close() ends a long answer for which no page has come", async (_client, cluster) => {
  const servers = cluster.nodes.map(({ address }) => address);
  using reader = new RpcClient({ servers, platform: new SocketTime() });
  cluster.intercept = () => {
    reader.close();
    return "silence";
  };
  await assertRejects(() => reader.queryStream("all").next(), ClientClosedError);
});

storeTest("a check for a version of zeros fails, and does not ask for an absent key", async (client) => {
  const { ok } = await client.atomic().check("absent", "0".repeat(20)).set("absent", "x").commit();
  assertEquals(ok, false);
});

storeTest("a list goes on where it was, though the loop changes the keys that it gets", async (client) => {
  for (const key of ["m1", "m2", "m3"]) await client.put(key, "");
  for (const [reverse, letter] of [[false, "z"], [true, "a"]] as const) {
    let count = 0;
    for await (const { key } of client.list({ prefix: "m" }, { pageSize: 1, reverse })) {
      key[0] = letter.charCodeAt(0);
      count++;
    }
    assertEquals(count, 3);
  }
});

storeTest("a snapshot of no range gives the present version", async (client) => {
  const { version } = await client.put("colour", "green");
  assertEquals(await client.getRanges([]), { version, ranges: [] });
});
