/** What those without a token can do to the port for HTTP, and to the clients beside them. */
import { assertEquals, assertMatch } from "@std/assert";
import { concat } from "@std/bytes";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { healthRoutes } from "../../../src/http/admin/health.ts";
import { type Exchange, HttpListener } from "../../../src/http/mod.ts";
import { StrangerBudget } from "../../../src/http/transport/unauthenticated_connections.ts";
import { PREFACE, requestFrames } from "../../chaos/http2_frames.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { certified, CLUSTER, HOME } from "../../platform/deno/certificates.ts";

const HELLO = { answer: () => new Response("hello"), close: () => {} };
const isKnown = (request: Request) => request.headers.has("authorization");

async function ask(port: number, path: string, headers = ""): Promise<Deno.Conn> {
  const connection = await Deno.connect({ hostname: HOST, port });
  await connection.write(
    new TextEncoder().encode(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`),
  );
  return connection;
}

/** What comes next; nothing if the connection is closed. */
async function next(connection: Deno.Conn): Promise<string> {
  const buffer = new Uint8Array(1_000);
  return new TextDecoder().decode(buffer.subarray(0, await connection.read(buffer).catch(() => 0) ?? 0));
}

testOnLoopback("a client that waits for its answer stays, and strangers go before clients", async () => {
  const slow = Promise.withResolvers<Response>();
  const begun = Promise.withResolvers<void>();
  const service = {
    ...HELLO,
    answer(request: Request) {
      if (!request.url.endsWith("/slow")) return HELLO.answer();
      begun.resolve();
      return slow.promise;
    },
  };
  const limits = { ...DEFAULT_LIMITS, connectionsPerAddress: 3 };
  const listener = new HttpListener(service, { hostname: HOST, port: 0, limits, isKnown });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => slow.resolve(new Response())));
  const served = async (headers?: string) => {
    const connection = stack.use(await ask(listener.port, "/", headers));
    assertMatch(await next(connection), /^HTTP\/1.1 200/);
    return connection;
  };
  const token = "Authorization: x\r\n";
  const waiting = stack.use(await ask(listener.port, "/slow", token));
  await begun.promise;
  const idle = await served(token);
  const stranger = await served();
  await served(token);
  assertEquals(await next(stranger), "");
  await served(token);
  assertEquals(await next(idle), "");
  slow.resolve(new Response("done"));
  assertMatch(await next(waiting), /^HTTP\/1.1 200/);
});

testOnLoopback("a client whose answer may not have left makes no room: it would write again", async () => {
  const service = { ...HELLO, answer: () => Promise.resolve(HELLO.answer()) };
  const limits = { ...DEFAULT_LIMITS, connectionsPerAddress: 1 };
  const listener = new HttpListener(service, { hostname: HOST, port: 0, limits });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  let nowMs = performance.now();
  Object.defineProperty(performance, "now", { value: () => nowMs, configurable: true });
  stack.defer(() => void Reflect.deleteProperty(performance, "now"));
  const client = stack.use(await ask(listener.port, "/"));
  assertMatch(await next(client), /^HTTP\/1.1 200/);
  nowMs += 900;
  assertEquals(await next(stack.use(await ask(listener.port, "/"))), "");
  nowMs += 200;
  assertMatch(await next(stack.use(await ask(listener.port, "/"))), /^HTTP\/1.1 200/);
  assertEquals(await next(client), "");
});

testOnLoopback(
  "nothing is done for a connection that was closed, though Deno had read its requests",
  async () => {
    let count = 0;
    const answer = (_request: Request, { line }: Exchange) => {
      count++;
      line.closeAsStalled("by this test");
      return HELLO.answer();
    };
    const listener = new HttpListener({ ...HELLO, answer }, { hostname: HOST, port: 0 });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    const client = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
    await client.write(concat([PREFACE, ...[0, 1, 2].map((number) => requestFrames(number, "/", {}))]));
    while (await next(client) !== "");
    assertEquals(count, 1);
  },
);

testOnLoopback(
  "handshakes that never end take only so many descriptors at a small port, and keep no client out",
  async () => {
    const listener = new HttpListener(HELLO, {
      hostname: HOST,
      port: 0,
      limits: { ...DEFAULT_LIMITS, httpConnections: 2, frameTimeoutMs: 600_000 },
      certificate: await certified({ cluster: CLUSTER, node: 1 }),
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
      await until(() => closedCount >= 12, "all but four for each connection are closed");
      const client = all.use(Deno.createHttpClient({ caCerts: [HOME.cert] }));
      assertEquals(await (await fetch(`https://localhost:${listener.port}/`, { client })).text(), "hello");
    }
    await until(() => listener.counts.accepted >= 21 && listener.counts.open === 0, "all have gone");
  },
);

