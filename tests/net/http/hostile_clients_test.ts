/** Floods, slow clients and connection limits on the HTTP port. */
import { assertEquals, assertGreater, assertLess, assertMatch } from "@std/assert";
import { concat } from "@std/bytes";
import { FALLBACK_LIMITS } from "../../support/listeners.ts";
import { healthRoutes } from "../../../src/api/mod.ts";
import type { HttpHandler } from "../../../src/net/http/mod.ts";
import { FRAME } from "../../../src/net/http/http2_frames.ts";
import {
  endlessRequest,
  frame,
  NO_WINDOW_FRAME,
  PING_FRAME,
  PREFACE,
  requestFrames,
  resetFrame,
} from "../../support/api/http2_frames.ts";
import { hello } from "../../support/api/test_listener.ts";
import { HEAD, TOKEN, VirtualServer } from "../../support/api/virtual_server.ts";

const MIB = 1024 * 1024;
const PROBE = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
const GET = `GET / ${HEAD}\r\n`;
const OPEN_BLOCK = frame(FRAME.headers, 0, 1, new Uint8Array());
const never: HttpHandler = () => new Promise(() => {});
const repeat = (length: number, create: (number: number) => Uint8Array) =>
  concat(Array.from({ length }, (_, i) => create(i)));
const zeroWindowRequests = (count: number, headers: Record<string, string> = TOKEN) =>
  concat([PREFACE, NO_WINDOW_FRAME, repeat(count, (number) => requestFrames(number, "/", headers))]);

const FLOODS = {
  "empty DATA": [endlessRequest("/", TOKEN, 2_000)],
  "unauthenticated empty DATA": [endlessRequest("/", {}, 2_000)],
  "PING": [repeat(2_000, () => PING_FRAME)],
  "SETTINGS": [repeat(2_000, () => NO_WINDOW_FRAME)],
  "empty CONTINUATION": [OPEN_BLOCK, repeat(2_000, () => frame(FRAME.continuation, 0, 1, new Uint8Array()))],
  "large CONTINUATION": [
    OPEN_BLOCK,
    repeat(5, () => frame(FRAME.continuation, 0, 1, new Uint8Array(16_000))),
  ],
  "malformed HEADERS": [repeat(2_000, (number) => requestFrames(number, "", {}))],
};

for (const [name, flood] of Object.entries(FLOODS)) {
  Deno.test(`a flood of ${name} frames closes the connection`, async () => {
    const server = new VirtualServer();
    const client = await server.connect().send(PREFACE, ...flood);
    await server.run(1_000);
    assertEquals(
      [client.takeFrames().at(-1), client.isClosed, server.usedBytes],
      ["goaway enhanceYourCalm", true, 0],
    );
  });
}

Deno.test("rapid resets start a bounded number of handlers, and other streams get their responses", async () => {
  const late = Promise.withResolvers<void>();
  let count = 0;
  const server = new VirtualServer(() => (count++, late.promise.then(hello)), {
    pools: { transportBytes: MIB },
  });
  const resets = repeat(3_000, (i) => concat([requestFrames(i + 1, "/", TOKEN), resetFrame(i + 1)]));
  const client = await server.connect().send(PREFACE, requestFrames(0, "/", TOKEN), resets);
  assertLess(count, 256, "in one event loop iteration");
  await server.run(1_000);
  assertLess(count, 512);
  late.resolve();
  await server.run(100);
  assertEquals([client.takeFrames().includes("1 data 5 end"), server.usedBytes], [true, 0]);
});

Deno.test("input is not read while a handler or the client is behind", async () => {
  const cases = [
    [never, PROBE],
    [never, `POST / ${HEAD}Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n`],
    [never, `POST / ${HEAD}Content-Length: ${10 * MIB}\r\n\r\n`],
    [() => ({ status: 200, body: new Uint8Array(10_000) }), GET],
  ] as const;
  for (const [handle, first] of cases) {
    const server = new VirtualServer(handle);
    const client = await server.connect({ reads: false }).send(first + PROBE.repeat(30_000));
    await server.run(1_000);
    assertEquals(client.isWriting, true, first);
    assertLess(server.usedBytes, MIB / 8);
  }
});

Deno.test("trickled headers time out, also after a first request", async () => {
  const server = new VirtualServer();
  const http1 = await server.connect().send(GET, "GET /");
  const http2 = await server.connect().send(PREFACE, OPEN_BLOCK);
  for (let second = 0; second < 6; second++) {
    await http1.send("x");
    await http2.send(frame(FRAME.continuation, 0, 1, new Uint8Array()));
    await server.run(1_000);
  }
  assertEquals([http1.isClosed, http2.isClosed, server.warnings], [true, true, ["incomplete", "incomplete"]]);
});

