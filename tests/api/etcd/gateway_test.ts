/** What the comparison with etcd does not cover: authentication, limits, backpressure and failures. */
import {
  assert,
  assertEquals,
  assertGreaterOrEqual,
  assertLess,
  assertMatch,
  assertNotEquals,
} from "@std/assert";
import { concat } from "@std/bytes";
import { MIN_MEMORY_BYTES } from "../../../src/config/limits.ts";
import { etcdError } from "../../../src/api/etcd/errors.ts";
import { PutRequestSchema } from "../../../src/api/etcd/etcd_pb.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { ApiCluster, TOKENS } from "../../support/api/api_cluster.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { ALL_KEYS, EtcdClient, type Json } from "../../support/api/etcd_client.ts";
import { slowTest } from "../../support/slow.ts";

const key = btoa("app/key");

async function start(stack: AsyncDisposableStack, nodeCount: number, settings = "") {
  const cluster = stack.use(new HttpCluster(nodeCount, settings));
  for (const { id } of cluster.config.nodes) await cluster.start(id);
  const clients = cluster.config.nodes.map(({ httpPort }) =>
    stack.use(new EtcdClient(`http://127.0.0.1:${httpPort}`))
  );
  return { cluster, clients, client: clients[0]! };
}

function assertFails(response: Json, reason: Parameters<typeof etcdError>[0]): void {
  const { code, message } = etcdError(reason);
  assertEquals(response, { code, message });
}

slowTest(
  "a token from Authenticate works on every node, within its scope, until it is removed",
  async () => {
    await using stack = new AsyncDisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
    const admin = { name: "root", role: "admin", token: "root-secret" } as const;
    await writeTokens(path, [admin, {
      name: "app",
      role: "write",
      token: "secret",
      database: "etcd",
      prefix: "app/",
    }]);
    const { cluster, client, clients } = await start(stack, 2, `[access]\ntokens = "${path}"`);
    for (const [name, password] of [["root", "secret"], ["app", "wrong"], ["", ""]]) {
      assertFails(await client.json("auth/authenticate", { name, password }), "wrongPassword");
    }
    assertFails(await client.grpc("kv/range", { key }), "noCredentials");
    assertFails(await client.grpc("kv/range", { key }, { token: "wrong" }), "unauthenticated");
    assertEquals(await client.json("cluster/member/list"), { members: [{ clientURLs: [client.url] }] });
    const { token } = await client.json("auth/authenticate", { name: "app", password: "secret" });
    const { ID } = await client.grpc("lease/grant", { TTL: 999 }, { token });
    const repeated = { token: [token, token] }; // as from python-etcd3
    assertEquals((await client.grpc("lease/timetolive", { ID }, repeated)).ID, ID);
    assertEquals((await client.grpc("lease/timetolive", { ID }, { authorization: token })).ID, ID);
    assertFails(await client.grpc("kv/range", { key }, { authorization: "wrong" }), "unauthenticated");
    for (
      const [method, path] of [["GET", "/v1/whoami"], ["GET", "/metrics"], ["POST", "/db/etcd"]] as const
    ) {
      const response = await cluster.fetch(1, path, { method, headers: { authorization: "root-secret" } });
      await response.body?.cancel();
      assertEquals(response.status, 401, path);
    }
    const outside = [
      { request_put: { key: btoa("other") } },
      { request_range: ALL_KEYS },
      { request_delete_range: ALL_KEYS },
    ];
    for (const client of clients) {
      await client.json("kv/put", { key, lease: ID }, { authorization: token });
      assertEquals((await client.grpc("lease/timetolive", { ID, keys: true }, { token })).keys, [key]);
      assertEquals((await client.grpc("lease/timetolive", { ID: 0 }, { token })).TTL, "-1");
      for (
        const request_txn of [
          { compare: [ALL_KEYS] },
          ...outside.map((operation) => ({ failure: [operation] })),
        ]
      ) {
        assertFails(await client.grpc("kv/txn", { failure: [{ request_txn }] }, { token }), "forbidden");
      }
      assertFails(await client.grpc("kv/compaction", { revision: 1 }, { token }), "forbidden");
    }
    const watch = client.open("watch", { token });
    assertMatch((await watch.call({ create_request: ALL_KEYS })).cancel_reason, /PermissionDenied/);
    assertEquals((await watch.call({ create_request: { key } })).canceled, undefined);
    await writeTokens(path, [admin]);
    assertEquals(await watch.next(), {
      code: 14,
      message: "drafty: the token expired, or was revoked or changed",
    });
    assertFails(await client.grpc("kv/range", { key }, { token }), "unauthenticated");
    for (const action of ["etcd Auth/Authenticate", "etcd KV/Txn", "etcd Watch/Watch"]) {
      assert(cluster.log.count({ action }) > 0, `${action} is audited`);
    }
  },
);

