/**
 * Token authentication and revocation on the client and HTTP ports of a real cluster.
 *
 * @module
 */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { ByteWriter, STORE_COMMANDS } from "../../../packraft/mod.ts";
import {
  connect,
  ForbiddenError,
  openKv,
  RejectedError,
  RpcClient,
  UnauthenticatedError,
} from "../../../src/client/mod.ts";
import { deriveDatabaseId } from "../../../src/api/kv_connect/mod.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { decodeResult } from "../../support/kv/store_commands.ts";
import { fromHex, SET_A, WATCH_A } from "../../support/api/test_gateway.ts";
import { type Token, writeTokens } from "../../support/api/token_files.ts";
import { slowTest } from "../../support/slow.ts";
import { HttpCluster } from "../../support/api/http_node.ts";

const TIMEOUT_MS = 60_000;

const ADMIN: Token = { name: "operator", role: "admin", token: "drafty_token-of-the-operator" };
const WRITER: Token = { name: "shop", role: "write", token: "drafty_token-of-the-shop" };
const READER: Token = { name: "report", role: "read", token: "drafty_token-of-the-report" };
const SCOPED: Token = { name: "part", role: "write", token: "drafty_token-of-a-part", prefix: "part/" };

class TokenCluster extends HttpCluster {
  constructor() {
    super(3, '[access]\ntokens = "{directory}/tokens.toml"', "tokens");
  }

  async startWith(...tokens: Token[]): Promise<void> {
    await this.setTokens(...tokens);
    await this.startAll();
  }

  async setTokens(...tokens: Token[]): Promise<void> {
    await writeTokens(`${this.directory}/tokens.toml`, tokens);
  }

  client(token?: string): RpcClient {
    return new RpcClient({ servers: this.servers, timeoutMs: TIMEOUT_MS, ...(token ? { token } : {}) });
  }

  async metrics(token: string): Promise<string> {
    const headers = { authorization: `Bearer ${token}` };
    return await (await this.fetch(1, "/metrics", { headers })).text();
  }

  /** Sends a KV Connect request to a node. */
  async call(node: number, call: string, body: Uint8Array<ArrayBuffer>, token: string): Promise<Response> {
    const headers = {
      authorization: `Bearer ${token}`,
      "x-denokv-version": "3",
      "x-denokv-database-id": await deriveDatabaseId("tokens"),
    };
    return await this.fetch(node, `/kv/${call}`, { method: "POST", headers, body });
  }
}

testOnProcesses(
  "every port of every node requires a token and enforces its role and scope",
  async () => {
    await using cluster = new TokenCluster();
    await cluster.startWith(ADMIN, WRITER, READER, SCOPED);
    using admin = cluster.client(ADMIN.token);
    using writer = cluster.client(WRITER.token);
    using reader = cluster.client(READER.token);
    using scoped = cluster.client(SCOPED.token);
    for (const anonymous of [cluster.client(), cluster.client("drafty_unknown")]) {
      using client = anonymous;
      await assertRejects(() => client.ping(), UnauthenticatedError);
      await assertRejects(() => client.put("a", "b"), UnauthenticatedError);
    }
    await writer.put("part/a", "1");
    assertEquals(new TextDecoder().decode(await reader.get("part/a")), "1");
    await scoped.put("part/a", "2");
    for (
      const rejected of [() => reader.put("a", "b"), () => scoped.put("a", "b"), () => writer.snapshot()]
    ) {
      await assertRejects(rejected, ForbiddenError);
    }
    await admin.snapshot();

    // Lease ids are guessable, and revoking a lease deletes its keys.
    const options = { servers: cluster.servers, timeoutMs: TIMEOUT_MS };
    await using shop = await connect({ ...options, token: WRITER.token });
    await using scopedStore = await connect({ ...options, token: SCOPED.token });
    await using lease = await shop.lease({ ttlMs: TIMEOUT_MS });
    await shop.put("guarded", "v", { lease });
    await using own = await scopedStore.lease({ ttlMs: TIMEOUT_MS });
    await scopedStore.put("part/own", "v", { lease: own });
    await own.revoke();
    assertEquals(await shop.get("part/own"), undefined);
    await assertRejects(() => scopedStore.put("part/b", "v", { lease }), RejectedError);
    const revokeCommand = new ByteWriter();
    revokeCommand.raw(Uint8Array.of(0, STORE_COMMANDS.revokeLease.number));
    STORE_COMMANDS.revokeLease.schema.write(revokeCommand, { lease: lease.id });
    assertEquals(
      decodeResult((await scoped.submit(revokeCommand.finish())).result).rejection,
      "notLeaseOwner",
    );
    assertEquals((await shop.get("guarded"))?.text, "v");
    await (await scopedStore.lock("part/lock")).release();
    await assertRejects(() => scopedStore.lock("lock"), ForbiddenError);

    await shop.queue("private").enqueue(1);
    await assertRejects(() => scopedStore.queue("private").listen(() => {}), ForbiddenError);
    await scopedStore.queue("part/jobs").enqueue(1);
    const stop = new AbortController();
    await scopedStore.queue("part/jobs").listen(() => stop.abort(), { signal: stop.signal });
    const sample = 'drafty_queue_messages{database="",queue="private",state="ready"} 1';
    await eventually(
      "the queue metrics",
      WAIT_TIMEOUT_MS,
      async () => (await cluster.metrics(READER.token)).includes(sample),
    );
    assertEquals((await cluster.metrics(SCOPED.token)).includes("private"), false);

    // A follower forwards writes to the leader with the client's token.
    for (const node of [1, 2, 3]) {
      const status = async ({ token }: Token, call = "atomic_write", body = fromHex(SET_A)) => {
        const response = await cluster.call(node, call, body, token);
        await response.body?.cancel();
        return response.status;
      };
      assertEquals([await status(WRITER), await status(READER), await status(SCOPED)], [200, 403, 403]);
      assertEquals(await status(SCOPED, "watch", fromHex(WATCH_A)), 403);
      assertEquals(await status({ ...WRITER, token: "drafty_unknown" }), 401);
      assertEquals(
        [await status(READER, "snapshot_read", new Uint8Array()), await status(ADMIN)],
        [200, 200],
      );
    }
    await using store = await connect(cluster.servers.map(({ host, port }) => `${host}:${port}`), {
      token: WRITER.token,
    });
    await store.atomic().set("k", "v").commit();
    const kv = await openKv({ servers: cluster.servers, token: READER.token });
    assertEquals((await kv.get(["a"])).value, "hello");
    await assertRejects(() => kv.set(["a"], "b"), ForbiddenError);
    kv.close();
  },
);

