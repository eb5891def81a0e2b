/** Tests the key-value client against the real state machine. */
import { assert, assertEquals, assertInstanceOf, assertRejects, assertThrows } from "@std/assert";
import { MAX_KEY_BYTES, MAX_USER_KEY_BYTES } from "../../../packraft/mod.ts";
import {
  Client,
  ClientClosedError,
  connect,
  RejectedError,
  RequestError,
  RpcClient,
  type Selector,
} from "../../../src/client/mod.ts";
import { SocketTime } from "../../support/client/fake_time.ts";
import { StoreCluster } from "../../support/client/store_cluster.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/client.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** Runs a test with a client connected to an empty store. */
function storeTest(
  name: string,
  run: (client: Client, cluster: StoreCluster) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? name : `${name} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      await using cluster = new StoreCluster();
      await using client = await connect(cluster.addresses);
      await run(client, cluster);
    },
  });
}

const ABSENT = null;
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

storeTest("an entry has the version of the write that set it", async (client) => {
  const { version } = await client.put("colour", "green");
  const entry = await client.get("colour");
  assertEquals([entry?.keyText, entry?.text, entry?.version], ["colour", "green", version]);
  const later = await client.put("colour", "blue");
  assertEquals(later.version > version, true);
  await client.delete("colour");
  assertEquals(await client.get("colour"), undefined);
});

storeTest(
  "an atomic operation commits only if all checks pass, and reports the failed ones",
  async (client) => {
    const created = await client.atomic().check("a", ABSENT).set("a", "1").set("b", "2").commit();
    assertEquals(created.ok, true);
    const { version } = await client.put("b", "3");
    const conflict = await client.atomic()
      .check("a", created.ok ? created.version : ABSENT)
      .check("b", ABSENT)
      .check("c", version)
      .set("a", "changed")
      .commit();
    assertEquals(conflict, { ok: false, failed: [{ key: "b", version }, { key: "c", version: null }] });
    assertEquals((await client.get("a"))?.text, "1");
  },
);

storeTest(
  "sum, min and max update a u64, and any other value rejects the whole operation",
  async (client) => {
    await client.atomic().sum("n", 5n).sum("n", 2n).min("least", 3n).max("n", 100n).commit();
    assertEquals([(await client.get("n"))?.data, (await client.get("least"))?.data], [100n, 3n]);
    await client.put("text", "x");
    const error = await assertRejects(
      () => client.atomic().set("n", "lost").sum("text", 1n).commit(),
      RejectedError,
    );
    golden("sum-of-text", error.message);
    assertEquals([error.reason, error.mayHaveTakenEffect], ["unsupportedValue", false]);
    assertEquals((await client.get("n"))?.data, 100n);
  },
);

storeTest("list() supports pagination, reverse order, limits and ranges", async (client) => {
  const names = Array.from({ length: 25 }, (_, i) => `k/${String(i).padStart(2, "0")}`);
  const all = client.atomic();
  for (const name of ["j", ...names, "l"]) all.set(name, name.toUpperCase());
  await all.commit();
  const listKeys = async (...of: Parameters<Client["list"]>) => {
    return (await client.list(...of).toArray()).map(({ keyText }) => keyText);
  };
  for (const pageSize of [1, 7, 25, 100]) {
    assertEquals(await listKeys({ prefix: "k/" }, { pageSize }), names);
    assertEquals(await listKeys({ prefix: "k/" }, { pageSize, reverse: true }), names.toReversed());
    assertEquals(await listKeys({ prefix: "k/" }, { pageSize, limit: 8 }), names.slice(0, 8));
  }
  assertEquals(
    await listKeys({ prefix: "k/" }, { consistent: true, reverse: true, limit: 3 }),
    names.slice(-3).reverse(),
  );
  assertEquals(await listKeys({ start: "k/03", end: "k/05" }), ["k/03", "k/04"]);
  assertEquals(await listKeys({ prefix: "k/", end: "k/02" }), ["k/00", "k/01"]);
  assertEquals((await listKeys()).length, 27);
  const [first] = await client.list({}, { keysOnly: true, limit: 1 }).toArray();
  assertEquals([first?.keyText, first?.value.length], ["j", 0]);
  assertEquals([await client.count({ prefix: "k/" }), await client.count()], [25, 27]);
});

storeTest(
  "each list page resumes after the previous one despite concurrent writes",
  async (client) => {
    let version = "";
    for (const key of ["a", "b", "c", "d"]) ({ version } = await client.put(key, "1"));
    const list = client.list({}, { consistent: false, pageSize: 2 });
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
        "the watch delivers the deletion that the list missed",
      );
      break;
    }
  },
);

storeTest(
  "a maximum-length versionstamped key can be listed, read, overwritten and deleted",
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

storeTest("watch() rejects a bare key with a hint", (client) => {
  golden("watch-bare-key", assertThrows(() => client.watch("a" as never), RequestError).message);
  return Promise.resolve();
});

storeTest("getRanges() reads several ranges at one version", async (client) => {
  await client.atomic().set("a/1", "x").set("b/1", "y").set("b/2", "z").commit();
  const { version, ranges } = await client.getRanges([{ prefix: "b/" }, { prefix: "c/" }, { prefix: "a/" }]);
  assertEquals(ranges.map((entries) => entries.map(({ text }) => text)), [["y", "z"], [], ["x"]]);
  assertEquals(version >= (ranges[0]?.[0]?.version ?? ""), true);
});

storeTest("a prefix ending in 0xff matches all its keys", async (client) => {
  const keys = [
    Uint8Array.of(1, 0xff),
    Uint8Array.of(1, 0xff, 0xff, 7),
    Uint8Array.of(0xff, 0xff),
    Uint8Array.of(2),
  ];
  for (const key of keys) await client.put(key, "");
  const under = async (...prefix: number[]) => await client.count({ prefix: Uint8Array.from(prefix) });
  assertEquals(
    [await under(1, 0xff), await under(0xff), await under(0xff, 0xff), await under(1)],
    [2, 1, 1, 2],
  );
});

storeTest("deleteRange() deletes thousands of keys", async (client) => {
  for (let page = 0; page < 5; page++) {
    const atomic = client.atomic();
    for (let i = 0; i < 1_000; i++) atomic.set(`x/${page}/${i}`, "");
    await atomic.commit();
  }
  await client.put("y", "");
  assertEquals(await client.deleteRange({ prefix: "x/" }), 5_000);
  assertEquals(await client.count(), 1);
});

storeTest(
  "an invalid range, option or value is rejected and changes nothing",
  async (client) => {
    await client.put("a", "1");
    for (const range of ["b", "", ["b"], [], null, 7, { from: "b", to: "c" }, { prefix: "b", to: "c" }]) {
      await assertRejects(() => client.deleteRange(range as Selector), RequestError, "range", `${range}`);
    }
    const undefinedPrefix = { prefix: undefined };
    golden(
      "undefined-prefix",
      (await assertRejects(() => client.deleteRange(undefinedPrefix), RequestError)).message,
    );
    golden(
      "atomic-undefined-prefix",
      assertThrows(() => client.atomic().deleteRange(undefinedPrefix), RequestError).message,
    );
    for (const options of [{ ttl: 10 }, { expireIn: 10 }]) {
      await assertRejects(
        () => client.put("a", "2", options as { ttlMs?: number }),
        RequestError,
        '"ttlMs"',
      );
    }
    assertEquals(await client.count(), 1);
    for (const value of [NaN, undefined, new Map(), new ArrayBuffer(1), new Uint16Array(1)]) {
      await assertRejects(
        () => client.put("a", value as unknown as string),
        RequestError,
        "value",
        `${value}`,
      );
    }
    assertEquals((await client.get("a"))?.text, "1");
  },
);

storeTest("entries expire according to ttlMs or expiresAt", async (client, cluster) => {
  await client.put("soon", "x", { ttlMs: 1_000 });
  await client.put("at", "x", { expiresAt: new Date(cluster.timeMs + 2_000) });
  assertEquals((await client.get("soon"))?.ttlMs, 1_000);
  assertEquals((await client.get("at"))?.expiresAt?.getTime(), cluster.timeMs + 2_000);
  cluster.pass(1_000);
  assertEquals([await client.get("soon"), (await client.get("at"))?.text], [undefined, "x"]);
  cluster.pass(1_000);
  assertEquals(await client.count(), 0);
});

storeTest("a database uses tuple keys and is separate from the plain keys", async (client) => {
  const users = client.database("users");
  await users.put(["ada", 1], "Ada");
  await users.put(["bob"], Uint8Array.of(1));
  await client.put("plain", "x");
  const entries = await users.list().toArray();
  assertEquals(entries.map(({ keyTuple, data }) => [keyTuple, data]), [
    [["ada", 1], "Ada"],
    [["bob"], Uint8Array.of(1)],
  ]);
  assertEquals(await users.count({ prefix: ["ada"] }), 1);
  assertEquals(await client.count(), 1);
  assertThrows(() => users.atomic().set("[ada", "x"), RequestError, "not valid JSON");
  golden("tuple-key", assertThrows(() => client.atomic().set(["ada"], "x"), RequestError).message);
  assertEquals((await client.databases()).map(({ name, keyCount }) => [name, keyCount]), [["users", 2]]);
  await client.dropDatabase("users");
  assertEquals([await users.count(), (await client.databases()).length, await client.count()], [0, 0, 1]);
});

storeTest("versionstamped keys sort in commit order", async (client) => {
  const { version: first } = await client.put("x", "");
  for (const text of ["one", "two"]) await client.atomic().setVersionstamped("log/", text).commit();
  const log = await client.list({ prefix: "log/" }).toArray();
  assertEquals(log.map(({ text }) => text), ["one", "two"]);
  assertEquals(log.map(({ keyText, version }) => keyText === `log/\x02${version}\0`), [true, true]);
  assertEquals((log[0]?.version ?? "") > first, true);
});

storeTest(
  "a watch delivers each change once and in order across reconnects",
  async (client, cluster) => {
    await client.put("k/0", "before");
    const writer = await connect(cluster.addresses);
    const watch = client.watch({ prefix: "k/", keys: ["other"] });
    const seen: string[] = [];
    const consuming = (async () => {
      for await (const { kind, key, value } of watch) {
        seen.push(`${kind} ${decode(key)} ${decode(value)}`);
        if (decode(key) === "other") return;
      }
    })();
    while (cluster.subscriptionCount === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    const expectedEvents: string[] = [];
    for (let i = 1; i <= 300; i++) {
      await writer.atomic().set(`k/${i}`, `${i}`).set("unwatched", "").delete(`k/${i - 1}`).commit();
      expectedEvents.push(`set k/${i} ${i}`, `deleted k/${i - 1} `);
      if (i % 60 === 0) cluster.nodes[0]?.breakConnections();
    }
    await writer.put("other", "end");
    await consuming;
    assertEquals(seen, [...expectedEvents, "set other end"]);
    writer.close();
  },
);

storeTest("a watch replays the changes after a version and stops on abort", async (client) => {
  const { version } = await client.put("a", "1");
  await client.atomic().set("b", "2").delete("a").commit();
  const controller = new AbortController();
  const seen: string[] = [];
  const watch = client.watch({}, { after: version, signal: controller.signal });
  for await (const { kind, key } of watch) {
    seen.push(`${kind} ${decode(key)}`);
    if (seen.length === 2) setTimeout(() => controller.abort());
  }
  assertEquals(seen, ["set b", "deleted a"]);
  assertEquals(watch.resumeAfter, (await client.get("b"))?.version);
  golden(
    "invalid-version",
    assertThrows(() => client.watch({}, { after: "yesterday" }), RequestError).message,
  );
});

storeTest("a watch after version 0 replays from the first change", async (client, cluster) => {
  await client.put("a", "1");
  const changes = client.watch({}, { after: "0".repeat(20) })[Symbol.asyncIterator]();
  const first = changes.next();
  while (cluster.subscriptionCount === 0) await new Promise((resolve) => setTimeout(resolve, 1));
  await client.put("b", "2");
  const { value: change } = await first;
  await changes.return();
  assertEquals(change && decode(change.key), "a");
});

Deno.test("connect() rejects invalid addresses before sending anything", async () => {
  for (const to of ["", "a b", "host:port", ":9001"]) {
    golden(`address-${JSON.stringify(to)}`, (await assertRejects(() => connect(to), RequestError)).message);
  }
  await assertRejects(() => connect([{ host: "a", port: 1 }] as never), RequestError);
  golden("no-servers", (await assertRejects(() => connect([]), RequestError)).message);
  const error = await assertRejects(() => connect("127.0.0.1:1", { timeoutMs: 50 }));
  assertInstanceOf(error, Error);
});

storeTest(
  "buffered pages are not delivered after the client is closed",
  async (client, cluster) => {
    const page = { type: "QueryResponse", appliedIndex: 1, isAgeKnown: true, ageMs: 0, results: [] } as const;
    cluster.intercept = ({ type }) =>
      type === "QueryRequest" ? [{ ...page, more: true }, { ...page, more: false }] : undefined;
    using reader = new RpcClient({ servers: cluster.nodes.map(({ address }) => address) });
    const pages = reader.queryStream("all");
    await pages.next();
    await Promise.all([reader.ping(), client.put("a", "x")]); // the second page has now arrived
    reader.close();
    await assertRejects(() => pages.next(), ClientClosedError);
  },
);

storeTest("oversized requests and conflicting options are rejected client-side", async (client) => {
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

storeTest("aborting stops a list even if entries are buffered", async (client) => {
  await client.atomic().set("a", "x").set("b", "x").commit();
  const controller = new AbortController();
  const entries = client.list({}, { signal: controller.signal })[Symbol.asyncIterator]();
  await entries.next();
  controller.abort(new RangeError("enough"));
  await assertRejects(() => entries.next(), RangeError, "enough");
});

storeTest(
  "delayed jobs run early or late while a slow clock sets the time, and none is lost",
  async (client, cluster) => {
    const MINUTE_MS = 60_000;
    const queue = client.queue();
    const listReady = () => Array.fromAsync(queue.list("ready"), ({ message }) => message);
    const stepClock = (minutes: number) => {
      cluster.timeMs += minutes * MINUTE_MS;
      cluster.pass(1);
    };
    await queue.enqueue("before", { delayMs: MINUTE_MS });
    stepClock(-10);
    await queue.enqueue("meanwhile", { delayMs: 5 * MINUTE_MS });
    cluster.pass(2 * MINUTE_MS);
    assertEquals(await listReady(), []);
    stepClock(10);
    assertEquals((await listReady()).toSorted(), ["before", "meanwhile"]);
  },
);

storeTest("close() fails a stream that is waiting for its first page", async (_client, cluster) => {
  const servers = cluster.nodes.map(({ address }) => address);
  using reader = new RpcClient({ servers, platform: new SocketTime() });
  cluster.intercept = () => {
    reader.close();
    return "silence";
  };
  await assertRejects(() => reader.queryStream("all").next(), ClientClosedError);
});

storeTest("a check for version 0 does not match an absent key", async (client) => {
  const { ok } = await client.atomic().check("absent", "0".repeat(20)).set("absent", "x").commit();
  assertEquals(ok, false);
});

storeTest("mutating a returned key does not affect pagination", async (client) => {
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

storeTest("getRanges([]) returns the current version", async (client) => {
  const { version } = await client.put("colour", "green");
  assertEquals(await client.getRanges([]), { version, ranges: [] });
});