testOnProcesses(
  "a Status probe without credentials logs nothing, and one with a wrong token does",
  async () => {
    await using stack = new AsyncDisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
    await writeTokens(path, [{ name: "root", role: "admin", token: "secret" }]);
    const { cluster, client } = await start(stack, 1, `[access]\ntokens = "${path}"`);
    const countFailures = () => cluster.log.count({ event: "authentication_failed" });
    assert((await client.grpc("maintenance/status")).version);
    assertEquals(countFailures(), 0);
    assertFails(await client.grpc("maintenance/status", {}, { authorization: "wrong" }), "unauthenticated");
    assertEquals(countFailures(), 1);
  },
);

testOnProcesses(
  "a cluster without tokens rejects web pages, and names alternatives to other methods",
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, client } = await start(stack, 1);
    assertEquals((await client.json("kv/put", { key }, { origin: "https://evil.example" })).code, 7);
    assertEquals((await client.grpc("kv/put", { key }, { ":authority": "evil.example" })).code, 7);
    assertEquals((await client.grpc("kv/range", { key })).kvs, undefined);
    assertFails(await client.json("auth/authenticate"), "authenticationOff");
    const hash = await client.grpc("kv/put", {}, { ":path": "/etcdserverpb.Maintenance/Hash" });
    assertEquals(hash.code, 12);
    assertMatch(hash.message, /drafty explain/);
    assertEquals(await client.json("maintenance/hash"), hash);
    assertEquals(Object.keys(await client.grpc("maintenance/alarm")), ["header"]);
    assertEquals(JSON.parse((await cluster.get(1, "/health")).text).health, "true");
    assertMatch((await cluster.get(1, "/metrics")).text, /drafty_http_responses_total\{code="501"\} 2/);
  },
);

slowTest("1.5 MiB values are written, read and watched in fragments", async () => {
  await using stack = new AsyncDisposableStack();
  const { client } = await start(stack, 1);
  const value = btoa("x".repeat(1536 * 1024));
  for (const protocol of ["json", "grpc"] as const) {
    const key = btoa(protocol);
    await client[protocol]("kv/put", { key, value });
    assert((await client[protocol]("kv/range", { key })).kvs[0].value === value);
    assert((await client[protocol]("kv/put", { key, value, prev_kv: true })).prev_kv.value === value);
    assertFails(await client[protocol]("kv/put", { key, value: `${value}AAAA` }), "requestTooLarge");
  }
  const watch = client.open("watch");
  const create_request = { ...ALL_KEYS, prev_kv: true, fragment: true, watch_id: 7 };
  await watch.call({ create_request });
  await client.json("kv/deleterange", ALL_KEYS);
  for (const expected of [true, undefined]) {
    const { fragment, events, watch_id } = await watch.next();
    assertEquals([fragment, events.length, watch_id], [expected, 1, "7"]);
  }
  assertEquals((await watch.call({ create_request })).watch_id, "-1", "the id is in use");
  assertEquals((await watch.call({ cancel_request: { watch_id: 7 } })).canceled, true);
});

