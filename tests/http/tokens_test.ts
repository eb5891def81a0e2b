/**
 * A cluster of real nodes that wants to know who asks: the same tokens do at the port for clients and at that for HTTP, on
 * every node, and no longer than they are in the file.
 *
 * @module
 */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { ByteWriter, STORE_COMMANDS } from "../../packraft/mod.ts";
import {
  connect,
  ForbiddenError,
  openKv,
  RejectedError,
  RpcClient,
  UnauthenticatedError,
} from "../../src/client/mod.ts";
import { parseClusterConfig } from "../../src/config/mod.ts";
import { startNode } from "../../src/server/mod.ts";
import { databaseIdOf } from "../../src/http/kv_connect/mod.ts";
import type { RunningNode } from "../../src/node/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually, PATIENCE_MS } from "../chaos/waiting.ts";
import { resultIn } from "../kv/store_commands.ts";
import { bytesOf, SET_A, WATCH_A } from "./test_server.ts";
import { type Token, writeTokens } from "./token_files.ts";
import { RecordedLog } from "../node/recorded_log.ts";

const HOST = "127.0.0.1";
const LIMIT_MS = 60_000;

const ADMIN: Token = { name: "operator", role: "admin", token: "drafty_token-of-the-operator" };
const WRITER: Token = { name: "shop", role: "write", token: "drafty_token-of-the-shop" };
const READER: Token = { name: "report", role: "read", token: "drafty_token-of-the-report" };
const PART: Token = { name: "part", role: "write", token: "drafty_token-of-a-part", prefix: "part/" };

class TokenCluster implements AsyncDisposable {
  readonly log = new RecordedLog();
  readonly #folder = Deno.makeTempDirSync({ prefix: "drafty-tokens-" });
  readonly #ports = freePorts(HOST, 9);
  readonly #nodes: RunningNode[] = [];