for (const [name, first] of Object.entries({ silent: [], "half sent": [0x16, 3, 1, 2, 0, 1] })) {
  testOnLoopback(`handshakes that are ${name} replace each other, and keep no client out`, async () => {
    const listener = new HttpListener(HELLO, {
      hostname: HOST,
      port: 0,
      limits: { ...DEFAULT_LIMITS, httpConnections: 4, newConnections: 2, frameTimeoutMs: 600_000 },
      certificate: await certified({ cluster: CLUSTER, node: 1 }),
    });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => listener.close(() => {}));
    let closedCount = 0;
    for (let i = 0; i < 40; i++) {
      const stranger = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
      await stranger.write(Uint8Array.from(first));
      void next(stranger).then(() => closedCount++);
    }
    await until(() => closedCount === 38, "all but the newest are closed");
    using client = Deno.createHttpClient({ caCerts: [HOME.cert] });
    assertEquals(await (await fetch(`https://localhost:${listener.port}/`, { client })).text(), "hello");
  });
}

testOnLoopback("a handshake that does not end in time is closed", async () => {
  const listener = new HttpListener(HELLO, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, frameTimeoutMs: 50 },
    certificate: await certified({ cluster: CLUSTER, node: 1 }),
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  let isClosed = false;
  const stranger = stack.use(await Deno.connect({ hostname: HOST, port: listener.port }));
  void next(stranger).then(() => isClosed = true);
  await until(() => isClosed, "it is closed");
});

testOnLoopback("clients that hang up during their handshake leave their places at once", async () => {
  const listener = new HttpListener(HELLO, {
    hostname: HOST,
    port: 0,
    limits: { ...DEFAULT_LIMITS, httpConnections: 2, frameTimeoutMs: 600_000 },
    certificate: await certified({ cluster: CLUSTER, node: 1 }),
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  for (let count = 1; count <= 10; count++) {
    {
      using leaving = await Deno.connect({ hostname: HOST, port: listener.port });
      await leaving.write(Uint8Array.of(0x16, 3, 1, 2, 0, 1));
      await until(() => listener.counts.accepted === count, "it is accepted");
    }
    await until(() => listener.counts.open === 0, "it has gone");
  }
});

Deno.test("in a flood of requests without a token, each connection keeps a few, and a second later all", () => {
  let nowMs = 0;
  const budget = new StrangerBudget<object>(() => nowMs);
  const served = (connection: object, count: number) =>
    Array.from({ length: count }, () => budget.allows(connection)).filter(Boolean).length;
  const [flood, probe] = [{}, {}];
  assertEquals([served(flood, 5_000), served(probe, 10)], [1_000, 4]);
  nowMs = 1_000;
  assertEquals(served(probe, 10), 10);
});

Deno.test("those who ask for /readyz at once share one report", async () => {
  let count = 0;
  const [, readiness] = healthRoutes(() => Promise.resolve(void count++), () => 0, () => Promise.resolve());
  const visit = { request: new Request("http://localhost/readyz"), path: "/readyz", peerHost: HOST };
  const exchange = { peerHost: HOST, line: { closeAsStalled() {} }, whenSent: () => Promise.resolve() };
  for (let i = 0; i < 3; i++) assertEquals((await readiness?.answer(visit, exchange))?.status, 503);
  assertEquals(count, 1);
});

testOnLoopback("the port goes back to its certificate if it cannot be opened with the new one", async () => {
  const said: string[] = [];
  const certificate = { ...await certified({ cluster: CLUSTER, node: 1 }) };
  const onTrouble = (kind: string) => said.push(kind);
  const listener = new HttpListener(HELLO, { hostname: HOST, port: 0, certificate, onTrouble });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close(() => {}));
  certificate.key = HOME.key;
  listener.renew();
  await until(() => said.includes("certificate"), "it has said so");
  using client = Deno.createHttpClient({ caCerts: [HOME.cert] });
  let text: string | undefined;
  while (text === undefined) {
    await pause(10);
    text = await fetch(`https://localhost:${listener.port}/`, { client }).then(
      (got) => got.text(),
      () => undefined,
    );
  }
  assertEquals(text, "hello");
});
