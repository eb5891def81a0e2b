import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { type ClientRequest, type ClientResponse, encodePacket, NO_METADATA } from "../../packraft/mod.ts";
import {
  type CallOptions,
  ClientClosedError,
  type ClientOptions,
  ClusterMismatchError,
  denoPlatform,
  formatServerAddress,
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
import { report } from "../support/observability/node_reports.ts";
import { errorResponse, FakeServer, type Handler, refusingAddress } from "../support/client/fake_server.ts";
import { encodePair, getStale, readAll } from "../support/client/raw_reads.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/rpc_client.golden" with { type: "text" };
import { redact } from "../support/redact.ts";
import { TickingTime } from "../support/client/fake_time.ts";
import { until } from "../support/loopback.ts";
import { withConnect } from "../../src/client/transport/platform.ts";

const golden = goldenFile(import.meta, expected);

const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 } as const;

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** Runs a test and then stops the fake servers it started. */
function netTest(name: string, run: (serve: (handler: Handler) => FakeServer) => Promise<void>): void {
  Deno.test({
    name: isAllowed ? name : `${name} (ignored: needs --allow-net)`,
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

function createClient(servers: readonly FakeServer[], options: Partial<ClientOptions> = {}): RpcClient {
  return new RpcClient({ servers: servers.map(({ address }) => address), timeoutMs: 20_000, ...options });
}

netTest("200,000 concurrent puts each get their own response", async (serve) => {
  const server = serve((request) => ({
    type: "PutResponse",
    index: request.type === "PutRequest" ? Number(new TextDecoder().decode(request.key)) : 0,
  }));
  using client = createClient([server], { timeoutMs: 300_000, attemptTimeoutMs: 60_000 });
  const count = 200_000; // would take minutes with an O(n) dequeue
  const puts = Array.from({ length: count }, (_, at) => client.put(`${at}`, "v"));
  const indexes = (await Promise.all(puts)).map(({ index }) => index);
  assertEquals(indexes.filter((index, at) => index !== at), []);
});

const PUT_DONE: ClientResponse = { type: "PutResponse", index: 5 };
const [KEY, VALUE] = ["key", "value"].map((text) => new TextEncoder().encode(text)) as [
  Uint8Array,
  Uint8Array,
];

/** Extracts the session fields of the write requests. */
function extractSessions(
  requests: readonly ClientRequest[],
): { clientId: string; sequence: number; acknowledgedUpTo: number }[] {
  return requests.flatMap((request) =>
    request.type === "PutRequest" || request.type === "DeleteRequest"
      ? [{
        clientId: request.clientId.toHex(),
        sequence: request.sequence,
        acknowledgedUpTo: request.acknowledgedUpTo,
      }]
      : []
  );
}

netTest(
  "put(), delete(), get(), ping() and status() send their arguments and return the response",
  async (serve) => {
    const server = serve((request) => {
      switch (request.type) {
        case "PutRequest":
          return PUT_DONE;
        case "DeleteRequest":
          return { type: "DeleteResponse", index: 6, found: true };
        case "GetRequest":
          return {
            type: "GetResponse",
            ...NO_METADATA,
            found: request.key.length === 3,
            value: VALUE,
            ...AGE,
          };
        case "PingRequest":
          return { type: "PingResponse", node: 2, role: "follower", leader: 1 };
        default:
          return report(2, { commitIndex: 8 });
      }
    });
    using client = createClient([server]);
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
  "returned values are not overwritten by later responses",
  async (serve) => {
    const valueOf = (key: Uint8Array) => new Uint8Array(700).fill((key[1] ?? 0) * 7);
    const server = serve((request) => {
      if (request.type === "GetRequest") {
        return { type: "GetResponse", ...NO_METADATA, found: true, value: valueOf(request.key), ...AGE };
      }
      const entries = Array.from({ length: 10 }, (_, i) => new Uint8Array([0, i]))
        .map((key) => ({ key, value: valueOf(key) }));
      return { type: "QueryResponse", ...AGE, more: false, results: entries.map(encodePair) };
    });
    using client = createClient([server]);
    const keys = Array.from({ length: 200 }, (_, i) => new Uint8Array([0, i]));
    const entries = await readAll(client);
    const values = await Promise.all(keys.map((key) => client.get(key)));
    const later = await Promise.all(keys.toReversed().map((key) => client.get(key)));
    await Promise.all(keys.map((key) => getStale(client, key)));
    assertEquals(values, keys.map(valueOf));
    assertEquals(later.toReversed(), values);
    for (const { key, value } of entries) assertEquals(value, valueOf(key));
  },
);

netTest("get() still works after an earlier value's buffer is transferred", async (serve) => {
  const server = serve(() => ({ type: "GetResponse", ...NO_METADATA, found: true, value: VALUE, ...AGE }));
  using client = createClient([server]);
  const value = await client.get("k");
  assert(value !== undefined && value.buffer instanceof ArrayBuffer);
  structuredClone(value, { transfer: [value.buffer] });
  assertEquals(await client.get("k"), VALUE);
});

netTest("put() encodes string keys and values as UTF-8", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = createClient([server]);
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

netTest("call() collects response pages in order", async (serve) => {
  const page = (more: boolean, ...keys: string[]): ClientResponse => ({
    type: "QueryResponse",
    ...AGE,
    more,
    results: keys.map((key) => encodePair({ key: new TextEncoder().encode(key), value: VALUE })),
  });
  const server = serve(() => [page(true, "a", "b"), page(true), page(false, "c")]);
  using client = createClient([server]);
  const keys = (await readAll(client)).map(({ key }) => new TextDecoder().decode(key));
  assertEquals(keys, ["a", "b", "c"]);
});

netTest("get() ignores stray pages before its response", async (serve) => {
  const server = serve(
    () => [
      { type: "QueryResponse", more: true, ...AGE, results: [] },
      { type: "GetResponse", ...NO_METADATA, found: true, value: VALUE, ...AGE },
    ],
  );
  using client = createClient([server]);
  assertEquals(await client.get(KEY), VALUE);
});

netTest("call() restarts on another node after a failure between pages", async (serve) => {
  const entry = { key: KEY, value: VALUE };
  const healthy = serve(() => ({
    type: "QueryResponse",
    more: false,
    ...AGE,
    results: [entry].map(encodePair),
  }));
  const broken = serve(
    () => [
      { type: "QueryResponse", more: true, ...AGE, results: [entry, entry].map(encodePair) },
      errorResponse("shuttingDown"),
    ],
  );
  using client = createClient([broken, healthy]);
  assertEquals(await readAll(client), [entry]);
});

netTest("put() matches out-of-order responses by transaction id", async (serve) => {
  const held: ((reply: ClientResponse) => void)[] = [];
  const server = serve((request) => {
    if (request.type !== "PutRequest") return "silence";
    if (request.sequence === 1) return { type: "PutResponse", index: 1 }; // finds the leader
    const response = new Promise<ClientResponse>((resolve) => held.push(resolve));
    if (held.length === 20) {
      held.toReversed().forEach((resolve, i) => resolve({ type: "PutResponse", index: 21 - i }));
    }
    return response;
  });
  using client = createClient([server]);
  await client.put("k", "v");
  // Per-call timeouts prevent batching.
  const results = await Promise.all(
    Array.from({ length: 20 }, () => client.put("k", "v", { timeoutMs: 30_000 })),
  );
  assertEquals(server.batches, []);
  assertEquals(results.map(({ index }) => index), Array.from({ length: 20 }, (_, i) => i + 2));
  assertEquals(server.connectionCount, 1);
});

netTest(
  "put() follows and reports a redirect, then caches the leader",
  async (serve) => {
    const leader = serve(() => PUT_DONE);
    const follower = serve(() => leader.redirectTo(3));
    const redirects: string[] = [];
    using client = createClient([follower], {
      onRedirect: (node, address) => redirects.push(`${node} ${formatServerAddress(address)}`),
    });
    await client.put("a", "1");
    await client.put("b", "2");
    assertEquals(redirects, [`3 ${formatServerAddress(leader.address)}`]);
    assertEquals([follower.requests.length, leader.requests.length], [1, 2]);
  },
);

netTest(
  "put() backs off in a redirect loop until a leader emerges",
  async (serve) => {
    const a = serve((_, self): ClientResponse => self.requests.length < 4 ? b.redirectTo(2) : PUT_DONE);
    const b = serve((): ClientResponse => a.redirectTo(1));
    using client = createClient([a, b]);
    await client.put("k", "v");
    assertEquals([a.requests.length, b.requests.length <= 4], [4, true]);
  },
);

netTest(
  "put() fails with NoLeaderError in a redirect loop after a bounded number of requests",
  async (serve) => {
    const a = serve((): ClientResponse => b.redirectTo(2));
    const b = serve((): ClientResponse => a.redirectTo(1));
    using client = createClient([a, b], { timeoutMs: 400, platform: new TickingTime() });
    const error = await assertRejects(() => client.put("k", "v"), NoLeaderError, "0.4 s");
    assertMatch(error.message, new RegExp(`${formatServerAddress(a.address)}\\D+node 2`));
    // One round per backoff, and the backoffs last at least 5, 10, 10… ms.
    assert(
      a.requests.length + b.requests.length <= 2 * 41,
      `${a.requests.length + b.requests.length} requests`,
    );
  },
);

netTest("put() tries the next node when a connection is refused", async (serve) => {
  const server = serve(() => PUT_DONE);
  const client = new RpcClient({ servers: [refusingAddress(), refusingAddress(), server.address] });
  assertEquals(await client.put("k", "v"), { index: 5 });
  client.close();
});

netTest("put() retries with the same client id and sequence after every kind of failure", async (serve) => {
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
  using client = createClient([server], { attemptTimeoutMs: 100, platform: new TickingTime() });
  assertEquals(await client.put("k", "v"), { index: 5 });
  const sessions = extractSessions(server.requests);
  assertEquals(sessions.length, 8);
  assertEquals(new Set(sessions.map((session) => JSON.stringify(session))).size, 1);
  assertEquals(sessions[0]?.sequence, 1);
});

netTest("put() fails over from a node that accepts connections but never responds", async (serve) => {
  const stalled = serve(() => "silence");
  const leader = serve(() => PUT_DONE);
  using client = createClient([stalled, leader], {
    attemptTimeoutMs: 100,
    platform: new TickingTime(),
  });
  const startMs = performance.now();
  await client.put("k", "v");
  const tookMs = performance.now() - startMs;
  assert(tookMs >= 95, `took ${tookMs} ms`);
  assertEquals(extractSessions(stalled.requests), extractSessions(leader.requests));
});

netTest("in-flight requests fail over together when the leader stalls", async (serve) => {
  let isStalled = false;
  const stalling = serve(() => isStalled ? "silence" : PUT_DONE);
  const next = serve(() => PUT_DONE);
  using client = createClient([stalling, next], {
    attemptTimeoutMs: 500,
    timeoutMs: 60_000,
    platform: new TickingTime(),
  });
  await client.put("k", "v");
  isStalled = true;
  const startMs = performance.now();
  await Promise.all(Array.from({ length: 100 }, () => client.put("k", "v")));
  assert(performance.now() - startMs < 25_000, "the requests must not time out one by one");
  assertEquals(next.requests.length, 100);
});

netTest("without a leader, one request probes while the others wait", async (serve) => {
  let hasLeader = true;
  const server = serve(() => hasLeader ? PUT_DONE : errorResponse("noLeader"));
  const platform = new TickingTime();
  using client = createClient([server], { platform });
  await client.put("k", "v");
  hasLeader = false;
  const before = server.requests.length;
  const puts = Array.from({ length: 200 }, () => client.put("k", "v"));
  await new Promise<void>((resolve) => platform.after(300, resolve));
  const during = server.requests.length - before;
  hasLeader = true;
  await Promise.all(puts);
  // Each request gets noLeader once; after that only one of them retries.
  assert(during >= 200 && during < 200 + 60, `${during} requests during 300 ms`);
});

netTest("put() times out with OutcomeUnknownError if a node may have received it", async (serve) => {
  const server = serve(() => "silence");
  using client = createClient([server], {
    timeoutMs: 300,
    attemptTimeoutMs: 100,
    platform: new TickingTime(),
  });
  const error = await assertRejects(() => client.put("k", "v"), OutcomeUnknownError);
  golden("write-timeout", redact(error.message, { elapsed: /\d+ ms/g }));
  assertEquals([error.code, error.mayHaveTakenEffect], ["outcomeUnknown", true]);
});

netTest("get() times out with TimeoutError, since a read has no side effects", async (serve) => {
  const server = serve(() => "silence");
  using client = createClient([server], {
    timeoutMs: 200,
    attemptTimeoutMs: 100,
    platform: new TickingTime(),
  });
  const error = await assertRejects(() => client.get("k"), TimeoutError);
  golden("read-timeout", redact(error.message, { attempts: /\(.*\)/g }));
});

netTest("put() fails with an UnreachableError that lists every address", async () => {
  const servers = [refusingAddress(), refusingAddress()];
  const client = new RpcClient({ servers, timeoutMs: 200, platform: new TickingTime() });
  const error = await assertRejects(() => client.put("k", "v"), UnreachableError);
  golden("unreachable", redact(error.message));
  for (const server of servers) assertStringIncludes(error.message, formatServerAddress(server));
  client.close();
});

netTest("put() fails with NoLeaderError when nodes report no leader", async (serve) => {
  const server = serve(() => errorResponse("noLeader"));
  const client = new RpcClient({
    servers: [server.address, refusingAddress()],
    timeoutMs: 200,
    platform: new TickingTime(),
  });
  const error = await assertRejects(() => client.put("k", "v"), NoLeaderError);
  assertMatch(error.message, new RegExp(`${formatServerAddress(server.address)}\\D+leader`));
  assertStringIncludes(error.message, "connection refused");
  client.close();
});

netTest(
  "an HTTP response, a request packet or a response of the wrong type causes a retry",
  async (serve) => {
    const replies = [
      { bytes: new TextEncoder().encode("HTTP/1.1 400 Bad Request\r\n\r\n") },
      {
        bytes: encodePacket({
          family: "request",
          envelope: { transactionId: "1" },
          message: { type: "PingRequest" },
        }),
      },
      { type: "GetResponse", ...NO_METADATA, found: true, value: VALUE, ...AGE } as const,
      PUT_DONE,
    ];
    const reply = () => replies.shift() ?? "silence";
    using client = createClient([serve(reply), serve(reply)]); // a sole HTTP port is not retried
    assertEquals(await client.put("k", "v"), { index: 5 });
  },
);

netTest(
  "an error without a transaction id fails the connection, and its requests are retried",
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
    using client = createClient([server]);
    assertEquals(await client.put("k", "v"), { index: 5 });
  },
);

netTest("a bad request is not retried", async (serve) => {
  const server = serve(() => errorResponse("badRequest"));
  using client = createClient([server]);
  await assertRejects(() => client.get("k"), RequestError, "injected badRequest");
  assertEquals(server.requests.length, 1);
});

const EVICTED = errorResponse("staleSequence", { outcome: "unknown" });

netTest(
  "a client whose idle session was evicted transparently switches to a new id",
  async (serve) => {
    let isEvicted = false;
    const server = serve((request) =>
      isEvicted && request.type === "PutRequest" && request.acknowledgedUpTo > 0 ? EVICTED : PUT_DONE
    );
    using client = createClient([server]);
    await client.put("k", "v");
    isEvicted = true;
    await Promise.all(Array.from({ length: 20 }, () => client.put("k", "v")));
    const sessions = extractSessions(server.requests);
    const resubmitted = sessions.slice(-20);
    assertEquals(new Set(sessions.map(({ clientId }) => clientId)).size, 2);
    assertEquals(new Set(resubmitted.map(({ clientId }) => clientId)).size, 1);
    assertEquals(resubmitted.map(({ sequence }) => sequence), Array.from({ length: 20 }, (_, i) => i + 1));
  },
);

netTest(
  "a write that may have been applied before its session was evicted is not resubmitted",
  async (serve) => {
    const replies = ["close", EVICTED, EVICTED, PUT_DONE] as const;
    const server = serve((_, self) => replies[self.requests.length - 1] ?? "silence");
    using client = createClient([server]);
    await assertRejects(() => client.put("k", "v"), SessionLostError);
    await client.put("k", "v");
    const [first, again, probe, next] = extractSessions(server.requests);
    assertEquals(again, first);
    assertEquals([probe?.clientId, probe?.sequence], [first?.clientId, 2], "the session may still exist");
    assert(next?.clientId !== first?.clientId);
    assertEquals([next?.sequence, next?.acknowledgedUpTo], [1, 0]);
  },
);

netTest("a client with an explicit id keeps it and throws SessionLostError", async (serve) => {
  const server = serve((_, self) => self.requests.length === 1 ? EVICTED : PUT_DONE);
  using client = createClient([server], { clientId: new Uint8Array(16).fill(0xab) });
  await assertRejects(() => client.put("k", "v"), SessionLostError);
  await client.put("k", "v");
  const ids = extractSessions(server.requests).map(({ clientId }) => clientId);
  assertEquals(ids, ["ab".repeat(16), "ab".repeat(16)]);
});

netTest("a session id comes from the platform, even one that a token provider wraps", async (serve) => {
  const server = serve(() => PUT_DONE);
  const platform = { ...denoPlatform(), randomBytes: (count: number) => new Uint8Array(count).fill(0xcd) };
  using client = createClient([server], { platform, token: () => "secret" });
  await client.put("k", "v");
  assertEquals(extractSessions(server.requests).map(({ clientId }) => clientId), ["cd".repeat(16)]);
});

netTest("aborting rejects a call immediately with the signal's reason and stops retries", async (serve) => {
  const server = serve(() => "silence");
  using client = createClient([server], {
    attemptTimeoutMs: 200,
    timeoutMs: 60_000,
    platform: new TickingTime(),
  });
  const reason = new Error("cancelled by the user");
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
  assert(performance.now() - startMs < 30_000, "the calls must not wait for the timeout");
  await new Promise((resolve) => setTimeout(resolve, 500));
  assert(server.requests.length <= calls.length, `${server.requests.length} requests`);
});

netTest("a completed call removes its abort listener", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = createClient([server]);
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

netTest("a per-call timeoutMs applies only to that call", async (serve) => {
  const server = serve((request) => request.type === "GetRequest" ? "silence" : PUT_DONE);
  using client = createClient([server], { platform: new TickingTime() });
  await assertRejects(() => client.get("k", { timeoutMs: 100 }), TimeoutError, "0.1 s");
  await client.put("k", "v");
});

netTest("snapshot() waits for a slow node instead of retrying on another", async (serve) => {
  const slow = serve(async ({ type }) => {
    if (type === "PingRequest") return { type: "PingResponse", node: 1, role: "leader", leader: 1 };
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    return { type: "SnapshotResponse", node: 1, index: 7, totalBytes: 100 };
  });
  const other = serve(() => ({ type: "SnapshotResponse", node: 2, index: 7, totalBytes: 100 }));
  using client = createClient([slow, other], { attemptTimeoutMs: 1_000, timeoutMs: 30_000 });
  assertEquals((await client.snapshot()).node, 1);
  assertEquals(other.requests.length, 0);
});

netTest("the Node platform has the same behaviour and errors", async (serve) => {
  const long = new Uint8Array(1024 * 1024).map((_, i) => i * 7);
  let isStarted = false;
  const server = serve((request) => {
    if (!isStarted) {
      isStarted = true;
      return "close";
    }
    if (request.type !== "GetRequest") return PUT_DONE;
    return { type: "GetResponse", ...NO_METADATA, found: true, value: long, ...AGE };
  });
  const platform = nodePlatform();
  using client = createClient([server], { platform });
  assertEquals(await client.put("k", long), { index: 5 });
  const values = await Promise.all(Array.from({ length: 5 }, () => client.get("k")));
  assert(values.every((value) => value !== undefined && indexOfDifference(value, long) === -1));
  const refusing = refusingAddress();
  using lost = new RpcClient({
    servers: [refusing],
    timeoutMs: 200,
    platform: withConnect(new TickingTime(), platform.connect),
  });
  golden("connection-refused", redact((await assertRejects(() => lost.get("k"), UnreachableError)).message));
});

function indexOfDifference(a: Uint8Array, b: Uint8Array): number {
  return a.length === b.length ? a.findIndex((byte, i) => byte !== b[i]) : 0;
}

Deno.test("a missing permission fails a call immediately with PermissionError", async () => {
  const platform = {
    ...denoPlatform(),
    connect: () => Promise.reject(new PermissionError("no permission to connect to a:1")),
  };
  using client = new RpcClient({ servers: [{ host: "a", port: 1 }, { host: "b", port: 1 }], platform });
  golden("permission-denied", (await assertRejects(() => client.put("k", "v"), PermissionError)).message);
  golden("permission-denied", (await assertRejects(() => client.get("k"), PermissionError)).message);
});

netTest("ping() accepts any node's response without caching that node as the leader", async (serve) => {
  const follower = serve((request): ClientResponse =>
    request.type === "PingRequest"
      ? { type: "PingResponse", node: 1, role: "follower", leader: 2 }
      : leader.redirectTo(2)
  );
  const leader = serve(() => PUT_DONE);
  using client = createClient([follower, leader]);
  await client.ping();
  await client.put("k", "v");
  await client.ping();
  assertEquals([follower.requests.length, leader.requests.length], [3, 1]);
});

netTest("oneShot opens a connection for each request and closes it", async (serve) => {
  const server = serve(() => PUT_DONE);
  using client = createClient([server], { oneShot: true });
  await client.put("a", "1");
  await client.put("b", "2");
  assertEquals(server.connectionCount, 2);
});

netTest("close() fails in-flight and subsequent calls", async (serve) => {
  const server = serve(() => "silence");
  const client = createClient([server]);
  const [put, get] = [client.put("k", "v"), client.get("k")].map((promise) =>
    promise.catch((error: unknown) => error)
  );
  await until(() => server.requests.some(({ type }) => type === "PutRequest"), "the put to arrive");
  client.close();
  assertInstanceOf(await put, OutcomeUnknownError);
  assertInstanceOf(await get, ClientClosedError);
  await assertRejects(() => client.get("k"), ClientClosedError);
});

Deno.test("arguments outside the protocol's limits are rejected with the limit", async () => {
  const client = new RpcClient({ servers: [{ host: "127.0.0.1", port: 1 }] });
  golden("empty-key", (await assertRejects(() => client.put("", "v"), RequestError)).message);
  golden("long-key", (await assertRejects(() => client.get("k".repeat(2071)), RequestError)).message);
  golden(
    "long-value",
    (await assertRejects(() => client.put("k", new Uint8Array(1536 * 1024 + 1)), RequestError)).message,
  );
  golden("lone-surrogate", (await assertRejects(() => client.put("k", "\ud800"), RequestError)).message);
  const long = new Uint8Array(2 * 1024 * 1024 + 1);
  golden("long-command", (await assertRejects(() => client.submit(long), RequestError)).message);
  golden("long-query", (await assertRejects(() => client.query(long), RequestError)).message);
  client.close();
});

Deno.test("an invalid argument causes a RequestError that identifies it, and nothing is sent", async () => {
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
  // Simulates an untyped JavaScript caller.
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

netTest("a connection closed without a response suggests that the address is a peer port", async (serve) => {
  using client = createClient([serve(() => "close")], { timeoutMs: 200, platform: new TickingTime() });
  golden("wrong-port", redact((await assertRejects(() => client.get("k"), TimeoutError)).message));
});

const EMPTY: ClientResponse = {
  type: "GetResponse",
  ...NO_METADATA,
  found: false,
  value: new Uint8Array(),
  ...AGE,
};

netTest("the handshake sends the expected cluster id and pins the first uid received", async (serve) => {
  const uid = "0123456789abcdef".repeat(2);
  const server = serve(() => EMPTY);
  server.handleHello = () => ({ type: "HelloResponse", node: 1, clusterId: "shop", clusterUid: uid });
  using client = createClient([server], { cluster: { id: "shop" }, oneShot: true });
  await client.get("a");
  await client.get("a");
  assertEquals(server.hellos.map(({ clusterId, clusterUid }) => [clusterId, clusterUid]), [
    ["shop", ""],
    ["shop", uid],
  ]);
});

netTest("the handshake is repeated after a successful request if the cluster had no uid", async (serve) => {
  const server = serve(() => EMPTY);
  let uid = "";
  server.handleHello = () => ({ type: "HelloResponse", node: 1, clusterId: "shop", clusterUid: uid });
  using client = createClient([server]);
  await client.get("a");
  uid = "0123456789abcdef".repeat(2);
  for (let i = 0; i < 3; i++) await client.get("a");
  assertEquals(server.hellos.length, 2);
});

netTest(
  "a uid learned from one node is sent to a node that had none before its next request",
  async (serve) => {
    const uid = "0123456789abcdef".repeat(2);
    const hello = { type: "HelloResponse", node: 1, clusterId: "shop" } as const;
    const sentUids: (string | undefined)[] = [];
    const first = serve(() => {
      sentUids.push(first.hellos.at(-1)?.clusterUid);
      return sentUids.length === 1 ? second.redirectTo() : EMPTY;
    });
    const second: FakeServer = serve(() => first.redirectTo());
    first.handleHello = () => ({ ...hello, clusterUid: "" });
    second.handleHello = () => ({ ...hello, clusterUid: uid });
    using client = createClient([first, second]);
    await client.get("a");
    assertEquals(sentUids, ["", uid]);
  },
);

netTest("a cluster mismatch fails with ClusterMismatchError and is not retried", async (serve) => {
  const mismatch = errorResponse("clusterMismatch");
  const server = serve(() => mismatch);
  server.handleHello = () => mismatch;
  using client = createClient([server], { cluster: { id: "shop" } });
  const error = await assertRejects(() => client.put("a", "b"), ClusterMismatchError);
  assertEquals([error.code, server.requests.length], ["clusterMismatch", 1]);
});

netTest(
  "a membership change keeps its condition across attempts, and renews it only if none was applied",
  async (serve) => {
    const conditions: (number | undefined)[] = [];
    const member = {
      id: 4,
      host: "h",
      peerPort: 1,
      clientPort: 2,
      role: "voter",
      incarnation: 0,
      admission: 0,
    } as const;
    const cluster = { leader: 1, term: 1, hasAddresses: true, clusterId: "drafty", clusterUid: "" };
    let index = 0;
    const server = serve((request) => {
      if (request.type !== "ChangeMembersRequest") {
        return { type: "MembersResponse", ...cluster, index: index += 10, members: [member] };
      }
      if (conditions.push(request.ifIndexBelow) === 2) return "close";
      return { ...errorResponse("failedPrecondition"), reason: "membersChanged" };
    });
    using client = new RpcClient({ servers: [server.address], timeoutMs: 60_000 });
    await assertRejects(() => client.deregister(4), OutcomeUnknownError);
    assertEquals(conditions, [11, 21, 21]);
  },
);
