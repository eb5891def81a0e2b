/** A token that was removed is refused by nodes whose token file still has it. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { AccessPolicy, addTombstones, parseTokenFile } from "../../src/auth/mod.ts";
import { connect, RpcClient, UnauthenticatedError } from "../../src/client/mod.ts";
import { parseCommand } from "../../src/kv/mod.ts";
import { Revocations } from "../../src/service/requests/revocations.ts";
import { TOKENS } from "../support/api/api_cluster.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { writeTokens } from "../support/api/token_files.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

/** Three nodes with a token file each. */
class Cluster extends HttpCluster {
  readonly deafNodes = new Set<number>();

  static async start(): Promise<Cluster> {
    const cluster = new Cluster(3);
    for (const node of [1, 2, 3]) await writeTokens(cluster.tokensOf(node), TOKENS);
    await Promise.all([1, 2, 3].map((node) => cluster.startWithTokens(node)));
    await cluster.untilReady();
    return cluster;
  }

  tokensOf(node: number): string {
    return `${this.directory}/tokens-${node}.toml`;
  }

  startWithTokens(node: number): Promise<unknown> {
    const hooks = { isPeerBlocked: () => this.deafNodes.has(node) };
    return this.start(node, { config: { ...this.config, tokensFile: this.tokensOf(node) }, ...hooks });
  }

  /** Removes the token "shop" from one node's file, with a tombstone that applies `from` that time. */
  async removeShop(node: number, from?: string): Promise<void> {
    const path = this.tokensOf(node);
    const removed = parseTokenFile(Deno.readTextFileSync(path), path).filter(({ name }) => name === "shop");
    await writeTokens(`${path}.next`, TOKENS.filter(({ name }) => name !== "shop"));
    Deno.writeTextFileSync(
      `${path}.next`,
      addTombstones(Deno.readTextFileSync(`${path}.next`), removed, from),
    );
    Deno.renameSync(`${path}.next`, path);
  }

  client(node: number, name: string): RpcClient {
    const servers = this.servers.slice(node - 1, node);
    return new RpcClient({ servers, token: `${name}-token`, timeoutMs: WAIT_TIMEOUT_MS, readFrom: "any" });
  }

  async status(node: number) {
    using client = this.client(node, "admin");
    return await client.status();
  }

  /** The status code of the shop's request. */
  async send(node: number, method: string, path: string): Promise<number> {
    const headers = { authorization: "Bearer shop-token" };
    const response = await this.fetch(node, `/v1/kv/shop/${path}`, { method, headers });
    await response.body?.cancel();
    return response.status;
  }

  untilRefused(node: number): Promise<unknown> {
    const isRefused = async () => await this.send(node, "GET", "a?stale=true") === 401;
    return eventually(`node ${node} to refuse the token`, WAIT_TIMEOUT_MS, isRefused);
  }

