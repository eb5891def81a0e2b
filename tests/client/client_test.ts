import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { type ClientRequest, type ClientResponse, encodePacket } from "../../packraft/mod.ts";
import {
  type CallOptions,
  ClientClosedError,
  type ClientOptions,
  ClusterMismatchError,
  denoPlatform,
  nameOf,
  nodePlatform,
  NoLeaderError,
  OutcomeUnknownError,
  PermissionError,
  RequestError,
  RpcClient,
  type ServerAddress,
  SessionLostError,
  TimeoutError,
  UnreachableError,
} from "../../src/client/mod.ts";
import { report } from "../diagnostics/explain/node_reports.ts";
import { errorResponse, FakeServer, type Handler, refusingAddress } from "./fake_server.ts";
import { getStale, readAll } from "./raw_reads.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/client.golden" with { type: "text" };
import { redact } from "../node/redact.ts";

const golden = goldenFile(import.meta, expected);

const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 } as const;

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** A test with servers that are stopped at its end. */
function netTest(sentence: string, run: (serve: (handler: Handler) => FakeServer) => Promise<void>): void {
  Deno.test({
    name: isAllowed ? sentence : `${sentence} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      const servers: FakeServer[] = [];
      try {
        await run((handler) => {
          const server = new FakeServer(handler);
          servers.push(server);
          return server;
        });
      } finally {
        for (const server of servers) await server.stop();
      }
    },
  });
}

function clientOf(servers: readonly FakeServer[], options: Partial<ClientOptions> = {}): RpcClient {
  return new RpcClient({ servers: servers.map(({ address }) => address), timeoutMs: 2_000, ...options });
}

netTest("200,000 puts at once are all done, each with its own answer", async (serve) => {
  const server = serve((request) => ({
    type: "PutResponse",
    index: request.type === "PutRequest" ? Number(new TextDecoder().decode(request.key)) : 0,
  }));
  using client = clientOf([server], { timeoutMs: 300_000, attemptTimeoutMs: 60_000 });
  const count = 200_000; // a queue that moves up at each turn takes minutes for them
  const puts = Array.from({ length: count }, (_, at) => client.put(`${at}`, "v"));
  const indexes = (await Promise.all(puts)).map(({ index }) => index);
  assertEquals(indexes.filter((index, at) => index !== at), []);
});

const PUT_DONE: ClientResponse = { type: "PutResponse", index: 5 };
const [KEY, VALUE] = ["key", "value"].map((text) => new TextEncoder().encode(text)) as [
  Uint8Array,
  Uint8Array,
];

/** The session fields of the writes among requests. */
function sessionsOf(
  requests: readonly ClientRequest[],
): { clientId: string; sequence: number; answeredUpTo: number }[] {
  return requests.flatMap((request) =>
    request.type === "PutRequest" || request.type === "DeleteRequest"
      ? [{
        clientId: request.clientId.toHex(),
        sequence: request.sequence,
        answeredUpTo: request.answeredUpTo,
      }]
      : []
  );
}

netTest(
  "put(), delete(), get(), ping() and status() send what they are asked and return what is answered",
  async (serve) => {
    const server = serve((request) => {
      switch (request.type) {
        case "PutRequest":
          return PUT_DONE;
        case "DeleteRequest":
          return { type: "DeleteResponse", index: 6, found: true };
        case "GetRequest":
          return { type: "GetResponse", found: request.key.length === 3, value: VALUE, ...AGE };
        case "PingRequest":
          return { type: "PingResponse", node: 2, role: "follower", leader: 1 };
        default:
          return report(2, { commitIndex: 8 });
      }
    });
    using client = clientOf([server]);
    assertEquals(await client.put("key", "value"), { index: 5 });
    assertEquals(await client.delete(KEY), { index: 6, found: true });
    assertEquals(await client.get("key"), VALUE);
    assertEquals(await client.get("another"), undefined);
    assertEquals((await client.ping()).role, "follower");
    assertEquals((await client.status()).commitIndex, 8);
    const [put, remove, get] = server.requests;
    assert(put?.type === "PutRequest" && remove?.type === "DeleteRequest" && get?.type === "GetRequest");
    assertEquals([put.key, put.value, remove.key, get.key], [KEY, VALUE, KEY, KEY]);
    assertEquals(server.connectionCount, 1);
  },
);

netTest(
  "get() and data() give values that keep what they are while later answers are read",
  async (serve) => {
    const valueOf = (key: Uint8Array) => new Uint8Array(700).fill((key[1] ?? 0) * 7);
    const server = serve((request) => {
      if (request.type === "GetRequest") {
        return { type: "GetResponse", found: true, value: valueOf(request.key), ...AGE };
      }
      const pairs = Array.from({ length: 10 }, (_, i) => new Uint8Array([0, i]))
        .map((key) => ({ key, value: valueOf(key) }));
      return { type: "DataResponse", ...AGE, more: false, pairs };
    });
    using client = clientOf([server]);
    const keys = Array.from({ length: 200 }, (_, i) => new Uint8Array([0, i]));
    const pairs = await readAll(client);
    const values = await Promise.all(keys.map((key) => client.get(key)));
    const later = await Promise.all(keys.toReversed().map((key) => client.get(key)));
    await Promise.all(keys.map((key) => getStale(client, key)));
    assertEquals(values, keys.map(valueOf));
    assertEquals(later.toReversed(), values);
    for (const { key, value } of pairs) assertEquals(value, valueOf(key));
  },
);

netTest("get() goes on when the memory of an earlier value was handed to another thread", async (serve) => {
  const server = serve(() => ({ type: "GetResponse", found: true, value: VALUE, ...AGE }));
  using client = clientOf([server]);
  const value = await client.get("k");
  assert(value !== undefined && value.buffer instanceof ArrayBuffer);
  structuredClone(value, { transfer: [value.buffer] });
  assertEquals(await client.get("k"), VALUE);
});

netTest("put() sends keys and values of any text and length as their UTF-8", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = clientOf([server]);
  const texts = [
    "a",
    "ä",
    "x".repeat(127),
    "x".repeat(129),
    "naïve ".repeat(20),
    "\u{1f600}",
    "\u007f\u0080",
  ];
  for (const text of texts) await client.put(text, text);
  const sent = server.requests.flatMap((request) => request.type === "PutRequest" ? [request] : []);
  for (const field of ["key", "value"] as const) {
    assertEquals(sent.map((request) => new TextDecoder().decode(request[field])), texts);
  }
});

netTest("call() joins the pages of an answer in their order", async (serve) => {
  const page = (more: boolean, ...keys: string[]): ClientResponse => ({
    type: "DataResponse",
    ...AGE,
    more,
    pairs: keys.map((key) => ({ key: new TextEncoder().encode(key), value: VALUE })),
  });
  const server = serve(() => [page(true, "a", "b"), page(true), page(false, "c")]);
  using client = clientOf([server]);
  const keys = (await readAll(client)).map(({ key }) => new TextDecoder().decode(key));
  assertEquals(keys, ["a", "b", "c"]);
});

netTest("get() takes its answer, whatever pages a confused node sends before it", async (serve) => {
  const server = serve(
    () => [
      { type: "DataResponse", more: true, ...AGE, pairs: [] },
      { type: "GetResponse", found: true, value: VALUE, ...AGE },
    ],
  );
  using client = clientOf([server]);
  assertEquals(await client.get(KEY), VALUE);
});

netTest("call() starts again elsewhere when the node goes between two pages", async (serve) => {
  const pair = { key: KEY, value: VALUE };
  const whole = serve(() => ({ type: "DataResponse", more: false, ...AGE, pairs: [pair] }));
  const broken = serve(
    () => [{ type: "DataResponse", more: true, ...AGE, pairs: [pair, pair] }, errorResponse("shuttingDown")],
  );
  using client = clientOf([broken, whole]);
  assertEquals(await readAll(client), [pair]);
});

netTest("put() matches answers that come in another order by their ids", async (serve) => {
  const held: ((reply: ClientResponse) => void)[] = [];
  const server = serve((request) => {
    if (request.type !== "PutRequest") return "silence";
    if (request.sequence === 1) return { type: "PutResponse", index: 1 }; // finds the leader
    const answer = new Promise<ClientResponse>((resolve) => held.push(resolve));
    if (held.length === 20) {
      held.toReversed().forEach((resolve, i) => resolve({ type: "PutResponse", index: 21 - i }));
    }
    return answer;
  });
  using client = clientOf([server]);
  await client.put("k", "v");
  // With limits of their own, they do not travel together.
  const results = await Promise.all(
    Array.from({ length: 20 }, () => client.put("k", "v", { timeoutMs: 2_000 })),
  );
  assertEquals(server.groups, []);
  assertEquals(results.map(({ index }) => index), Array.from({ length: 20 }, (_, i) => i + 2));
  assertEquals(server.connectionCount, 1);
});

netTest(
  "put() follows a redirect, tells of it, and goes to the leader directly from then on",
  async (serve) => {
    const leader = serve(() => PUT_DONE);
    const follower = serve(() => leader.redirectTo(3));
    const redirects: string[] = [];
    using client = clientOf([follower], {
      onRedirect: (node, address) => redirects.push(`${node} ${nameOf(address)}`),
    });
    await client.put("a", "1");
    await client.put("b", "2");
    assertEquals(redirects, [`3 ${nameOf(leader.address)}`]);
    assertEquals([follower.requests.length, leader.requests.length], [1, 2]);
  },
);

netTest(
  "put() does not spin between two nodes that name each other, and takes the leader that comes",
  async (serve) => {
    const a = serve((_, self): ClientResponse => self.requests.length < 4 ? b.redirectTo(2) : PUT_DONE);
    const b = serve((): ClientResponse => a.redirectTo(1));
    using client = clientOf([a, b]);
    await client.put("k", "v");
    assertEquals([a.requests.length, b.requests.length <= 4], [4, true]);
  },
);

netTest(
  "put() gives up on nodes that name each other with few requests sent and NoLeaderError",
  async (serve) => {
    const a = serve((): ClientResponse => b.redirectTo(2));
    const b = serve((): ClientResponse => a.redirectTo(1));
    using client = clientOf([a, b], { timeoutMs: 400 });
    const error = await assertRejects(() => client.put("k", "v"), NoLeaderError, "0.4 s");
    assertMatch(error.message, new RegExp(`${nameOf(a.address)}\\D+node 2`));
    // One round for each pause, and pauses are 5, 10, 10… ms long at least.
    assert(
      a.requests.length + b.requests.length <= 2 * 41,
      `${a.requests.length + b.requests.length} requests`,
    );
  },
);

netTest("put() asks the next node when a connection is refused", async (serve) => {
  const server = serve(() => PUT_DONE);
  const client = new RpcClient({ servers: [refusingAddress(), refusingAddress(), server.address] });
  assertEquals(await client.put("k", "v"), { index: 5 });
  client.close();
});

netTest("put() keeps its id and sequence through every kind of failure", async (serve) => {
  const failures = [
    "close",
    "silence",
    errorResponse("noLeader"),
    errorResponse("busy", { retryAfterMs: 5 }),
  ] as const;
  const lost = { outcome: "unknown" } as const;
  const more = [errorResponse("leadershipLost", lost), errorResponse("shuttingDown", lost)];
  const replies = [...failures, { bytes: new Uint8Array([1, 2, 3, 4]) }, ...more, PUT_DONE];
  const server = serve(() => replies.shift() ?? "silence");
  using client = clientOf([server], { attemptTimeoutMs: 100 });
  assertEquals(await client.put("k", "v"), { index: 5 });
  const sessions = sessionsOf(server.requests);
  assertEquals(sessions.length, 8);
  assertEquals(new Set(sessions.map((session) => JSON.stringify(session))).size, 1);
  assertEquals(sessions[0]?.sequence, 1);
});

netTest("put() goes on from a node that accepts connections and says nothing", async (serve) => {
  const stalled = serve(() => "silence");
  const leader = serve(() => PUT_DONE);
  using client = clientOf([stalled, leader], { attemptTimeoutMs: 100, timeoutMs: 20_000 });
  const startMs = performance.now();
  await client.put("k", "v");
  const tookMs = performance.now() - startMs;
  assert(tookMs >= 95, `took ${tookMs} ms`);
  assertEquals(sessionsOf(stalled.requests), sessionsOf(leader.requests));
});

netTest("requests under way fail over together when the leader stalls", async (serve) => {
  let isStalled = false;
  const stalling = serve(() => isStalled ? "silence" : PUT_DONE);
  const next = serve(() => PUT_DONE);
  using client = clientOf([stalling, next], { attemptTimeoutMs: 500, timeoutMs: 60_000 });
  await client.put("k", "v");
  isStalled = true;
  const startMs = performance.now();
  await Promise.all(Array.from({ length: 100 }, () => client.put("k", "v")));
  assert(performance.now() - startMs < 25_000, "not one stall after the other");
  assertEquals(next.requests.length, 100);
});

netTest("while there is no leader one request looks for it and the others wait", async (serve) => {
  let hasLeader = true;
  const server = serve(() => hasLeader ? PUT_DONE : errorResponse("noLeader"));
  using client = clientOf([server]);
  await client.put("k", "v");
  hasLeader = false;
  const before = server.requests.length;
  const puts = Array.from({ length: 200 }, () => client.put("k", "v"));
  await new Promise((resolve) => setTimeout(resolve, 300));
  const during = server.requests.length - before;
  hasLeader = true;
  await Promise.all(puts);
  // Each asks once and learns that nobody leads; from then on only one of them asks.
  assert(during >= 200 && during < 200 + 60, `${during} requests during 300 ms`);
});

netTest("put() times out with the outcome unknown when a node may have taken it", async (serve) => {
  const server = serve(() => "silence");
  using client = clientOf([server], { timeoutMs: 300, attemptTimeoutMs: 100 });
  const error = await assertRejects(() => client.put("k", "v"), OutcomeUnknownError);
  golden("write-timeout", redact(error.message, { elapsed: /\d+ ms/g }));
  assertEquals([error.code, error.mayHaveTakenEffect], ["outcomeUnknown", true]);
});

netTest("get() times out as unanswered, for a read leaves nothing unknown", async (serve) => {
  const server = serve(() => "silence");
  using client = clientOf([server], { timeoutMs: 200, attemptTimeoutMs: 100 });
  const error = await assertRejects(() => client.get("k"), TimeoutError);
  golden("read-timeout", redact(error.message, { attempts: /\(.*\)/g }));
});

netTest("put() says that no node can be reached, each by its address", async () => {
  const servers = [refusingAddress(), refusingAddress()];
  const client = new RpcClient({ servers, timeoutMs: 200 });
  const error = await assertRejects(() => client.put("k", "v"), UnreachableError);
  golden("unreachable", redact(error.message));
  for (const server of servers) assertStringIncludes(error.message, nameOf(server));
  client.close();
});

netTest("put() says that there is no leader when nodes answer so", async (serve) => {
  const server = serve(() => errorResponse("noLeader"));
  const client = new RpcClient({ servers: [server.address, refusingAddress()], timeoutMs: 200 });
  const error = await assertRejects(() => client.put("k", "v"), NoLeaderError);
  assertMatch(error.message, new RegExp(`${nameOf(server.address)}\\D+leader`));
  assertStringIncludes(error.message, "connection refused");
  client.close();
});

netTest("garbage, HTTP and an answer to another request are no answers", async (serve) => {
  const replies = [
    { bytes: new TextEncoder().encode("HTTP/1.1 400 Bad Request\r\n\r\n") },
    {
      bytes: encodePacket({
        family: "request",
        envelope: { transactionId: "1" },
        message: { type: "PingRequest" },
      }),
    },
    { type: "GetResponse", found: true, value: VALUE, ...AGE } as const,
    PUT_DONE,
  ];
  const server = serve(() => replies.shift() ?? "silence");
  using client = clientOf([server]);
  assertEquals(await client.put("k", "v"), { index: 5 });
});

netTest(
  "an error that names no request breaks the connection, not the promise of each request",
  async (serve) => {
    const error = encodePacket({
      family: "response",
      envelope: { transactionId: "" },
      message: errorResponse("badRequest"),
    });
    let isFirst = true;
    const server = serve(() => {
      if (!isFirst) return PUT_DONE;
      isFirst = false;
      return { bytes: error };
    });
    using client = clientOf([server]);
    assertEquals(await client.put("k", "v"), { index: 5 });
  },
);

netTest("a bad request is not repeated", async (serve) => {
  const server = serve(() => errorResponse("badRequest"));
  using client = clientOf([server]);
  await assertRejects(() => client.get("k"), RequestError, "badRequest, says the test");
  assertEquals(server.requests.length, 1);
});

const FORGOTTEN = errorResponse("staleSequence", { outcome: "unknown" });

netTest(
  "a client that was forgotten while it was idle writes on under a new id, and nobody notices",
  async (serve) => {
    let isForgotten = false;
    const server = serve((request) =>
      isForgotten && request.type === "PutRequest" && request.answeredUpTo > 0 ? FORGOTTEN : PUT_DONE
    );
    using client = clientOf([server]);
    await client.put("k", "v");
    isForgotten = true;
    await Promise.all(Array.from({ length: 20 }, () => client.put("k", "v")));
    const sessions = sessionsOf(server.requests);
    const anew = sessions.slice(-20);
    assertEquals(new Set(sessions.map(({ clientId }) => clientId)).size, 2);
    assertEquals(new Set(anew.map(({ clientId }) => clientId)).size, 1);
    assertEquals(anew.map(({ sequence }) => sequence), Array.from({ length: 20 }, (_, i) => i + 1));
  },
);

netTest(
  "a write that a node may have had before its session was forgotten is not begun anew",
  async (serve) => {
    const replies = ["close", FORGOTTEN, PUT_DONE] as const;
    const server = serve((_, self) => replies[self.requests.length - 1] ?? "silence");
    using client = clientOf([server]);
    await assertRejects(() => client.put("k", "v"), SessionLostError);
    await client.put("k", "v");
    const [first, again, next] = sessionsOf(server.requests);
    assertEquals(again, first);
    assert(next?.clientId !== first?.clientId);
    assertEquals([next?.sequence, next?.answeredUpTo], [1, 0]);
  },
);

netTest("a client whose id was chosen keeps it, and says that its session was lost", async (serve) => {
  const server = serve((_, self) => self.requests.length === 1 ? FORGOTTEN : PUT_DONE);
  using client = clientOf([server], { clientId: new Uint8Array(16).fill(0xab) });
  await assertRejects(() => client.put("k", "v"), SessionLostError);
  await client.put("k", "v");
  const ids = sessionsOf(server.requests).map(({ clientId }) => clientId);
  assertEquals(ids, ["ab".repeat(16), "ab".repeat(16)]);
});

netTest("a signal ends a call at once, with its reason, and no further attempt is made", async (serve) => {
  const server = serve(() => "silence");
  using client = clientOf([server], { attemptTimeoutMs: 200, timeoutMs: 60_000 });
  const reason = new Error("the user went away");
  const calls: ((options: CallOptions) => Promise<unknown>)[] = [
    (options) => client.put("k", "v", options),
    (options) => client.get("k", options),
    (options) => readAll(client, options),
  ];
  const startMs = performance.now();
  for (const call of calls) {
    const controller = new AbortController();
    const result = call({ signal: controller.signal }).catch((error: unknown) => error);
    await new Promise((resolve) => setTimeout(resolve, 20));
    controller.abort(reason);
    assertEquals(await result, reason);
    assertEquals(await call({ signal: controller.signal }).catch((error: unknown) => error), reason);
  }
  assert(performance.now() - startMs < 30_000, "it did not wait for the time limit");
  await new Promise((resolve) => setTimeout(resolve, 500));
  assert(server.requests.length <= calls.length, `${server.requests.length} requests`);
});

netTest("a signal that says nothing changes nothing, and is not listened to any more", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = clientOf([server]);
  const { signal } = new AbortController();
  const listened: string[] = [];
  for (const name of ["addEventListener", "removeEventListener"] as const) {
    const original = signal[name].bind(signal) as (...args: unknown[]) => void;
    Object.defineProperty(signal, name, {
      value: (...args: unknown[]) => {
        listened.push(name);
        original(...args);
      },
    });
  }
  assertEquals(await client.put("k", "v", { signal }), { index: 5 });
  assertEquals(listened, ["addEventListener", "removeEventListener"]);
});

netTest("timeoutMs of a call holds for this one alone", async (serve) => {
  const server = serve((request) => request.type === "GetRequest" ? "silence" : PUT_DONE);
  using client = clientOf([server]);
  await assertRejects(() => client.get("k", { timeoutMs: 100 }), TimeoutError, "0.1 s");
  await client.put("k", "v");
});

netTest("snapshot() waits for the node that takes it, and lets no other take one too", async (serve) => {
  const slow = serve(async ({ type }) => {
    if (type === "PingRequest") return { type: "PingResponse", node: 1, role: "leader", leader: 1 };
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    return { type: "SnapshotResponse", node: 1, index: 7, totalBytes: 100 };
  });
  const other = serve(() => ({ type: "SnapshotResponse", node: 2, index: 7, totalBytes: 100 }));
  using client = clientOf([slow, other], { attemptTimeoutMs: 1_000, timeoutMs: 30_000 });
  assertEquals((await client.snapshot()).node, 1);
  assertEquals(other.requests.length, 0);
});

netTest("on the sockets of Node it does the same, and says the same", async (serve) => {
  const long = new Uint8Array(1024 * 1024).map((_, i) => i * 7);
  let isStarted = false;
  const server = serve((request) => {
    if (!isStarted) {
      isStarted = true;
      return "close";
    }
    if (request.type !== "GetRequest") return PUT_DONE;
    return { type: "GetResponse", found: true, value: long, ...AGE };
  });
  const platform = nodePlatform();
  using client = clientOf([server], { platform });
  assertEquals(await client.put("k", long), { index: 5 });
  const values = await Promise.all(Array.from({ length: 5 }, () => client.get("k")));
  assert(values.every((value) => value !== undefined && indexOfDifference(value, long) === -1));
  const refusing = refusingAddress();
  using lost = new RpcClient({ servers: [refusing], timeoutMs: 200, platform });
  golden("connection-refused", redact((await assertRejects(() => lost.get("k"), UnreachableError)).message));
});

function indexOfDifference(a: Uint8Array, b: Uint8Array): number {
  return a.length === b.length ? a.findIndex((byte, i) => byte !== b[i]) : 0;
}

Deno.test("a missing permission ends a call at once, and says which it is", async () => {
  const platform = {
    ...denoPlatform(),
    connect: () => Promise.reject(new PermissionError("this program may not connect to a:1")),
  };
  using client = new RpcClient({ servers: [{ host: "a", port: 1 }, { host: "b", port: 1 }], platform });
  golden("permission-denied", (await assertRejects(() => client.put("k", "v"), PermissionError)).message);
  golden("permission-denied", (await assertRejects(() => client.get("k"), PermissionError)).message);
});

netTest("ping() takes the answer of any node and does not take it for the leader", async (serve) => {
  const follower = serve((request): ClientResponse =>
    request.type === "PingRequest"
      ? { type: "PingResponse", node: 1, role: "follower", leader: 2 }
      : leader.redirectTo(2)
  );
  const leader = serve(() => PUT_DONE);
  using client = clientOf([follower, leader]);
  await client.ping();
  await client.put("k", "v");
  await client.ping();
  assertEquals([follower.requests.length, leader.requests.length], [3, 1]);
});

netTest("oneShot opens a connection for each request and closes it", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = clientOf([server], { oneShot: true });
  await client.put("a", "1");
  await client.put("b", "2");
  assertEquals(server.connectionCount, 2);
});

netTest("close() fails what is under way, and what comes later", async (serve) => {
  const server = serve(() => "silence");
  const client = clientOf([server]);
  const [put, get] = [client.put("k", "v"), client.get("k")].map((promise) =>
    promise.catch((error: unknown) => error)
  );
  await new Promise((resolve) => setTimeout(resolve, 50));
  client.close();
  assertInstanceOf(await put, OutcomeUnknownError);
  assertInstanceOf(await get, ClientClosedError);
  await assertRejects(() => client.get("k"), ClientClosedError);
});

Deno.test("put() refuses keys and values that the protocol does not carry, naming the limit", async () => {
  const client = new RpcClient({ servers: [{ host: "127.0.0.1", port: 1 }] });
  golden("empty-key", (await assertRejects(() => client.put("", "v"), RequestError)).message);
  golden("long-key", (await assertRejects(() => client.get("k".repeat(2071)), RequestError)).message);
  golden(
    "long-value",
    (await assertRejects(() => client.put("k", new Uint8Array(1024 * 1024 + 1)), RequestError)).message,
  );
  golden("lone-surrogate", (await assertRejects(() => client.put("k", "\ud800"), RequestError)).message);
  const long = new Uint8Array(2 * 1024 * 1024 + 1);
  golden("long-command", (await assertRejects(() => client.submit(long), RequestError)).message);
  golden("long-query", (await assertRejects(() => client.query(long), RequestError)).message);
  client.close();
});

Deno.test("every wrong argument is a RequestError that names it, and nothing is sent", async () => {
  const connected: string[] = [];
  const platform = {
    ...denoPlatform(),
    connect: ({ host }: ServerAddress) => {
      connected.push(host);
      return Promise.reject(new Error("no network"));
    },
  };
  const server = { host: "a", port: 1 };
  using client = new RpcClient({ servers: [server], platform });
  const address = { host: "b", peerPort: 1, clientPort: 2 };
  // As a program in JavaScript may call it.
  const wrong = <T>(value: unknown) => value as T;
  const clientWith = (options: Record<string, unknown>) => () =>
    Promise.resolve().then(() => new RpcClient(wrong({ servers: [server], ...options })));
  const calls: readonly (() => Promise<unknown>)[] = [
    () => client.put(wrong(5), "v"),
    () => client.put("k", wrong(undefined)),
    () => client.put("k", wrong(new ArrayBuffer(3))),
    () => client.get(wrong(null)),
    () => client.delete(wrong(["k"])),
    () => client.get("k", { timeoutMs: 0 }),
    () => client.get("k", { timeoutMs: Infinity }),
    () => readAll(client, { timeoutMs: NaN }),
    () => client.get("k", { signal: wrong("stop") }),
    () => client.register(1.5, address),
    () => client.register(4, { ...address, host: "" }),
    () => client.move(4, { ...address, peerPort: 65_536 }),
    () => client.deregister(-1),
    () => client.transfer(-1),
    clientWith({ servers: [] }),
    clientWith({ servers: "a:1" }),
    clientWith({ servers: [{ host: "a", port: "1" }] }),
    clientWith({ servers: ["a:1"] }),
    () => Promise.resolve().then(() => Reflect.construct(RpcClient, [])),
    clientWith({ servers: [server, null] }),
    clientWith({ clientId: new Uint8Array(3) }),
    clientWith({ clientId: "x".repeat(16) }),
    clientWith({ timeoutMs: -5 }),
    clientWith({ attemptTimeoutMs: "soon" }),
    clientWith({ readFrom: "all" }),
  ];
  const errors = await Promise.all(calls.map((call) => assertRejects(call, RequestError)));
  golden("invalid-arguments", errors.map(({ message }) => message));
  assertEquals(connected, []);
});

netTest("a port that closes without a word may be the one that nodes have for each other", async (serve) => {
  using client = clientOf([serve(() => "close")], { timeoutMs: 200 });
  golden("wrong-port", redact((await assertRejects(() => client.get("k"), TimeoutError)).message));
});

/** Serves any get. */
const EMPTY: ClientResponse = { type: "GetResponse", found: false, value: new Uint8Array(), ...AGE };

netTest("a client says which cluster it means, and holds on to the first that answers", async (serve) => {
  const uid = "0123456789abcdef".repeat(2);
  const server = serve(() => EMPTY);
  server.greet = () => ({ type: "HelloResponse", node: 1, clusterId: "shop", clusterUid: uid });
  using client = clientOf([server], { cluster: { id: "shop" }, oneShot: true });
  await client.get("a");
  await client.get("a");
  assertEquals(server.greetings.map(({ clusterId, clusterUid }) => [clusterId, clusterUid]), [
    ["shop", ""],
    ["shop", uid],
  ]);
});

netTest("a cluster that has no uid yet is asked again when it has served a request", async (serve) => {
  const server = serve(() => EMPTY);
  let uid = "";
  server.greet = () => ({ type: "HelloResponse", node: 1, clusterId: "shop", clusterUid: uid });
  using client = clientOf([server]);
  await client.get("a");
  uid = "0123456789abcdef".repeat(2);
  for (let i = 0; i < 3; i++) await client.get("a");
  assertEquals(server.greetings.length, 2);
});

netTest(
  "a node that had no uid hears the one that another has told, before it is asked again",
  async (serve) => {
    const uid = "0123456789abcdef".repeat(2);
    const hello = { type: "HelloResponse", node: 1, clusterId: "shop" } as const;
    const named: (string | undefined)[] = [];
    const first = serve(() => {
      named.push(first.greetings.at(-1)?.clusterUid);
      return named.length === 1 ? second.redirectTo() : EMPTY;
    });
    const second: FakeServer = serve(() => first.redirectTo());
    first.greet = () => ({ ...hello, clusterUid: "" });
    second.greet = () => ({ ...hello, clusterUid: uid });
    using client = clientOf([first, second]);
    await client.get("a");
    assertEquals(named, ["", uid]);
  },
);

netTest("where another cluster answers, nothing is done, and the error says so", async (serve) => {
  const refused = errorResponse("clusterMismatch");
  const server = serve(() => refused);
  server.greet = () => refused;
  using client = clientOf([server], { cluster: { id: "shop" } });
  const error = await assertRejects(() => client.put("a", "b"), ClusterMismatchError);
  assertEquals([error.code, server.requests.length], ["clusterMismatch", 1]);
});
