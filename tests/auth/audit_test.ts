/** The audit log, token expiry and rotation, and token file warnings on in-process nodes. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { ByteWriter, STORE_COMMANDS } from "../../packraft/mod.ts";
import { loadCredentials } from "../../src/cli/commands/client/credentials.ts";
import { connect, ForbiddenError, RpcClient, UnauthenticatedError } from "../../src/client/mod.ts";
import { deriveDatabaseId } from "../../src/api/kv_connect/mod.ts";
import { AuditLog } from "../../src/net/mod.ts";
import { goldenFile } from "../support/golden.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { run } from "../support/cli/capture.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { fromHex, SET_A } from "../support/api/test_gateway.ts";
import { type Token, writeTokens } from "../support/api/token_files.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { RecordedLog } from "../support/recorded_log.ts";
import expected from "./testdata/audit.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const ADMIN: Token = { name: "operator", role: "admin", token: "drafty_secret-1" };
const SHOP: Token = { name: "shop", role: "write", token: "drafty_secret-2", prefix: "shop/" };

/** Each node has its own token file. */
class Cluster extends HttpCluster {
  readonly folder = Deno.makeTempDirSync({ prefix: "drafty-audit-" });

  async startWith(node: number, ...tokens: Token[]): Promise<string> {
    const tokensFile = `${this.folder}/${node}.toml`;
    await writeTokens(tokensFile, tokens);
    await this.start(node, { config: { ...this.config, tokensFile } });
    return tokensFile;
  }

  options(token?: string) {
    return { servers: this.servers, timeoutMs: WAIT_TIMEOUT_MS, token };
  }

  async request(node: number, path: string, token: string, body?: BodyInit): Promise<string> {
    const headers = {
      authorization: `Bearer ${token}`,
      "x-denokv-version": "3",
      "x-denokv-database-id": await deriveDatabaseId("local"),
    };
    return await (await this.fetch(node, path, { headers, ...body && { method: "POST", body } })).text();
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    await Deno.remove(this.folder, { recursive: true });
  }
}

Deno.test("a flood of failures is counted exactly in a bounded number of records", () => {
  const counts: number[] = [];
  const timers: (() => void)[] = [];
  const log = new RecordedLog();
  const audit = new AuditLog((line, details) => {
    counts.push(Number(details?.fields?.count));
    log.write(line, details);
  }, { after: (_, run) => (timers.push(run), () => {}) });
  for (let i = 0; i < 5_000; i++) {
    audit.writeThrottled({ event: "authentication_failed", port: "client", address: `10.0.0.${i % 250}` });
  }
  audit.writeThrottled({ event: "authorization_failed", port: "client", address: "::1", identity: "shop" });
  for (const run of timers) run();
  assertEquals(
    [counts.length, counts.reduce((a, b) => a + b), log.count({ identity: "shop" })],
    [131, 5_001, 1],
  );
});

Deno.test("a flood of failures does not hide who dropped which database", () => {
  const log = new RecordedLog();
  const audit = new AuditLog((line, details) => log.write(line, details), { after: () => () => {} });
  for (let i = 0; i < 250; i++) {
    audit.writeThrottled({ event: "authentication_failed", port: "client", address: `10.0.0.${i}` });
  }
  const drop = { event: "admin_action", port: "client", address: "::1", action: "dropDatabase" } as const;
  audit.writeThrottled(drop);
  assertEquals(log.count(drop), 1);
});

testOnLoopback("failures and administrative actions are audited without secrets", async () => {
  await using cluster = new Cluster(1);
  await cluster.startWith(1, ADMIN, SHOP);
  await using store = await connect(cluster.options(ADMIN.token));
  using admin = new RpcClient(cluster.options(ADMIN.token));
  using shop = new RpcClient(cluster.options(SHOP.token));
  using unknown = new RpcClient(cluster.options("drafty_secret-3"));
  await store.database("orders").put(["secret"], "secret");
  await assertRejects(() => unknown.ping(), UnauthenticatedError);
  await assertRejects(() => shop.get("secret"), ForbiddenError);
  await store.dropDatabase("orders");
  await assertRejects(() => admin.transfer(7));
  const lease = await store.lease({ ttlMs: 600_000 });
  const revoke = new ByteWriter();
  revoke.raw(Uint8Array.of(0, STORE_COMMANDS.revokeLease.number));
  revoke.varint(lease.id);
  await shop.submit(revoke.view());
  await lease.revoke();
  await cluster.request(1, "/metrics?secret", "drafty_secret-3");
  await cluster.request(1, "/kv/atomic_write", "drafty_secret-3", fromHex(SET_A));
  await cluster.request(1, "/kv/atomic_write", SHOP.token, fromHex(SET_A));
  for (const { token } of [SHOP, ADMIN]) await cluster.request(1, "/v1/snapshot", token, '{"node":1}');
  await cluster.stop(1);
  const lines = [...new Set(cluster.log.lines({ audit: true, count: 1 }))].join("\n");
  golden("records", lines.replace(/lease=\d+/, "lease=ID"));
  assertEquals(cluster.log.count({ text: /secret/ }), 0);
});

