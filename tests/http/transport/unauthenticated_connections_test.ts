/** Denial-of-service limits for unauthenticated connections on the HTTP port. */
import { assertEquals, assertMatch } from "@std/assert";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { concat } from "@std/bytes";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { healthRoutes } from "../../../src/http/admin/health.ts";
import { type Exchange, HttpListener } from "../../../src/http/mod.ts";
import { UnauthenticatedRateLimiter } from "../../../src/http/transport/unauthenticated_connections.ts";
import { PREFACE, requestFrames } from "../../chaos/http2_frames.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { CLUSTER, issueCertificate, TRUSTED_CA } from "../../platform/deno/certificates.ts";

const HELLO = { handle: () => new Response("hello"), close: () => {} };
const identify = (request: Request) => request.headers.has("authorization") ? ANONYMOUS : undefined;

async function sendRequest(port: number, path: string, headers = ""): Promise<Deno.Conn> {
  const connection = await Deno.connect({ hostname: HOST, port });
  await connection.write(
    new TextEncoder().encode(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`),
  );
  return connection;
}

/** Reads one chunk. Returns "" if the connection is closed. */
async function next(connection: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(1_000);
  return new TextDecoder().decode(buffer.subarray(0, await connection.read(buffer).catch(() => 0) ?? 0));
}

testOnLoopback(
  "eviction prefers unauthenticated connections and spares those with a pending response",
  async () => {
    const slow = Promise.withResolvers<Response>();
    const started = Promise.withResolvers<void>();
    const service = {
      ...HELLO,
      handle(request: Request) {
        if (!request.url.endsWith("/slow")) return HELLO.handle();
        started.resolve();
        return slow.promise;
      },
    };
    const limits = { ...DEFAULT_LIMITS, connectionsPerAddress: 3 };
    const listener = new HttpListener(service, { hostname: HOST, port: 0, limits, identify });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => slow.resolve(new Response())));
    const served = async (headers?: string) => {
      const connection = stack.use(await sendRequest(listener.port, "/", headers));
      assertMatch(await next(connection), /^HTTP\/1.1 200/);
      return connection;
    };
    const token = "Authorization: x\r\n";
    const waiting = stack.use(await sendRequest(listener.port, "/slow", token));
    await started.promise;
    const idle = await served(token);
    const anonymous = await served();
    await served(token);
    assertEquals(await next(anonymous), "");
    await served(token);
    assertEquals(await next(idle), "");
    slow.resolve(new Response("done"));
    assertMatch(await next(waiting), /^HTTP\/1.1 200/);
  },
);

testOnLoopback(
  "a client whose response may be unsent is not evicted, because it would repeat its write",
  async () => {
    const service = { ...HELLO, handle: () => Promise.resolve(HELLO.handle()) };
    const limits = { ...DEFAULT_LIMITS, connectionsPerAddress: 1 };
    const listener = new HttpListener(service, { hostname: HOST, port: 0, limits });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    let nowMs = performance.now();
    Object.defineProperty(performance, "now", { value: () => nowMs, configurable: true });
    stack.defer(() => void Reflect.deleteProperty(performance, "now"));
    const client = stack.use(await sendRequest(listener.port, "/"));
    assertMatch(await next(client), /^HTTP\/1.1 200/);
    nowMs += 900;
    assertEquals(await next(stack.use(await sendRequest(listener.port, "/"))), "");
    nowMs += 200;
    assertMatch(await next(stack.use(await sendRequest(listener.port, "/"))), /^HTTP\/1.1 200/);
    assertEquals(await next(client), "");
  },
);

testOnLoopback(
  "requests buffered by Deno are not handled after their connection is closed",
  async () => {
    let count = 0;
    const handle = (_request: Request, { connection }: Exchange) => {
      count++;
      connection.closeAsStalled("injected");
      return HELLO.handle();
    };
    const listener = new HttpListener({ ...HELLO, handle }, { hostname: HOST, port: 0 });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
    await client.write(concat([PREFACE, ...[0, 1, 2].map((number) => requestFrames(number, "/", {}))]));
    while (await next(client) !== "");
    assertEquals(count, 1);
  },
);

testOnLoopback(
  "stalled handshakes are bounded by a low connection limit and do not lock out clients",
  async () => {
    const listener = new HttpListener(HELLO, {
      hostname: HOST,
      port: 0,
      limits: { ...DEFAULT_LIMITS, httpConnections: 2, frameTimeoutMs: 600_000 },
      certificate: await issueCertificate({ cluster: CLUSTER, node: 1 }),
    });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    let closedCount = 0;
    {
      using all = new DisposableStack();
      for (let i = 0; i < 20; i++) {
        const silent = all.use(await Deno.connect({ hostname: HOST, port: listener.port }));
        void next(silent).then(() => closedCount++);
      }
      await until(() => closedCount >= 12, "only four handshakes per connection slot remain");
      const client = all.use(Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert] }));
      assertEquals(await (await fetch(`https://localhost:${listener.port}/`, { client })).text(), "hello");
    }
    await until(
      () => listener.counts.accepted >= 21 && listener.counts.open === 0,
      "all connections are closed",
    );
  },
);

