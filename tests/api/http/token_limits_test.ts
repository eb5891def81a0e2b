/** Per-token limits and lease administration on a real node. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { encodePacket, PacketReader } from "../../../packraft/mod.ts";
import {
  Client,
  FailedPreconditionError,
  ForbiddenError,
  RpcCalls,
  RpcClient,
  runtimePlatform,
  UnauthenticatedError,
} from "../../../src/client/mod.ts";
import { MIN_MEMORY_BYTES } from "../../../src/config/mod.ts";
import { deriveDatabaseId } from "../../../src/api/kv_connect/mod.ts";
import { descriptorProblem, testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { run, successText } from "../../support/cli/capture.ts";
import { encodeStoreQuery } from "../../support/kv/store_commands.ts";
import { EtcdClient } from "../../support/api/etcd_client.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { fromHex, WATCH_A } from "../../support/api/test_gateway.ts";
import { type Token, writeTokens } from "../../support/api/token_files.ts";
import { slowTest } from "../../support/slow.ts";

const ADMIN: Token = { name: "operator", role: "admin", token: "drafty_operator" };
const SHOP: Token = { name: "shop", role: "write", token: "drafty_shop" };
const GUEST: Token = { name: "guest", role: "write", token: "drafty_guest" };

async function startNode(limits = "") {
  const stack = new AsyncDisposableStack();
  const folder = Deno.makeTempDirSync({ prefix: "drafty-token-limits-" });
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const tokensFile = `${folder}/tokens.toml`;
  const adminFile = `${folder}/admin.token`;
  await writeTokens(tokensFile, [ADMIN, SHOP, GUEST]);
  Deno.writeTextFileSync(adminFile, ADMIN.token, { mode: 0o600 });
  const cluster = stack.use(new HttpCluster(1, `[access]\ntokens = "${tokensFile}"\n[limits]\n${limits}`));
  await cluster.start(1);
  const { servers } = cluster;
  // An attempt that times out during a stall closes its connection, and with it the watches that a test counts.
  const timeouts = { timeoutMs: WAIT_TIMEOUT_MS, attemptTimeoutMs: WAIT_TIMEOUT_MS };
  const connect = ({ token }: Token) =>
    stack.adopt(
      new RpcCalls(new RpcClient({ servers, token, ...timeouts }), runtimePlatform()),
      (calls) => calls.close(),
    );
  const first = connect(ADMIN);
  await first.version();
  await first.close();
  return {
    cluster,
    tokensFile,
    connect,
    cli: (...args: string[]) =>
      run(...args, "--server", `127.0.0.1:${servers[0]?.port}`, "--token-file", adminFile, "--timeout", "1m"),
    async metrics(...names: string[]) {
      const response = await cluster.fetch(1, "/metrics", {
        headers: { authorization: `Bearer ${ADMIN.token}` },
      });
      const samples = Object.fromEntries((await response.text()).split("\n").map((line) => line.split(" ")));
      return names.map((name) => Number(samples[`drafty_${name}`]));
    },
    /** Uses a bare socket, because the client library retries a rejected connection until its timeout. */
    async tryOpenWatchConnection({ token }: Token) {
      const socket = stack.use(await Deno.connect({ hostname: "127.0.0.1", port: servers[0]?.port ?? 0 }));
      const query = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 0 });
      const hello = { type: "HelloRequest", clusterId: "", clusterUid: "", levels: [], token } as const;
      const reader = new PacketReader();
      const buffer = new Uint8Array(4_096);
      for (const message of [hello, { type: "SubscribeRequest", query } as const]) {
        await socket.write(encodePacket({ family: "request", envelope: { transactionId: "t" }, message }));
        reader.push(buffer.slice(0, await socket.read(buffer) ?? 0));
        const response = reader.next()?.message;
        if (response?.type !== "ErrorResponse") continue;
        assertEquals(response.reason, "tooManyConnections");
        return false;
      }
      return true;
    },
    async postKv({ token }: Token, call: string, bodyHex: string) {
      const headers = {
        authorization: `Bearer ${token}`,
        "x-denokv-version": "3",
        "x-denokv-database-id": await deriveDatabaseId(cluster.config.clusterId),
      };
      const response = await cluster.fetch(1, `/kv/${call}`, {
        method: "POST",
        headers,
        body: fromHex(bodyHex),
      });
      stack.defer(() => response.body?.cancel().catch(() => {}));
      return response.status;
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

async function watchPrefix(calls: RpcCalls) {
  const ranges = [{ from: Uint8Array.of(1), before: Uint8Array.of(2) }];
  const watch = calls.subscribe({ database: "", keys: [], ranges, afterVersion: 0 }, { serverIndex: 0 });
  await watch.next();
  return watch;
}

testOnProcesses("a token leaves client connections to other tokens, admins and health checks", async () => {
  await using node = await startNode("client_connections = 16");
  const fill = async (token: Token) => {
    let count = 0;
    while (await node.tryOpenWatchConnection(token)) count++;
    return count;
  };
  assertEquals([await fill(GUEST), await fill(SHOP)], [12, 3]);
  await node.connect(ADMIN).version();
  assertEquals((await node.cluster.get(1, "/readyz")).status, 200);
});

slowTest("a token gets over 2,000 watches on the smallest node, but not all of them", async () => {
  await using node = await startNode(`memory_bytes = ${MIN_MEMORY_BYTES}`);
  const open = async (token: Token, length: number) => {
    const calls = node.connect(token);
    const results = await Promise.allSettled(Array.from({ length }, () => watchPrefix(calls)));
    return results.filter(({ status }) => status === "fulfilled").length;
  };
  const guest = node.connect(GUEST);
  const first = await watchPrefix(guest);
  assertEquals(await open(GUEST, 2_000), 2_000);
  assertEquals(await node.metrics("watches"), [2_001]);
  while (await open(GUEST, 1_000) === 1_000);
  await assertRejects(() => watchPrefix(guest), FailedPreconditionError);
  await first.return();
  await watchPrefix(guest);
  assertEquals(await open(SHOP, 100), 100);
});

testOnProcesses("HTTP watches are limited per token", async () => {
  await using node = await startNode(
    `memory_bytes = ${MIN_MEMORY_BYTES}\ntoken_percent = 1\nhttp_connections = 10000`,
  );
  let count = 0;
  while (await node.postKv(GUEST, "watch", WATCH_A) === 200) count++;
  assertEquals(count > 10 && count < 50, true, `${count} watches`);
  // Deno's client silently retries a 503, so only the log shows it.
  assertEquals(node.cluster.log.count({ text: /token guest .* watches.*limits\.token_percent/ }), 1);
  assertEquals(await node.postKv(SHOP, "watch", WATCH_A), 200);
}, descriptorProblem(8_192));

testOnProcesses("HTTP connections are limited per token", async () => {
  await using node = await startNode("http_connections = 16");
  // Each watch occupies an HTTP/1.1 connection. Those over the limit are rejected.
  const statuses = await Promise.all(Array.from({ length: 20 }, () => node.postKv(GUEST, "watch", WATCH_A)));
  assertEquals(statuses.sort(), [...Array(12).fill(200), ...Array(8).fill(503)]);
  using etcd = new EtcdClient(`http://127.0.0.1:${node.cluster.config.nodes[0]?.httpPort}`);
  const headers = { authorization: `Bearer ${GUEST.token}` };
  for (const protocol of ["grpc", "json"] as const) {
    assertEquals((await etcd[protocol]("kv/range", {}, headers)).code, 8);
  }
  assertEquals((await (await node.cluster.fetch(1, "/v1/whoami", { headers })).json()).code, "overloaded");
  assertEquals(
    node.cluster.log.count({ text: /token guest .*limits\.http_connections .*ulimit -n/ }) > 0,
    true,
  );
  await eventually("only the token's connections and the scraper's to remain", WAIT_TIMEOUT_MS, async () => {
    const [open] = await node.metrics('open_connections{listener="http"}');
    return open === 12 + 1;
  });
  assertEquals(await node.postKv(SHOP, "watch", WATCH_A), 200);
  assertEquals((await node.cluster.get(1, "/readyz")).status, 200);
});

slowTest("an admin lists locks, force-releases one and clears a removed token's leases", async () => {
  await using node = await startNode();
  const json = async (...args: string[]) => JSON.parse(successText(await node.cli(...args, "--json")));
  const guest = node.connect(GUEST);
  const shop = node.connect(SHOP);
  const options = { ttlMs: 3_600_000 };
  const held = await new Client(guest).lock("deploy", { ...options, value: "v" });
  await new Client(guest).lock("report", options);
  const waiting = new Client(shop).lock("deploy", options);
  waiting.catch(() => {}); // an unhandled rejection would hide a failed assertion
  await eventually("the waiter", WAIT_TIMEOUT_MS, async () => (await node.metrics("lock_waiters"))[0] === 1);
  assertEquals(await node.metrics("leases", "locks", 'members{role="voter"}'), [3, 2, 1]);
  await assertRejects(() => guest.leases(), ForbiddenError);

  assertEquals(await json("locks", "--db", "other"), []);
  const [{ name, holder, waiters }] = await json("locks");
  const [first, second, ...others] = await json("lease", "list", "--owner", "guest");
  assertEquals([name, waiters[0].owner, first.keys, others], ["deploy", "shop", 1, []]);
  assertEquals(holder, {
    lease: first.id,
    etcd_lease: null,
    owner: "guest",
    value: "v",
    host: runtimePlatform().describeProcess?.()?.host ?? null,
    pid: Deno.pid,
    fencing_token: held.fencingToken,
  });
  await json("lease", "revoke", `${holder.lease}`);
  assertEquals((await waiting).fencingToken, waiters[0].fencing_token);
  assertEquals((await node.cli("lease", "revoke", `${holder.lease}`)).exitCode, 1);
  assertEquals((await node.cli("lease", "revoke")).exitCode, 2);

  await writeTokens(node.tokensFile, [ADMIN, SHOP]);
  await eventually("the removal", WAIT_TIMEOUT_MS, () => guest.version().then(() => false, () => true));
  await assertRejects(() => guest.command("renewLease", { lease: second.id }), UnauthenticatedError);
  assertEquals(await json("lease", "revoke", "--owner", "guest"), { ok: true, revoked: 1 });
  assertEquals(await node.metrics("leases", "locks", "lock_waiters"), [1, 1, 0]);
});

testOnProcesses(
  "health watches count against their token or else their connection, and end with the token",
  async () => {
    await using node = await startNode(`memory_bytes = ${MIN_MEMORY_BYTES}\ntoken_percent = 1`);
    using etcd = new EtcdClient(`http://127.0.0.1:${node.cluster.address(1).httpPort}`);
    const openUntilRejected = async (headers: object) => {
      const watches = [];
      while (watches.length < 100) {
        const watch = etcd.open("Watch", headers);
        watch.send({});
        watch.end();
        if ((await watch.next()).status !== "SERVING") break;
        watches.push(watch);
      }
      return watches;
    };
    const ofGuest = await openUntilRejected({ token: GUEST.token });
    assert(ofGuest.length > 4 && ofGuest.length < 100, `${ofGuest.length} watches`);
    assertEquals((await openUntilRejected({})).length, 4);

    await writeTokens(node.tokensFile, [ADMIN]);
    let endedCount = 0;
    // The node resets each stream.
    for (const watch of ofGuest) watch.next().catch(() => {}).then(() => endedCount++);
    await eventually("the watches to end", WAIT_TIMEOUT_MS, () => endedCount === ofGuest.length);
  },
);
