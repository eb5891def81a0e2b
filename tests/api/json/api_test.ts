/** The guarantees and limits of the JSON API, on real nodes. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect, encodeV8, type Lock } from "../../../src/client/mod.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { readToEnd, testOnLoopback } from "../../support/loopback.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { ApiCluster, type Call, readChanges, TOKENS } from "../../support/api/api_cluster.ts";
import { toUtf16 } from "../../support/formats/text_encodings.ts";
import { slowTest } from "../../support/slow.ts";

function setAll(cluster: ApiCluster, keys: readonly unknown[], db = "") {
  return cluster.json(`POST /v1/txn${db && `?db=${db}`}`, {
    json: { writes: keys.map((set) => ({ set, value: "x" })) },
  });
}

async function listPages(cluster: ApiCluster, query: string, call?: Call): Promise<unknown[][]> {
  const pages = [];
  for (let cursor = ""; cursor !== null;) {
    const page = await cluster.json(`GET /v1/kv?${query}&cursor=${cursor}`, call);
    pages.push([...page.entries.map(({ key }: { key: unknown }) => key), ...page.folders ?? []]);
    cursor = page.cursor;
  }
  return pages;
}

async function waitForEmptyPools(cluster: ApiCluster): Promise<void> {
  await eventually("the memory pools to be released", WAIT_TIMEOUT_MS, async () => {
    const metrics = await (await cluster.send("GET /metrics")).text();
    return metrics.match(/pool="(responses|watches)"} 0$/gm)?.length === 2;
  });
}

slowTest(
  "an idempotent write applies once across nodes, failover and restarts, per identity",
  async () => {
    await using cluster = await ApiCluster.start(3);
    const nodes = [1, 2, 3];
    const sell = (node: number, as = "shop", u64 = 1) =>
      cluster.json("POST /v1/txn", {
        node,
        as,
        headers: { "idempotency-key": "k" },
        json: { writes: [{ sum: "shop/sold", u64 }] },
      });
    const [first, ...concurrent] = await Promise.all([...nodes, ...nodes].map((node) => sell(node)));
    assertEquals([first.sums, concurrent], [["1"], Array(5).fill(first)]);
    for (const node of nodes) await cluster.json("POST /v1/snapshot", { node });
    const { leader } = await cluster.json("GET /v1/members");
    await cluster.stop(leader);
    assertEquals(await sell(leader % 3 + 1), first);
    await Promise.all(nodes.map((node) => cluster.stop(node)));
    await Promise.all(nodes.map((node) => cluster.startWithTokens(node)));
    assertEquals(await sell(leader), first);
    assertEquals((await sell(1, "shop", 5)).code, "idempotencyKeyReused");
    assertEquals((await sell(1, "admin")).sums, ["2"]);
  },
);

slowTest("a fenced transaction needs the lock's holder, and the right to read that lock", async () => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  const [own, foreign] = [await client.lock("shop/leader"), await client.lock("leader")];
  const sell = ({ name, fencingToken }: Lock, idempotencyKey: string) =>
    cluster.json("POST /v1/txn", {
      as: "shop",
      headers: { "idempotency-key": idempotencyKey },
      json: { fence: { lock: name, fencing_token: fencingToken }, writes: [{ sum: "shop/sold", u64: 1 }] },
    });
  const first = await sell(own, "a");
  await own.release();
  assertEquals([first.sums, await sell(own, "a")], [["1"], first]);
  const { code, reason, outcome } = await sell(own, "b");
  assertEquals([code, reason, outcome], ["rejected", "lockNotHeld", "not_done"]);
  assertEquals((await sell(foreign, "c")).code, "forbidden");
});

slowTest("a watch resumes inside a transaction on another node, and ends at shutdown", async () => {
  await using cluster = await ApiCluster.start(2);
  const watch = await cluster.send("GET /v1/watch");
  const open = await cluster.send("GET /v1/watch/none");
  const { version } = await setAll(cluster, ["a", "b", "c"]);
  const [{ id = "" } = {}] = await readChanges(watch, 1);
  await cluster.json("PUT /v1/kv/d?ttl=1ms");
  const rest = await readChanges(
    await cluster.send("GET /v1/watch", { node: 2, headers: { "last-event-id": id } }),
    4,
  );
  assertEquals(rest.map(({ data }) => `${data.kind} ${data.key}`), ["set b", "set c", "set d", "expired d"]);
  assertEquals([id, rest[1]?.id], [`${version}-1`, version]);
  await cluster.stop(1);
  assertEquals(await readChanges(open, 1), []);
});

slowTest("large values shorten pages, reach a slow watcher, and leave no memory charged", async () => {
  await using cluster = await ApiCluster.start(1, "watch_buffer_bytes = 4194304");
  const { version } = await cluster.json("PUT /v1/kv/0");
  const keys = [..."0123456789"];
  const fill = async () => {
    for (const key of keys) await cluster.json(`PUT /v1/kv/${key}`, { body: "x".repeat(300_000) });
  };
  await fill();
  const changes = await readChanges(await cluster.send(`GET /v1/watch?after=${version}`), keys.length);
  assertEquals(changes.map(({ data }) => [data.key, data.value.length]), keys.map((key) => [key, 300_000]));
  assertEquals((await listPages(cluster, "limit=1000")).map((page) => page.join("")), [
    "01",
    "23",
    "45",
    "67",
    "89",
  ]);
  const watch = await cluster.send("GET /v1/watch?preview=1");
  await cluster.json("POST /v1/txn", {
    json: { writes: keys.map((set) => ({ set, value: "x".repeat(100_000) })) },
  });
  assertEquals((await readChanges(watch, keys.length)).map(({ data }) => data.key), keys);
  await fill();
  assertEquals((await cluster.json(`GET /v1/watch?after=${version}`)).code, "compacted");
  for (const path of ["kv/0", "watch"]) {
    assertEquals(await (await cluster.send(`HEAD /v1/${path}`)).text(), "");
  }
  await waitForEmptyPools(cluster);
});

testOnLoopback("cursors visit each key and folder once, in both directions", async () => {
  await using cluster = await ApiCluster.start();
  await setAll(cluster, [
    "a",
    "a/",
    "shop/1",
    "shop/x/1",
    { hex: "ff" },
    ...Array.from({ length: 250 }, (_, i) => `a/${i}`),
  ]);
  await setAll(cluster, [["a"], ["a", 1], ["a", 2, true], ["a\0", 1]], "d");
  const expected = {
    "delimiter=/": ["a", "a/", "shop/", { hex: "ff" }],
    "delimiter=%ff&start=t": [{ hex: "ff" }],
    "prefix=shop/": ["shop/1", "shop/x/1"],
    "prefix=shop/&delimiter=/": ["shop/1", "shop/x/"],
    "search=99": ["a/199", "a/99"],
    "db=d&search=2": [["a", 2, true]],
    "db=d&search=a/1": [["a", 1]],
    "db=d&search=%22a%22,1": [["a", 1]],
    "start=b&end=a": [],
    "db=d&delimiter=/": [["a"], ["a"], ["a\0"]],
    "db=d&delimiter=/&prefix=a/": [["a", 1], ["a", 2]],
  };
  for (const [query, items] of Object.entries(expected)) {
    const call = { as: query.includes("shop") ? "shop" : "reader" };
    assertEquals((await listPages(cluster, `${query}&limit=1`, call)).flat(), items, query);
    assertEquals((await listPages(cluster, `${query}&limit=1&reverse`, call)).flat().reverse(), items, query);
  }
});

testOnLoopback("every kind of value can be copied through a raw body and through JSON", async () => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  const db = client.database("d");
  const values = [
    ...["é", "\ud800", null, { a: [1] }, new Map([[1n, new Date(0)]])].map((data) => ({
      value: encodeV8(data),
      encoding: "v8",
    })),
    { value: new Uint8Array(8).fill(255), encoding: "u64" },
    { value: Uint8Array.of(0, 255), encoding: "bytes" },
  ];
  for (const value of values) {
    await db.put([1n, Uint8Array.of(255)], value);
    const get = 'GET /v1/kv/[{"bigint":"1"},{"hex":"ff"}]?db=d';
    const raw = await cluster.send(get);
    await cluster.json(`PUT /v1/kv/raw?db=d&as=${raw.headers.get("drafty-value-type")}`, {
      body: await raw.bytes(),
    });
    const entry = await cluster.json(`${get}&format=entry`);
    const field = { value: entry.value, json: entry.json, u64: entry.u64, v8: entry.v8 };
    await cluster.json("POST /v1/txn?db=d", { json: { writes: [{ set: ["json"], ...field }] } });
    for (const copy of await db.getMany([["raw"], ["json"]])) {
      assertEquals<unknown>({ value: copy?.value, encoding: copy?.encoding }, value);
    }
  }
});

testOnLoopback("a put sets a deadline or keeps it, and with_v8 returns the stored bytes", async () => {
  await using cluster = await ApiCluster.start();
  const deadline = "2099-01-01T00:00:00.000Z";
  await cluster.json(`PUT /v1/kv/a?db=d&expires_at=${deadline}`, { body: "old" });
  await cluster.json("PUT /v1/kv/a?db=d&keep_expiry=true", { body: "new" });
  const { json, v8, expires_at } = await cluster.json("GET /v1/kv/a?db=d&format=entry&with_v8=true");
  assertEquals([json, v8, expires_at], ["new", encodeV8("new").toHex(), deadline]);
});

testOnLoopback("keep_expiry never creates a key in place of one that has expired", async () => {
  await using cluster = await ApiCluster.start();
  await cluster.json("PUT /v1/kv/a?ttl=1ms");
  const isGone = async () => (await cluster.json("GET /v1/kv/a?format=entry")).code === "notFound";
  await eventually("the key to expire", WAIT_TIMEOUT_MS, isGone);
  const codes = [];
  for (const headers of [{}, { "if-none-match": "*" }, { "if-match": "*" }] as Record<string, string>[]) {
    codes.push((await cluster.json("PUT /v1/kv/a?keep_expiry=true", { headers })).code);
  }
  assertEquals(codes, ["notFound", "notFound", "conditionFailed"]);
  assertEquals((await cluster.json("GET /v1/kv/a")).code, "notFound");
});

testOnLoopback("a JSON body may have a UTF-8 mark, and any other encoding is named", async () => {
  await using cluster = await ApiCluster.start();
  const text = '{"writes":[{"set":"a","value":"é"}]}\r\n';
  const utf32 = (text: string) => new Uint8Array(Uint32Array.from(text, (c) => c.charCodeAt(0)).buffer);
  for (const line of ["POST /v1/txn", "PUT /v1/kv/b?as=json"]) {
    const send = async (body: Uint8Array) => (await cluster.json(line, { body: body.slice() })).error;
    assertEquals(await send(new TextEncoder().encode(`\ufeff${text}`)), undefined);
    for (const marked of [text, `\ufeff${text}`]) {
      assertMatch(await send(toUtf16(marked)), /is UTF-16; convert it to UTF-8/);
      assertMatch(await send(toUtf16(marked, false)), /is UTF-16;/);
      assertMatch(await send(utf32(marked)), /is UTF-32;/);
    }
    assertMatch(await send(Uint8Array.from(text, (c) => c.charCodeAt(0))), /is not valid UTF-8; convert/);
  }
  const { entries } = await cluster.json("GET /v1/kv");
  assertEquals(entries.map(({ value }: { value: string }) => value), ["é", text]);
});

testOnLoopback("malformed requests are rejected and write nothing", async () => {
  await using cluster = await ApiCluster.start();
  const nested = "[".repeat(100_000) + "]".repeat(100_000);
  const requests: [string, Call?][] = [
    ["PUT /v1/kv/"],
    ["PUT /v1/kv/%f"],
    [`PUT /v1/kv/${"a".repeat(3_000)}`],
    ["PUT /v1/kv/a?ttl=0s"],
    ["PUT /v1/kv/a?ttl=1s&keep_expiry"],
    ["PUT /v1/kv/a?ttl=1s&expires_at=2099-01-01T00:00:00Z"],
    ["PUT /v1/kv/a?expires_at=tomorrow"],
    ["PUT /v1/kv/a?db=a&db=b"],
    ["POST /v1/txn", { body: '{"writes":[],"writes":[{"set":"a","value":""}]}' }],
    ["PUT /v1/kv/[null]?db=d"],
    ["PUT /v1/kv/77?db=d&key_encoding=hex"],
    ["PUT /v1/kv/a?as=json", { body: nested }],
    ["PUT /v1/kv/a", { headers: { "idempotency-key": "" } }],
    ["PUT /v1/kv/a", { headers: { "if-match": '"a", "b"' } }],
    ["GET /v1/kv?limit=1001"],
    [`GET /v1/kv?cursor=${"aa".repeat(2_100)}`],
    ["GET /v1/watch?after=7x"],
    ["GET /v1/kv?at=0"],
    ["POST /v1/touch/a"],
    ["POST /v1/increment/a", { body: "5" }],
    ["POST /v1/txn", { body: `{"writes":[{"set":${nested}}]}` }],
    ["POST /v1/txn", { json: { writes: [{ delete: ["a"] }] } }],
    ["POST /v1/txn", { json: { writes: Array(1_001).fill({ delete: "a" }) } }],
    ["POST /v1/txn", { json: { writes: [{ delete: "a" }] }, headers: { "if-match": "*" } }],
    ["POST /v1/members", { json: { node: 2, host: { toString: 1 }, peer_port: 1, client_port: 2 } }],
    ["POST /v1/snapshot", { json: { node: "1" } }],
  ];
  for (const [line, call] of requests) {
    assertEquals((await cluster.json(line, call)).code, "badRequest", line);
  }
  assertEquals(await listPages(cluster, ""), [[]]);
});

slowTest("roles and scopes apply, and denials are audited without the key", async () => {
  await using cluster = await ApiCluster.start();
  await setAll(cluster, [["a"]], "hidden");
  const denied = {
    shop: [
      "GET kv/hidden",
      "PUT kv/hidden",
      "GET kv",
      "GET kv?delimiter=/",
      "GET watch",
      "GET locks",
      "GET queues/mail/stats",
      "GET queues/mail/messages?state=failed",
      "POST queues/mail/claim",
      "POST queues/mail/purge",
      "POST queues/mail/retry-all",
    ],
    reader: [
      "DELETE kv/a",
      "POST txn",
      "POST queues/mail/claim",
      "GET leases",
      "POST transfer",
      "DELETE members/1",
    ],
  };
  for (const [as, lines] of Object.entries(denied)) {
    for (const line of lines) {
      const json = line.endsWith("/purge") ? { state: "all" } : undefined;
      assertEquals((await cluster.json(line.replace(" ", " /v1/"), { as, json })).code, "forbidden", line);
    }
  }
  assertEquals((await cluster.json("GET /v1/databases", { as: "shop" })).databases, [{
    db: null,
    keys: null,
    bytes: null,
    history: null,
  }]);
  assert(cluster.log.count({ text: /shop .*GET \/v1\/kv\/{key}/ }) > 0);
  assertEquals(cluster.log.count({ text: /hidden/ }), 0);
  await cluster.json("GET /v1/leases");
  assertEquals(cluster.log.count({ text: /administrative action: admin .*leases/ }), 1);

  const watch = await cluster.send("GET /v1/watch?prefix=shop/", { as: "shop" });
  await writeTokens(cluster.tokensFile, TOKENS.slice(0, 1));
  assertEquals(await readChanges(watch, 1), [], "revoking the token ends its watch");
  await waitForEmptyPools(cluster);
});

testOnLoopback("one token cannot take all watches, and its requests wait for its share", async () => {
  await using cluster = await ApiCluster.start(1, "[limits]\ntoken_percent = 1\nmemory_bytes = 184549376");
  using client = Deno.createHttpClient({ http1: false, http2: true });
  const send = (path: string, init: RequestInit = {}) =>
    cluster.fetch(1, path, { ...init, ...{ client }, headers: { authorization: "Bearer shop-token" } });
  const watches = [];
  do watches.push(await send("/v1/watch/shop/a")); while (watches.at(-1)?.ok && watches.length < 100);
  assertEquals((await watches.pop()?.json()).code, "overloaded");
  for (const watch of watches) await watch.body?.cancel();
  // The first overview takes two polls, so these requests overlap.
  const codes = await Promise.all(
    Array.from({ length: 100 }, async () => (await (await send("/v1/explain")).json()).code),
  );
  assertEquals(new Set(codes), new Set([undefined]));
  assertEquals((await (await send("/v1/whoami")).json()).name, "shop");
});

testOnLoopback(
  "an open cluster serves curl and its own pages, but not other origins or host names",
  async () => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    const send = async (line: string, header: string) => {
      using connection = await Deno.connect({
        hostname: "127.0.0.1",
        port: cluster.config.nodes[0]?.httpPort ?? 0,
      });
      const host = header.startsWith("host") ? "" : "host: localhost\r\n";
      await connection.write(
        new TextEncoder().encode(`${line} HTTP/1.1\r\n${host}${header}\r\nconnection: close\r\n\r\n`),
      );
      const response = new TextDecoder().decode(await readToEnd(connection));
      assert(!/access-control-allow/i.test(response));
      return Number(response.split(" ")[1]);
    };
    const browser = "user-agent: Mozilla/5.0";
    for (
      const header of [
        "user-agent: curl/8",
        "sec-fetch-site: same-origin",
        `${browser}\r\nx-requested-with: drafty`,
      ]
    ) {
      assertEquals(await send("GET /v1/kv", header), 200, header);
    }
    const forged = [
      "sec-fetch-site: cross-site",
      "sec-fetch-site: same-site",
      "origin: null",
      // Browsers add Basic credentials, and Android's WebView its package name, without a preflight.
      `${browser}\r\nauthorization: Basic YTpi\r\nx-requested-with: com.example`,
      "host: rebound.example\r\nsec-fetch-site: same-origin\r\nx-requested-with: drafty",
    ];
    for (const header of forged) {
      for (
        const line of ["GET /v1/kv", "HEAD /v1/kv/a", "GET /v1/watch", "POST /v1/txn", "POST /v1/snapshot"]
      ) {
        assertEquals(await send(line, header), 403, `${line} ${header}`);
      }
      for (const path of ["/", "/kv/snapshot_read", "/kv/watch", "/db/a/kv/atomic_write"]) {
        assertEquals([await send(`POST ${path}`, header), await send(`OPTIONS ${path}`, header)], [401, 405]);
      }
      assertEquals(await send("OPTIONS /v1/txn", header), 405);
    }
  },
);

testOnLoopback("reads of history are paged by size and limited to the token's scopes", async () => {
  await using cluster = await ApiCluster.start();
  const body = "x".repeat(300_000);
  for (const key of ["a", "a", "a", "b/1", "c"]) await cluster.json(`PUT /v1/kv/${key}?db=etcd`, { body });
  await cluster.json("DELETE /v1/kv/b/1?db=etcd");
  assertEquals(await listPages(cluster, "db=etcd&at=6"), [["a", "b/1"], ["c"]]);
  assertEquals(await listPages(cluster, "db=etcd&at=6&reverse&limit=1"), [["c"], ["b/1"], ["a"]]);
  assertEquals(await listPages(cluster, "db=etcd&at=5&delimiter=/"), [["a", "b/"]]);
  for (const [revision, expected] of [[7, [4, 3, true]], [2, [2, false]]]) {
    const { entries, more } = await cluster.json(`GET /v1/history/a?db=etcd&revision=${revision}`);
    assertEquals([...entries.map((entry: { mod_revision: number }) => entry.mod_revision), more], expected);
  }
  for (const path of ["history/a", "kv/a", "kv"]) {
    assertEquals(
      (await cluster.json(`GET /v1/${path}?db=etcd&${path.startsWith("history") ? "revision" : "at"}=2`, {
        as: "shop",
      })).code,
      "forbidden",
    );
  }
});