for (const [name, first] of Object.entries({ silent: [], "partial": [0x16, 3, 1, 2, 0, 1] })) {
  testOnLoopback(`${name} handshakes evict each other and do not lock out clients`, async () => {
    const listener = new HttpListener(HELLO, {
      hostname: HOST,
      port: 0,
      limits: { ...DEFAULT_LIMITS, httpConnections: 4, pendingConnections: 2, frameTimeoutMs: 600_000 },
      certificate: await issueCertificate({ cluster: CLUSTER, node: 1 }),
    });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    let closedCount = 0;
    for (let i = 0; i < 40; i++) {
      const anonymous = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
      await anonymous.write(Uint8Array.from(first));
      void next(anonymous).then(() => closedCount++);
    }
    await until(() => closedCount === 38, "all but the newest are closed");
    using client = Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert] });
    assertEquals(await (await fetch(`https://localhost:${listener.port}/`, { client })).text(), "hello");
  });
}

testOnLoopback("a stalled handshake times out", async () => {
  const listener = new HttpListener(HELLO, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, frameTimeoutMs: 50 },
    certificate: await issueCertificate({ cluster: CLUSTER, node: 1 }),
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  let isClosed = false;
  const anonymous = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
  void next(anonymous).then(() => isClosed = true);
  await until(() => isClosed, "the connection is closed");
});

testOnLoopback("a disconnect during the handshake frees the slot immediately", async () => {
  const listener = new HttpListener(HELLO, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, httpConnections: 2, frameTimeoutMs: 600_000 },
    certificate: await issueCertificate({ cluster: CLUSTER, node: 1 }),
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  for (let count = 1; count <= 10; count++) {
    {
      using leaving = await Deno.connect({ hostname: HOST, port: listener.port });
      await leaving.write(Uint8Array.of(0x16, 3, 1, 2, 0, 1));
      await until(() => listener.counts.accepted === count, "the connection is accepted");
    }
    await until(() => listener.counts.open === 0, "the connection is closed");
  }
});

Deno.test("the unauthenticated rate limit has a per-connection reserve and resets every second", () => {
  let nowMs = 0;
  const budget = new UnauthenticatedRateLimiter<object>(() => nowMs);
  const served = (connection: object, count: number) =>
    Array.from({ length: count }, () => budget.allows(connection)).filter(Boolean).length;
  const [flood, probe] = [{}, {}];
  assertEquals([served(flood, 5_000), served(probe, 10)], [1_000, 4]);
  nowMs = 1_000;
  assertEquals(served(probe, 10), 10);
});

Deno.test("/readyz requests in quick succession share one report", async () => {
  let count = 0;
  const [, readiness] = healthRoutes(() => Promise.resolve(void count++), () => 0, () => Promise.resolve());
  const context = { request: new Request("http://localhost/readyz"), path: "/readyz", peerHost: HOST };
  const exchange = { peerHost: HOST, connection: { closeAsStalled() {} }, whenSent: () => Promise.resolve() };
  for (let i = 0; i < 3; i++) assertEquals((await readiness?.handle(context, exchange))?.status, 503);
  assertEquals(count, 1);
});

testOnLoopback("the listener keeps its old certificate if the new one is unusable", async () => {
  const warnings: string[] = [];
  const certificate = { ...await issueCertificate({ cluster: CLUSTER, node: 1 }) };
  const onWarning = (kind: string) => warnings.push(kind);
  const listener = new HttpListener(HELLO, { hostname: HOST, port: 0, certificate, onWarning });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  certificate.key = TRUSTED_CA.key;
  listener.reloadCertificate();
  await until(() => warnings.includes("certificate"), "the warning is logged");
  using client = Deno.createHttpClient({ caCerts: [TRUSTED_CA.cert] });
  let text: string | undefined;
  while (text === undefined) {
    await pause(10);
    text = await fetch(`https://localhost:${listener.port}/`, { client }).then(
      (response) => response.text(),
      () => undefined,
    );
  }
  assertEquals(text, "hello");
});