Deno.test("once unread responses overdraw the pool, each connection gets only a small reserve", async () => {
  let count = 0;
  const server = new VirtualServer(() => (count++, { status: 200, body: new Uint8Array(MIB / 10) }), {
    pools: { transportBytes: MIB / 2 },
  });
  const first = await server.connect().send(zeroWindowRequests(20));
  const second = await server.connect().send(zeroWindowRequests(20));
  assertEquals([count, second.takeFrames().at(-1)], [15 + 4, "39 headers 503 end"]);
  assertEquals((await server.connect().send(GET, GET)).statuses, [200, 200]);
  await first.send(repeat(10, resetFrame));
  assertEquals((await second.send(requestFrames(20, "/", TOKEN))).takeFrames(), ["41 headers 200"]);
});

Deno.test("unauthenticated connections share a pool, and the heaviest are closed rather than a probe", async () => {
  const body = new Uint8Array(10_000);
  const server = new VirtualServer(() => ({ status: 200, body }));
  const probe = await server.connect().send(PROBE);
  for (let i = 0; i < 20; i++) await server.connect().send(zeroWindowRequests(100, {}));
  await server.run(1_000);
  assertGreater(server.listener.counts.closed.capacity, 10);
  assertLess(server.usedBytes, 8 * MIB);
  assertEquals([(await probe.send(PROBE)).statuses, server.capacity.transport.share().used], [[200, 200], 0]);
});

Deno.test("a burst waits for connection slots, while health checks are served", async () => {
  const late = Promise.withResolvers<void>();
  let count = 0;
  const server = new VirtualServer(
    ({ headers }) => headers.has("authorization") ? (count++, late.promise.then(hello)) : hello(),
    { limits: { ...FALLBACK_LIMITS, httpConnections: 16, pendingConnections: 8 } },
  );
  const clients = Array.from({ length: 40 }, () => server.connect());
  for (const client of clients) await client.send(GET);
  assertEquals([count, (await server.connect().send(PROBE)).statuses], [16, [200]]);
  late.resolve();
  await server.run(100);
  assertEquals([clients.flatMap(({ statuses }) => statuses), server.warnings], [Array(40).fill(200), []]);
  assertMatch(clients[0]?.text ?? "", /connection: close/);
});

Deno.test("only a connection that has been idle for a second loses its slot, and never to a flood", async () => {
  const limits = { ...FALLBACK_LIMITS, httpConnections: 2 };
  const server = new VirtualServer((request) => request.path === "/slow" ? never(request) : hello(), {
    limits,
  });
  const slow = `GET /slow ${HEAD}\r\n`;
  const busy = await server.connect().send(slow);
  const idle = await server.connect().send(GET);
  const queued = await server.connect().send(GET, slow);
  for (let i = 0; i < 20; i++) await server.connect().send(i % 2 === 0 ? PROBE : "G");
  await server.run(900);
  assertEquals([idle.isClosed, queued.statuses, server.listener.counts.open], [false, [], 8]);
  await server.run(200);
  assertEquals([idle.isClosed, queued.statuses], [true, [200]]);
  const rejected = await server.connect().send(GET);
  await server.run(limits.frameTimeoutMs + 100);
  assertEquals([rejected.statuses, rejected.isClosed, busy.isClosed], [[503], true, false]);
});

Deno.test("simultaneous EMFILE errors shed connections only once", () => {
  const server = new VirtualServer();
  for (let i = 0; i < 200; i++) server.connect();
  for (let i = 0; i < 3; i++) server.failAccept({ message: "too many open files", isShortage: true });
  assertEquals(server.listener.counts.closed.capacity, 64);
});

Deno.test("buffered requests are not handled after their connection is closed", async () => {
  let count = 0;
  const server = new VirtualServer((request) => (count++, request.abort("injected"), hello()));
  await server.connect().send(GET.repeat(3));
  assertEquals(count, 1);
});

Deno.test("/readyz requests in quick succession share one report", async () => {
  let count = 0;
  const [, readiness] = healthRoutes(() => void count++, () => 0);
  const client = await new VirtualServer(readiness?.handle).connect().send(PROBE.repeat(3));
  assertEquals([client.statuses, count], [[503, 503, 503], 1]);
});