slowTest("reads and transactions with large responses do not deadlock", async () => {
  await using stack = new AsyncDisposableStack();
  const { client } = await start(stack, 1, `[limits]\nmemory_bytes = ${MIN_MEMORY_BYTES}`);
  await client.json("kv/put", { key, value: "A".repeat(2_000_000) });
  const reads = Array.from({ length: 8 }, () => client.grpc("kv/range", { key }));
  const transactions = Array.from(
    { length: 3 },
    () => client.grpc("kv/txn", { success: [{ request_range: { key } }] }),
  );
  for (const { message } of await Promise.all([...reads, ...transactions])) assertEquals(message, undefined);
});

testOnProcesses(
  "a watch or stream beyond its token's limit is rejected, and the others continue",
  async () => {
    await using stack = new AsyncDisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
    const token = "secret";
    await writeTokens(path, [{ name: "app", role: "write", token }]);
    const { client } = await start(
      stack,
      1,
      `[access]\ntokens = "${path}"\n[limits]\ntoken_percent = 1\nmemory_bytes = ${MIN_MEMORY_BYTES}`,
    );
    const watch = client.open("watch", { token });
    let response = await watch.call({ create_request: { key, watch_id: 1 } });
    while (!response.canceled) response = await watch.call({ create_request: { key: btoa("idle") } });
    assertMatch(response.cancel_reason, /ResourceExhausted.*too many requests/);
    for (const path of ["watch", "lease/keepalive"]) {
      assertFails(
        await client.open(path, { token }).next(),
        "overloaded",
      );
    }
    await client.grpc("kv/put", { key }, { token });
    assertEquals((await watch.next()).watch_id, "1");
  },
);

slowTest(
  "a revision beyond a token's allowance reaches its watchers whole, as do its previous values",
  async () => {
    await using stack = new AsyncDisposableStack();
    const path = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
    const headers = { authorization: "Bearer secret" };
    await writeTokens(path, [{ name: "app", role: "write", token: "secret" }]);
    const { client } = await start(stack, 1, `[access]\ntokens = "${path}"\n[limits]\ntoken_percent = 1`);
    for (let i = 0; i < 40; i++) {
      const put = { key: btoa(`${i}`), value: "A".repeat(120_000) };
      assertEquals((await client.json("kv/put", put, headers)).message, undefined);
    }
    const create_request = { ...ALL_KEYS, prev_kv: true };
    const watch = client.open("watch", headers);
    await watch.call({ create_request });
    const { body } = await fetch(`${client.url}/v3/watch`, {
      method: "POST",
      body: JSON.stringify({ create_request }),
      headers,
    });
    const { kvs } = await client.json("kv/range", ALL_KEYS, headers);
    const readJsonWatch = async () => {
      let text = "";
      for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
        if ((text += chunk).endsWith("]}}\n")) break;
      }
      return JSON.parse(text.split("\n")[1]!).result;
    };
    // The allowance fits one page, so whichever of these goes first would be evicted if it were left unread.
    const [{ responses }, ...messages] = await Promise.all([
      client.grpc("kv/txn", { success: [{ request_delete_range: create_request }] }, headers),
      watch.next(),
      readJsonWatch(),
    ]);
    assertEquals(responses?.length, 1);
    const watched = messages
      .map(({ events }) => events.map(({ prev_kv }: Json) => prev_kv));
    assertEquals(kvs.length, 40);
    for (const each of [responses[0].response_delete_range.prev_kvs, ...watched]) {
      assert(
        JSON.stringify(each) === JSON.stringify(kvs),
      );
    }
  },
);

slowTest("a serializable read sees the writes that its node has acknowledged", async () => {
  await using stack = new AsyncDisposableStack();
  for (const client of (await start(stack, 2)).clients) {
    for (let i = 0; i < 10; i++) {
      const { header } = await client.grpc("kv/put", { key });
      assertEquals(
        (await client.grpc("kv/range", { key, serializable: true })).kvs[0].mod_revision,
        header.revision,
      );
    }
  }
});