slowTest("revoking a token closes its watches", async () => {
  await using cluster = new TokenCluster();
  await cluster.startWith(WRITER, READER);
  using writer = cluster.client(WRITER.token);
  await writer.put("a", "b");
  await using store = await connect({ servers: cluster.servers, token: READER.token, timeoutMs: TIMEOUT_MS });
  const next = store.watch({ keys: ["a"] })[Symbol.asyncIterator]().next();
  next.catch(() => {}); // may reject before it is awaited
  const frames = await cluster.call(1, "watch", fromHex(WATCH_A), READER.token);
  await cluster.setTokens(WRITER);
  await assertRejects(() => next, UnauthenticatedError);
  for await (const _frame of frames.body ?? []); // the stream must end
  const after = await cluster.call(1, "snapshot_read", new Uint8Array(), READER.token);
  await after.body?.cancel();
  assertEquals(after.status, 401);
  await writer.put("a", "c");

  // An invalid token file leaves the current tokens in effect.
  const count = cluster.log.count({ event: "tokens_reload_failed" });
  await cluster.setTokens({ ...WRITER, name: "" });
  await eventually(
    "the token reload to fail",
    WAIT_TIMEOUT_MS,
    () => cluster.log.count({ event: "tokens_reload_failed" }) > count,
  );
  await writer.put("a", "d");
  for (const { token } of [WRITER, READER]) {
    assertEquals(cluster.log.lines().join("\n").includes(token), false);
  }
  assertStringIncludes(cluster.log.lines({ warning: "client access" }).join("\n"), "report");
});

testOnProcesses(
  "a prefix-scoped token can use the npm client's open-ended get without seeing other keys",
  async () => {
    await using cluster = new TokenCluster();
    const users: Token = { name: "users", role: "read", token: "drafty_token-of-users", prefix: ["a"] };
    await cluster.startWith(ADMIN, users);
    await using store = await connect({
      servers: cluster.servers,
      timeoutMs: TIMEOUT_MS,
      token: ADMIN.token,
    });
    await store.database("default").put(["a", "b"], "mine");
    await store.database("default").put(["z"], "secret");
    /** Reads the first entry between a key and the end of the database. */
    const first = async (keyHex: string) => {
      const length = (more: number) => (keyHex.length / 2 + more).toString(16).padStart(2, "0");
      const body = Uint8Array.fromHex(`0a${length(7)}0a${length(0)}${keyHex}1201ff1801`);
      const response = await cluster.call(1, "snapshot_read", body, users.token);
      return [response.status, /mine|secret/.exec(await response.text())?.[0]];
    };
    assertEquals(await first("026100026200"), [200, "mine"]);
    assertEquals(await first("026100026300"), [200, undefined]);
    assertEquals(await first("02610002620000"), [403, undefined], "a list cursor");
    assertEquals(await first("026200"), [403, undefined]);
  },
);
