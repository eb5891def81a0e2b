/** Limits on the memory that authenticated clients can pin in Deno's HTTP server. */
import { assert, assertEquals, assertLess } from "@std/assert";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { concat } from "@std/bytes";
import { Http2Streams } from "../../../src/http/transport/http2_streams.ts";
import { type Exchange, HttpListener } from "../../../src/http/mod.ts";
import {
  endlessRequest,
  NO_WINDOW_FRAME,
  PREFACE,
  requestFrames,
  resetFrame,
  WIDE_STREAMS_FRAME,
  windowFrame,
} from "../../chaos/http2_frames.ts";
import { HOST, pause, testOnLoopback, until } from "../../node/loopback.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/backlog.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const TOKEN = { authorization: "x" };
const HEAD = "HTTP/1.1\r\nHost: localhost\r\nAuthorization: x\r\n";
const MIB = 1024 * 1024;
const encodeText = (text: string) => new TextEncoder().encode(text);
const hello = () => new Response("hello");

/** The backlog budget fits 42 unread responses. */
function startListener(handle: (request: Request, exchange: Exchange) => Response | Promise<Response>) {
  const warnings: string[] = [];
  const listener = new HttpListener({ handle, close() {} }, {
    hostname: HOST,
    port: 0,
    backlogBytes: MIB,
    identify: (request) => request.headers.has("authorization") ? ANONYMOUS : undefined,
    onWarning: (_kind, message) => warnings.push(message),
  });
  const connect = () => Deno.connect({ hostname: HOST, port: listener.port });
  const url = `http://${HOST}:${listener.port}/`;
  return { listener, warnings, url, connect, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

/** Returns false if the connection closed before everything was written. */
async function send(connection: Deno.Conn, bytes: Uint8Array): Promise<boolean> {
  try {
    for (let count = 0; count < bytes.length;) count += await connection.write(bytes.subarray(count));
    return true;
  } catch {
    return false;
  }
}

/** An HTTP/2 preface and `count` requests, with a zero window so that no response body can be sent. */
function zeroWindowRequests(count: number, headers: Record<string, string> = TOKEN): Uint8Array {
  const requests = Array.from({ length: count }, (_, number) => requestFrames(number, "/", headers));
  return concat([PREFACE, NO_WINDOW_FRAME, ...requests]);
}

/** Reads until `count` HTTP/2 responses have started. */
async function untilHeadersReceived(connection: Deno.Conn, count: number): Promise<void> {
  const streams = new Http2Streams();
  streams.onRead(zeroWindowRequests(count));
  for (const buffer = new Uint8Array(100); streams.respondedCount < count;) {
    const length = await connection.read(buffer);
    assert(length !== null, "connection closed early");
    streams.onWritten(buffer.subarray(0, length));
  }
}

const FIRST_REQUESTS = {
  "no body": `GET / ${HEAD}\r\n`,
  "a chunked body": `POST / ${HEAD}Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n`,
};

for (const [name, first] of Object.entries(FIRST_REQUESTS)) {
  testOnLoopback(`bytes pipelined after a request with ${name} are not read until it completes`, async () => {
    const [received, late] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
    await using port = startListener(async (request, exchange) => {
      await request.bytes();
      exchange.onBodyRead?.();
      received.resolve();
      return late.promise;
    });
    using client = await port.connect();
    await send(client, encodeText(first));
    await received.promise;
    let sentMib = 0;
    void (async () => {
      while (sentMib < 128 && await send(client, new Uint8Array(MIB))) sentMib++;
    })();
    for (let seenMib = -1; seenMib < sentMib; await pause(300)) seenMib = sentMib;
    late.resolve(hello());
    assertLess(sentMib, 64, "the server accepted more than the socket buffers hold");
  });
}

testOnLoopback(
  "deeply pipelined requests are all served, with any body encoding",
  async () => {
    const lengths: number[] = [];
    await using port = startListener(async (request, exchange) => {
      lengths.push((await request.bytes()).length);
      exchange.onBodyRead?.();
      return hello();
    });
    using client = await port.connect();
    const body = "x".repeat(0x30000);
    const round = `POST / ${HEAD}Content-Length: ${body.length}\r\n\r\n${body}` +
      `POST / ${HEAD}Transfer-Encoding: chunked\r\n\r\n30000\r\n${body}\r\n0\r\n\r\n` +
      `GET / ${HEAD}Cookie: ${"x".repeat(9_000)}\r\n\r\n`.repeat(10);
    await send(client, encodeText(round.repeat(3)));
    await until(() => lengths.length === 36, "all are served");
    assertEquals(lengths.filter((length) => length > 0), Array(6).fill(body.length));
  },
);

testOnLoopback(
  "once unread responses exhaust the budget, each connection gets only a small reserve",
  async () => {
    let count = 0;
    await using port = startListener(() => (count++, hello()));
    using stack = new DisposableStack();
    const first = stack.use(await port.connect());
    await send(first, zeroWindowRequests(43));
    await untilHeadersReceived(first, 43);
    await send(stack.use(await port.connect()), zeroWindowRequests(100));
    await until(() => port.warnings.length === 96, "the second connection's requests are rejected");
    assertEquals(count, 47);
    const [{ pool, bytes = 0, limitBytes } = {}] = port.listener.memory;
    assertEquals([pool, limitBytes, bytes > MIB], ["http_streams", MIB, true]);
    golden("too-many-requests", port.warnings[0] ?? "");
    const client = stack.use(Deno.createHttpClient({ http1: false, http2: true }));
    for (let i = 0; i < 10; i++) {
      assertEquals(await (await fetch(port.url, { client, headers: TOKEN })).text(), "hello");
    }
    // Resetting streams releases their budget.
    const resets = Array.from({ length: 43 }, (_, number) => resetFrame(number));
    const more = Array.from({ length: 20 }, (_, number) => requestFrames(43 + number, "/", TOKEN));
    await send(first, concat(resets));
    await send(first, concat(more));
    await until(() => count === 77, "the first connection is served again");
    assertEquals(port.listener.counts.open, 3);
  },
);

testOnLoopback("unauthenticated requests and watches are not charged to the backlog", async () => {
  let count = 0;
  await using port = startListener((request, exchange) => {
    count++;
    if (!request.headers.has("authorization")) return hello();
    void exchange.whenSent();
    return new Response(new ReadableStream());
  });
  using anonymous = await port.connect();
  await send(anonymous, zeroWindowRequests(80, {}));
  await until(() => count === 80, "the unauthenticated requests are served");
  using watcher = await port.connect();
  await send(watcher, zeroWindowRequests(100));
  await until(() => count === 180, "all watches have started");
  await send(watcher, concat(Array.from({ length: 50 }, (_, at) => requestFrames(100 + at, "/", TOKEN))));
  await until(() => count === 230, "more watches have started");
  assertEquals(port.warnings, []);
});

testOnLoopback("a flood of empty frames closes even an authenticated connection", async () => {
  await using port = startListener(hello);
  using client = await port.connect();
  void send(client, concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", TOKEN, 10_000)]));
  await until(() => port.warnings.length > 0, "the connection is closed");
  golden("control-frame-flood", port.warnings[0]!);
});

Deno.test("the flow-control window is tracked across any fragmentation, and a small window has no reserve", () => {
  const request = requestFrames(0, "/", {}, new Uint8Array(100));
  const bytes = concat([
    PREFACE,
    WIDE_STREAMS_FRAME,
    windowFrame(5 * MIB - 65_535),
    request,
    windowFrame(MIB, 0),
    windowFrame(7),
  ]);
  for (const chunkBytes of [1, 2, 5, 11, bytes.length]) {
    const streams = new Http2Streams();
    for (let at = 0; at < bytes.length; at += chunkBytes) streams.onRead(bytes.subarray(at, at + chunkBytes));
    streams.onWritten(request); // doubles as a response with 100 B of data
    assertEquals(streams.spareBytes, 5 * MIB + 7 - 100 - 192 * 1024);
  }
  for (const half of [WIDE_STREAMS_FRAME, windowFrame(5 * MIB)]) {
    const streams = new Http2Streams();
    streams.onRead(concat([PREFACE, half]));
    assertEquals(streams.spareBytes, Infinity);
  }
});