slowTest(
  "a slow watcher costs bounded memory, and progress matches exactly what it has received",
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, client } = await start(stack, 1);
    const readPoolBytes = async () =>
      Number(/used_bytes\{pool="responses"\} (\d+)/.exec((await cluster.get(1, "/metrics")).text)![1]);
    const watch = client.open("watch");
    for (const each of [key, key, btoa("idle")]) await watch.call({ create_request: { key: each } });
    for (let i = 0; i < 25; i++) await client.json("kv/put", { key, value: "A".repeat(80_000) });
    assertLess(await readPoolBytes(), 1_000_000);
    let acknowledged = 26;
    let progressCount = 0;
    const writers = Array.from({ length: 4 }, async () => {
      while (progressCount < 30) {
        acknowledged = Number((await client.json("kv/put", { key })).header.revision);
      }
    });
    void Promise.allSettled(writers); // their connection errors must not hide a failed assertion
    for (const received = [1, 1]; progressCount < 30; progressCount++) {
      const minRevision = acknowledged;
      let response = await watch.call({ progress_request: {} });
      for (; response.watch_id !== "-1"; response = await watch.next()) {
        for (const { kv } of response.events) {
          assertEquals(
            Number(kv.mod_revision),
            ++received[response.watch_id ?? 0]!,
          );
        }
      }
      const revision = Number(response.header.revision);
      assertEquals(received, [revision, revision]);
      assertGreaterOrEqual(revision, minRevision);
    }
    await Promise.all(writers);
    client[Symbol.dispose]();
    await eventually("the pool to be empty", WAIT_TIMEOUT_MS, async () => await readPoolBytes() === 0);
  },
);

slowTest(
  "without a leader, only watches that require one end, and serializable reads work",
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, client } = await start(stack, 2);
    await client.grpc("kv/put", { key });
    const strict = client.open("watch", { hasleader: "true" });
    const patient = client.open("watch");
    await strict.call({ create_request: { key } });
    await patient.call({ create_request: { key, progress_notify: true } });
    await cluster.stop(2);
    assertEquals((await client.grpc("kv/range", { key }, { "grpc-timeout": "1S" })).code, 14);
    const isLeaderless = async () => (await client.grpc("maintenance/status")).leader === undefined;
    await eventually("node 1 to have no leader", WAIT_TIMEOUT_MS, isLeaderless);
    const early = client.grpc("kv/put", { key }, { hasleader: "true" });
    const snapshot = client.grpc("maintenance/snapshot");
    const resumed = client.open("watch");
    assertEquals((await resumed.call({ create_request: { key, start_revision: 2 } })).created, true);
    assertEquals((await resumed.next()).events[0].kv.mod_revision, "2");
    assertFails(await strict.next(), "noLeader");
    assertFails(await early, "noLeader");
    assertFails(await client.grpc("kv/put", { key }, { hasleader: "true" }), "noLeader");
    assertEquals((await resumed.call({ create_request: { key } })).created, true);
    assertEquals((await resumed.call({ progress_request: {} })).header.revision, "2");
    assert((await snapshot).blob);
    assertMatch(cluster.log.lines().join("\n"), /no quorum: saving an etcd snapshot .* revision 2,/);
    assertEquals((await client.grpc("kv/range", { key, serializable: true })).count, "1");
    assertEquals((await cluster.get(1, "/health")).status, 503);
    await cluster.start(2, { newCluster: false });
    let response = await patient.next();
    assertEquals([response.header.revision, response.events], ["2", undefined]);
    await client.grpc("kv/put", { key });
    while (response.events === undefined) response = await patient.next();
    assertEquals(response.events[0].kv.mod_revision, "3");
  },
);

slowTest(
  "a write that requires a leader times out rather than report none, once it is proposed",
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, client } = await start(stack, 2);
    const { ID: lease } = await client.grpc("lease/grant", { TTL: 600 });
    const headers = { hasleader: "true" };
    await client.grpc("lock/lock", { name: btoa("lock") });
    const lock = client.grpc("lock/lock", { name: btoa("lock"), lease }, headers);
    await client.waitForQueue("lock", 2);
    await cluster.stop(2);
    assertFails(await lock, "timeout");
  },
);