  get servers() {
    return [0, 1, 2].map((at) => ({ host: HOST, port: this.#ports[3 * at + 1] ?? 0 }));
  }

  async start(...tokens: Token[]): Promise<void> {
    await this.allow(...tokens);
    const nodes = [0, 1, 2].map((at) => {
      const [peer, client, http] = this.#ports.slice(3 * at);
      return `[[nodes]]\nid = ${at + 1}\nhost = "${HOST}"\n` +
        `peer_port = ${peer}\nclient_port = ${client}\nhttp_port = ${http}\n`;
    });
    const text = `[cluster]\nid = "tokens"\n[access]\ntokens = "${this.#folder}/tokens.toml"\n${
      nodes.join("")
    }`;
    const config = parseClusterConfig(text, "the test");
    const log = this.log.write;
    for (const node of [1, 2, 3]) {
      const dataDirectory = `${this.#folder}/${node}`;
      this.#nodes.push(await startNode({ config, node, dataDirectory, isNewCluster: true, log }));
    }
  }

  /** Writes the file with these tokens. */
  async allow(...tokens: Token[]): Promise<void> {
    await writeTokens(`${this.#folder}/tokens.toml`, tokens);
  }

  client(token?: string): RpcClient {
    return new RpcClient({ servers: this.servers, timeoutMs: LIMIT_MS, ...(token ? { token } : {}) });
  }

  /** Sends a call of KV Connect to a node. */
  async call(node: number, call: string, body: Uint8Array<ArrayBuffer>, token: string): Promise<Response> {
    const url = `http://${HOST}:${this.#ports[3 * node - 1]}/kv/${call}`;
    const headers = {
      authorization: `Bearer ${token}`,
      "x-denokv-version": "3",
      "x-denokv-database-id": await databaseIdOf("tokens"),
    };
    return await fetch(url, { method: "POST", headers, body });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.stop()));
    await Deno.remove(this.#folder, { recursive: true });
  }
}

testOnProcesses(
  "a token opens what it is for, at each port of each node, and without one nothing opens",
  async () => {
    await using cluster = new TokenCluster();
    await cluster.start(ADMIN, WRITER, READER, PART);
    using admin = cluster.client(ADMIN.token);
    using writer = cluster.client(WRITER.token);
    using reader = cluster.client(READER.token);
    using part = cluster.client(PART.token);
    for (const stranger of [cluster.client(), cluster.client("drafty_unknown")]) {
      using client = stranger;
      await assertRejects(() => client.ping(), UnauthenticatedError);
      await assertRejects(() => client.put("a", "b"), UnauthenticatedError);
    }
    await writer.put("part/a", "1");
    assertEquals(new TextDecoder().decode(await reader.get("part/a")), "1");
    await part.put("part/a", "2");
    for (const refused of [() => reader.put("a", "b"), () => part.put("a", "b"), () => writer.snapshot()]) {
      await assertRejects(refused, ForbiddenError);
    }
    await admin.snapshot();

    // The number of a lease can be guessed, and what goes with it would be gone.
    const options = { servers: cluster.servers, timeoutMs: LIMIT_MS };
    await using shop = await connect({ ...options, token: WRITER.token });
    await using partly = await connect({ ...options, token: PART.token });
    await using lease = await shop.lease({ ttlMs: LIMIT_MS });
    await shop.put("guarded", "v", { lease });
    await using own = await partly.lease({ ttlMs: LIMIT_MS });
    await partly.put("part/own", "v", { lease: own });
    await own.revoke();
    assertEquals(await shop.get("part/own"), undefined);
    await assertRejects(() => partly.put("part/b", "v", { lease }), RejectedError);
    const ending = new ByteWriter();
    ending.raw(Uint8Array.of(0, STORE_COMMANDS.endLease.number));
    STORE_COMMANDS.endLease.schema.write(ending, { lease: lease.id });
    assertEquals(resultIn((await part.submit(ending.finish())).result).refusal, "notLeaseOwner");
    assertEquals((await shop.get("guarded"))?.text, "v");
    await (await partly.lock("part/lock")).release();
    await assertRejects(() => partly.lock("lock"), ForbiddenError);

    // A node that does not lead hands a write on, and shows the same token there.
    for (const node of [1, 2, 3]) {
      const status = async ({ token }: Token, call = "atomic_write", body = bytesOf(SET_A)) => {
        const response = await cluster.call(node, call, body, token);
        await response.body?.cancel();
        return response.status;
      };
      assertEquals([await status(WRITER), await status(READER), await status(PART)], [200, 403, 403]);
      assertEquals(await status(PART, "watch", bytesOf(WATCH_A)), 403);
      assertEquals(await status({ ...WRITER, token: "drafty_unknown" }), 401);
      assertEquals([await status(READER, "snapshot_read", new Uint8Array()), await status(ADMIN)], [
        200,
        200,
      ]);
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

testOnProcesses("a token that is taken back ends what was begun with it", async () => {
  await using cluster = new TokenCluster();
  await cluster.start(WRITER, READER);
  using writer = cluster.client(WRITER.token);
  await writer.put("a", "b");
  await using store = await connect({ servers: cluster.servers, token: READER.token, timeoutMs: LIMIT_MS });
  const next = store.watch({ keys: ["a"] })[Symbol.asyncIterator]().next();
  next.catch(() => {}); // it fails while the test waits for something else
  const frames = await cluster.call(1, "watch", bytesOf(WATCH_A), READER.token);
  await cluster.allow(WRITER);
  await assertRejects(() => next, UnauthenticatedError);
  for await (const _frame of frames.body ?? []); // to its end
  const after = await cluster.call(1, "snapshot_read", new Uint8Array(), READER.token);
  await after.body?.cancel();
  assertEquals(after.status, 401);
  await writer.put("a", "c");

  // What others could read, or nobody can understand, takes nothing away.
  const count = cluster.log.count({ event: "tokens_reload_failed" });
  await cluster.allow({ ...WRITER, name: "" });
  await eventually(
    "the node to keep its tokens",
    PATIENCE_MS,
    () => cluster.log.count({ event: "tokens_reload_failed" }) > count,
  );
  await writer.put("a", "d");
  for (const { token } of [WRITER, READER]) {
    assertEquals(cluster.log.lines().join("\n").includes(token), false);
  }
  assertStringIncludes(cluster.log.lines({ trouble: "client access" }).join("\n"), "report");
});

testOnProcesses(
  "a token with a prefix can get a key in the way of npm's client, and learns of no other",
  async () => {
    await using cluster = new TokenCluster();
    const users: Token = { name: "users", role: "read", token: "drafty_token-of-users", prefix: ["a"] };
    await cluster.start(ADMIN, users);
    await using store = await connect({ servers: cluster.servers, timeoutMs: LIMIT_MS, token: ADMIN.token });
    await store.database("default").put(["a", "b"], "mine");
    await store.database("default").put(["z"], "secret");
    /** The first pair from a key on, to the end of the database. */
    const first = async (keyHex: string) => {
      const length = (more: number) => (keyHex.length / 2 + more).toString(16).padStart(2, "0");
      const body = Uint8Array.fromHex(`0a${length(7)}0a${length(0)}${keyHex}1201ff1801`);
      const response = await cluster.call(1, "snapshot_read", body, users.token);
      return [response.status, /mine|secret/.exec(await response.text())?.[0]];
    };
    assertEquals(await first("026100026200"), [200, "mine"]);
    assertEquals(await first("026100026300"), [200, undefined]);
    assertEquals(await first("02610002620000"), [403, undefined], "a list that goes on");
    assertEquals(await first("026200"), [403, undefined]);
  },
);