  /** The leader, and then the followers. */
  async listNodes(): Promise<[number, number, number]> {
    const { leader } = await this.status(1);
    return [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
  }
}

testOnProcesses("one follower's file revokes a token on every node, also after a restart", async () => {
  await using cluster = await Cluster.start();
  const [leader, follower, other] = await cluster.listNodes();
  await using shop = await connect({ servers: cluster.servers, token: "shop-token" });
  using watcher = shop.watch({ prefix: "shop/" });
  await watcher.ready;
  const watchEnded = assertRejects(() => Array.fromAsync(watcher), UnauthenticatedError);
  await cluster.stop(other);

  await cluster.removeShop(follower);
  await cluster.untilRefused(leader);
  await watchEnded;
  await assertRejects(() => shop.put("shop/a", "1"), UnauthenticatedError);
  assertMatch(`${(await cluster.status(leader)).warnings}`, /removed token or certificate of shop/);

  using admin = cluster.client(leader, "admin");
  await admin.snapshot();
  await cluster.stop(leader);
  await cluster.startWithTokens(leader);
  assertEquals(await cluster.send(leader, "GET", "a?stale=true"), 401, "the snapshot has the revocation");
  await cluster.startWithTokens(other);
  await cluster.untilRefused(other);
});

testOnProcesses("a node that lags behind a removal serves neither its reads nor its writes", async () => {
  await using cluster = await Cluster.start();
  const [leader, follower, lagging] = await cluster.listNodes();
  await using admin = await connect({ servers: [cluster.servers[leader - 1]!], token: "admin-token" });
  using shop = cluster.client(lagging, "shop");
  await shop.put("shop/a", "public");
  await shop.get("shop/a");
  cluster.deafNodes.add(lagging);
  // With this backlog, the node has a leader for a while before it learns of the removal.
  for (let n = 0; n < 5; n++) await admin.put("backlog", new Uint8Array(1_000_000));
  await cluster.removeShop(leader);
  await cluster.untilRefused(follower);
  await admin.put("shop/a", "secret");

  const read = assertRejects(() => shop.get("shop/a"), UnauthenticatedError);
  const requests = [cluster.send(lagging, "GET", "a"), cluster.send(lagging, "PUT", "b")];
  assertEquals(await cluster.send(lagging, "GET", "a?stale=true"), 200, "the node has not caught up");
  cluster.deafNodes.clear();
  await read;
  for (const status of await Promise.all(requests)) assert(status > 400, `got ${status}`);
  assertEquals(await admin.get("shop/b"), undefined);
});

testOnProcesses("status warns until a removal is committed", async () => {
  await using cluster = await Cluster.start();
  const isWarning = async () => `${(await cluster.status(1)).warnings}`.includes("removal is not committed");
  await Promise.all([cluster.stop(2), cluster.stop(3)]);
  await cluster.removeShop(1);
  await eventually("the warning", WAIT_TIMEOUT_MS, isWarning);
  await cluster.startWithTokens(2);
  await eventually("the warning to end", WAIT_TIMEOUT_MS, async () => !await isWarning());
  await cluster.untilRefused(2);
});

Deno.test("a leader takes no write that may have been authorized without a committed revocation", () => {
  const access = new AccessPolicy({ grants: [], sha256: () => new Uint8Array() });
  const store = { revokedCredentials: new Set(["one", "two"]), lastApplied: 4 };
  const log = { termAt: (index: number) => index < 5 ? 1 : 2 };
  const host = { access, store, view: () => ({ role: "leader", currentTerm: 2, log }) };
  const revocations = new Revocations(host as unknown as ConstructorParameters<typeof Revocations>[0]);
  assertEquals(revocations.checkWrite()?.code, "busy", "the inherited log may have more");
  store.lastApplied = 5;
  assertEquals([1, 2].map((count) => revocations.checkWrite(count)?.code), ["busy", undefined]);
});

Deno.test("the end of an overlap is committed by replicated time, whatever the node's clock says", () => {
  const HOUR_MS = 3_600_000;
  const access = new AccessPolicy({ grants: [], sha256: () => new Uint8Array() });
  access.replace([], [{ credentialId: "old", fromMs: HOUR_MS }]);
  const store = { revokedCredentials: new Set(), time: { timeMs: 1 } };
  const clocks = { nowMs: 0, wallMs: 0 };
  const sent: unknown[] = [];
  const host = {
    access,
    store,
    platform: { now: () => clocks.nowMs, wallNow: () => clocks.wallMs, randomBytes: () => new Uint8Array() },
    writeRouter: {
      add: (_: unknown, { command }: { command: Uint8Array }) => sent.push(parseCommand(command)?.fields),
    },
  };
  const revocations = new Revocations(host as unknown as ConstructorParameters<typeof Revocations>[0]);
  const syncAfter = (passedMs: number, wallMs: number) => {
    Object.assign(clocks, { nowMs: clocks.nowMs + passedMs, wallMs });
    revocations.sync();
    return sent.splice(0);
  };
  assertEquals(syncAfter(0, 0), []);
  assertEquals(syncAfter(0, 2 * HOUR_MS), [{ credentials: [] }], "it only has the time logged");
  assertEquals(syncAfter(59_000, 2 * HOUR_MS), []);
  assertEquals(syncAfter(1_000, 2 * HOUR_MS), [{ credentials: [] }]);
  store.time.timeMs = HOUR_MS;
  assertEquals(syncAfter(2_000, 0), [{ credentials: ["old"] }]);
});

testOnProcesses("an idle cluster commits the end of an overlap that one follower knows of", async () => {
  await using cluster = await Cluster.start();
  const [leader, follower] = await cluster.listNodes();
  await cluster.removeShop(follower, new Date(Date.now() + 1_500).toISOString());
  await cluster.untilRefused(leader);
});