slowTest("a node that is behind because it cannot write sends clients to the others", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, clients } = await start(stack, 3);
  await cluster.untilReady();
  const [client, other] = clients as [EtcdClient, EtcdClient];
  const watch = client.open("watch", { hasleader: "true" });
  await watch.call({ create_request: { key: btoa("idle") } });
  const jsonWatch = (await cluster.fetch(1, "/v1/watch/idle")).text();
  Deno.renameSync(`${cluster.directory}/1`, `${cluster.directory}/moved`);
  // A node that cannot persist a new term gets no more entries.
  await eventually("node 1 to fall behind", WAIT_TIMEOUT_MS, async () => {
    await other.grpc("kv/put", { key });
    const { leader } = await other.grpc("maintenance/status");
    await other.grpc("maintenance/transfer-leadership", { targetID: leader === "2" ? 3 : 2 });
    return (await client.grpc("kv/range", { key })).code !== undefined;
  });
  assertFails(await watch.next(), "cannotServe");
  assertMatch(await jsonWatch, /event: error/);
  const put = { request_put: { key: btoa("rejected") } };
  for (
    const [path, request] of [
      ["kv/range", { key }],
      ["kv/range", { key, serializable: true }],
      ["kv/txn", { success: [put, { request_range: { key } }] }],
      ["watch", { create_request: { key } }],
      ["lock/lock", { name: btoa("rejected") }],
    ] as const
  ) assertFails(await client.grpc(path, request, { hasleader: "true" }), "cannotServe");
  const snapshot = await client.grpc("maintenance/snapshot");
  assertEquals(snapshot.code, 9);
  assertMatch(snapshot.message, /another node: .*disk is full or hung/);
  assertEquals((await cluster.get(1, "/v1/kv/any")).status, 503);
  assert((await client.grpc("kv/put", { key }, { hasleader: "true" })).header);
  assertEquals((await other.grpc("kv/range", ALL_KEYS)).count, "1");
  Deno.renameSync(`${cluster.directory}/moved`, `${cluster.directory}/1`);
});

slowTest(
  "a burst of large puts on one connection waits through flow control, and none fails",
  async () => {
    await using stack = new AsyncDisposableStack();
    const { client } = await start(stack, 1, `[limits]\nmemory_bytes = ${MIN_MEMORY_BYTES}`);
    const http = stack.use(Deno.createHttpClient({ http1: false, http2: true }));
    const body = concat([
      ...GRPC.encode(PutRequestSchema, { key, value: new Uint8Array(300_000) }, false).parts,
    ]);
    await Promise.all(Array.from({ length: 160 }, async () => {
      const init = { method: "POST", client: http, headers: GRPC.headers, body: ReadableStream.from([body]) };
      await (await fetch(`${client.url}/etcdserverpb.KV/Put`, init)).bytes();
    }));
    assertEquals((await client.grpc("kv/range", { key })).header.revision, "161");
  },
);

slowTest("without a quorum, a read is not denied, which etcdctl would take for healthy", async () => {
  await using cluster = await ApiCluster.start(2);
  await writeTokens(cluster.tokensFile, [...TOKENS, {
    name: "monitor",
    role: "monitor",
    token: "monitor-token",
  }]);
  const readHealth = async (as: string, timeout = "20S") => {
    const call = { as, json: { key: btoa("health") }, headers: { "grpc-timeout": timeout } };
    return (await cluster.json("POST /v3/kv/range", call)).code;
  };
  const denied = etcdError("forbidden").code;
  await eventually("the new token", WAIT_TIMEOUT_MS, async () => await readHealth("monitor") === denied);
  assertEquals(await readHealth("shop"), denied);
  await cluster.stop(2);
  for (const as of ["monitor", "shop"]) assertNotEquals(await readHealth(as, "200m"), denied, as);
});