testOnLoopback("a redirect to the leader is not audited as a failure", async () => {
  await using cluster = new Cluster(2);
  await Promise.all([1, 2].map((node) => cluster.startWith(node, ADMIN)));
  await using client = await connect(cluster.options(ADMIN.token));
  await client.put("a", "1"); // now both nodes know the leader
  for (const node of [1, 2]) {
    await cluster.request(node, "/v1/txn", ADMIN.token, '{"writes":[{"delete_prefix":"a"}]}');
  }
  // A forwarded write is audited where it arrived, and only there.
  assertEquals(cluster.log.count({ event: "admin_action", text: /deleteRange/ }), 2);
  assertEquals(cluster.log.count({ event: "admin_action_redirected" }), 0);
  for (const server of cluster.servers) {
    await using direct = await connect({ ...cluster.options(ADMIN.token), servers: [server] });
    await direct.deleteRange({ prefix: "a" });
  }
  assert(cluster.log.count({ event: "admin_action_redirected" }) > 0);
  assertEquals(cluster.log.count({ event: "admin_action_failed", text: /redirected/ }), 0);
});

testOnLoopback("range deletes are audited through every API, and single deletes are not", async () => {
  await using cluster = new Cluster(1);
  await cluster.startWith(1, ADMIN, SHOP);
  await using shop = await connect(cluster.options(SHOP.token));
  await shop.deleteRange({ prefix: "shop/secret" });
  const post = (path: string, body: object) => cluster.request(1, path, ADMIN.token, JSON.stringify(body));
  await post("/v1/txn?db=single", { writes: [{ delete: ["secret"] }] });
  await post("/v1/txn?db=orders", { writes: [{ set: ["a"], json: 1 }, { delete_prefix: ["secret"] }] });
  await post("/v3/kv/deleterange", { key: btoa("secret") });
  assertEquals(cluster.log.count({ text: /deleteRange database="(single|etcd)"/ }), 0);
  await post("/v3/kv/deleterange", { key: btoa("secret"), range_end: btoa("t") });
  for (const [identity, database] of [["shop", ""], ["operator", "orders"], ["operator", "etcd"]] as const) {
    assert(
      cluster.log.count({ event: "admin_action", identity, action: `deleteRange database="${database}"` }) >
        0,
      database,
    );
  }
  assertEquals(cluster.log.count({ text: /secret/ }), 0);
});

slowTest(
  "a client that re-reads its token file keeps its lease when the old token expires",
  async () => {
    await using cluster = new Cluster(1);
    const next = { ...SHOP, token: "drafty_next" };
    const file = await cluster.startWith(1, SHOP, next);
    const path = `${cluster.folder}/token`;
    Deno.writeTextFileSync(path, "drafty_wrong");
    const options = { ...cluster.options(), ...loadCredentials({ tokenFile: path }) };
    using early = new RpcClient(options);
    await assertRejects(() => early.put("shop/a", "1"), UnauthenticatedError);
    Deno.writeTextFileSync(path, SHOP.token);
    await early.put("shop/a", "1");

    await using client = await connect(options);
    await using lease = await client.lease({ ttlMs: 600_000 });
    using fixed = new RpcClient(cluster.options(SHOP.token));
    await fixed.ping();
    Deno.writeTextFileSync(path, next.token);
    const expires = new Date(Date.now() + 3_500).toISOString().replace(/\.\d+/, "");
    Deno.writeTextFileSync(file, Deno.readTextFileSync(file).replace("role", `expires = "${expires}"\nrole`));
    await eventually(
      "the expiry",
      WAIT_TIMEOUT_MS,
      () => fixed.ping().then(() => false, (error) => error instanceof UnauthenticatedError),
    );
    await client.put("shop/b", "2", { lease });
    await cluster.request(1, "/metrics", SHOP.token);
    for (const port of ["client", "http"]) {
      assert(cluster.log.count({ port, identity: "shop", reason: "expired token" }) > 0);
    }
  },
);

slowTest("status, explain and metrics report token files that differ or do not load", async () => {
  await using cluster = new Cluster(2);
  const file = await cluster.startWith(1, ADMIN);
  await cluster.startWith(2, ADMIN, SHOP);
  const waitForMetrics = (value: number) =>
    eventually(`both metrics to be ${value}`, WAIT_TIMEOUT_MS, async () => {
      const text = await cluster.request(1, "/metrics", ADMIN.token);
      return text.match(new RegExp(`^drafty_token_file_\\w+ ${value}$`, "gm"))?.length === 2;
    });
  Deno.writeTextFileSync(file, "[[tok");
  await waitForMetrics(1);
  Deno.writeTextFileSync(`${cluster.folder}/token`, ADMIN.token);
  const flags = [
    "--server",
    `127.0.0.1:${cluster.servers[0]?.port}`,
    "--token-file",
    `${cluster.folder}/token`,
  ];
  for (const command of ["status", "explain"]) {
    const warnings = await eventually("both warnings", WAIT_TIMEOUT_MS, async () => {
      const lines = (await run(command, ...flags)).out.match(/^.*node 1: .*token.*$/gim);
      return lines?.length === 2 && lines;
    });
    golden(command, warnings.join("\n"));
  }
  await writeTokens(file, [SHOP, ADMIN]);
  await waitForMetrics(0);
  assertEquals(cluster.log.count({ event: "tokens_reloaded", added: "shop", removed: "" }), 1);
});
