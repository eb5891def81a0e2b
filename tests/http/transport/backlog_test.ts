/** What clients with a token can make Deno's server hold. */
import { assert, assertEquals, assertLess } from "@std/assert";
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
const bytesOf = (text: string) => new TextEncoder().encode(text);
const hello = () => new Response("hello");

/** A port whose room holds 42 answers that are not taken. */
function portOf(answer: (request: Request, exchange: Exchange) => Response | Promise<Response>) {
  const said: string[] = [];
  const listener = new HttpListener({ answer, close() {} }, {
    hostname: HOST,
    port: 0,
    backlogBytes: MIB,
    isKnown: (request) => request.headers.has("authorization"),
    onTrouble: (_kind, what) => said.push(what),
  });
  const connect = () => Deno.connect({ hostname: HOST, port: listener.port });
  const url = `http://${HOST}:${listener.port}/`;
  return { listener, said, url, connect, [Symbol.asyncDispose]: () => listener.close(() => {}) };
}

/** Returns whether all was taken before the connection ended. */
async function send(connection: Deno.Conn, bytes: Uint8Array): Promise<boolean> {
  try {
    for (let count = 0; count < bytes.length;) count += await connection.write(bytes.subarray(count));
    return true;
  } catch {
    return false;
  }
}

/** The beginning of a connection that asks so often, and takes no answer. */
function deafRequests(count: number, headers: Record<string, string> = TOKEN): Uint8Array {
  const requests = Array.from({ length: count }, (_, number) => requestFrames(number, "/", headers));
  return concat([PREFACE, NO_WINDOW_FRAME, ...requests]);
}

/** Reads until so many answers of HTTP/2 have begun. */
async function untilHeadsCame(connection: Deno.Conn, count: number): Promise<void> {
  const streams = new Http2Streams();
  streams.came(deafRequests(count));
  for (const buffer = new Uint8Array(100); streams.answeredCount < count;) {
    const length = await connection.read(buffer);
    assert(length !== null, "the connection has ended");
    streams.left(buffer.subarray(0, length));
  }
}

const FIRST_REQUESTS = {
  "no body": `GET / ${HEAD}\r\n`,
  "a body in chunks": `POST / ${HEAD}Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n`,
};

for (const [name, first] of Object.entries(FIRST_REQUESTS)) {
  testOnLoopback(`what follows a request with ${name} is not read while its answer is made`, async () => {
    const [asked, late] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
    await using port = portOf(async (request, exchange) => {
      await request.bytes();
      exchange.bodyCame?.();
      asked.resolve();
      return late.promise;
    });
    using client = await port.connect();
    await send(client, bytesOf(first));
    await asked.promise;
    let sentMib = 0;
    void (async () => {
      while (sentMib < 128 && await send(client, new Uint8Array(MIB))) sentMib++;
    })();
    for (let seenMib = -1; seenMib < sentMib; await pause(300)) seenMib = sentMib;
    late.resolve(hello());
    assertLess(sentMib, 64, "more was taken than the buffers of the system hold");
  });
}

testOnLoopback(
  "requests in a row that are far ahead all get their answers, with bodies of any kind",
  async () => {
    const lengths: number[] = [];
    await using port = portOf(async (request, exchange) => {
      lengths.push((await request.bytes()).length);
      exchange.bodyCame?.();
      return hello();
    });
    using client = await port.connect();
    const body = "x".repeat(0x30000);
    const round = `POST / ${HEAD}Content-Length: ${body.length}\r\n\r\n${body}` +
      `POST / ${HEAD}Transfer-Encoding: chunked\r\n\r\n30000\r\n${body}\r\n0\r\n\r\n` +
      `GET / ${HEAD}Cookie: ${"x".repeat(9_000)}\r\n\r\n`.repeat(10);
    await send(client, bytesOf(round.repeat(3)));
    await until(() => lengths.length === 36, "all are served");
    assertEquals(lengths.filter((length) => length > 0), Array(6).fill(body.length));
  },
);

testOnLoopback("answers that are not taken fill a room, and then each connection has a few", async () => {
  let count = 0;
  await using port = portOf(() => (count++, hello()));
  using stack = new DisposableStack();
  const first = stack.use(await port.connect());
  await send(first, deafRequests(43));
  await untilHeadsCame(first, 43);
  await send(stack.use(await port.connect()), deafRequests(100));
  await until(() => port.said.length === 96, "the second is refused");
  assertEquals(count, 47);
  const [{ share, bytes = 0, limitBytes } = {}] = port.listener.memory;
  assertEquals([share, limitBytes, bytes > MIB], ["http_streams", MIB, true]);
  golden("too-many-requests", port.said[0] ?? "");
  const client = stack.use(Deno.createHttpClient({ http1: false, http2: true }));
  for (let i = 0; i < 10; i++) {
    assertEquals(await (await fetch(port.url, { client, headers: TOKEN })).text(), "hello");
  }
  // Who takes its requests back gives the room back.
  const resets = Array.from({ length: 43 }, (_, number) => resetFrame(number));
  const more = Array.from({ length: 20 }, (_, number) => requestFrames(43 + number, "/", TOKEN));
  await send(first, concat(resets));
  await send(first, concat(more));
  await until(() => count === 77, "it is served again");
  assertEquals(port.listener.counts.open, 3);
});

testOnLoopback("strangers and watches take nothing of that room", async () => {
  let count = 0;
  await using port = portOf((request, exchange) => {
    count++;
    if (!request.headers.has("authorization")) return hello();
    void exchange.whenSent();
    return new Response(new ReadableStream());
  });
  using stranger = await port.connect();
  await send(stranger, deafRequests(80, {}));
  await until(() => count === 80, "the stranger has its answers");
  using watcher = await port.connect();
  await send(watcher, deafRequests(100));
  await until(() => count === 180, "all watches have begun");
  await send(watcher, concat(Array.from({ length: 50 }, (_, at) => requestFrames(100 + at, "/", TOKEN))));
  await until(() => count === 230, "more have begun");
  assertEquals(port.said, []);
});

testOnLoopback("a client who sends empty frames is closed, though it has a token", async () => {
  await using port = portOf(hello);
  using client = await port.connect();
  void send(client, concat([PREFACE, NO_WINDOW_FRAME, endlessRequest("/", TOKEN, 10_000)]));
  await until(() => port.said.length > 0, "it is closed");
  golden("control-frame-flood", port.said[0]!);
});

Deno.test("the window of a connection is followed, however its frames are cut; a narrow one has no reserve", () => {
  const asking = requestFrames(0, "/", {}, new Uint8Array(100));
  const bytes = concat([
    PREFACE,
    WIDE_STREAMS_FRAME,
    windowFrame(5 * MIB - 65_535),
    asking,
    windowFrame(MIB, 0),
    windowFrame(7),
  ]);
  for (const pieceBytes of [1, 2, 5, 11, bytes.length]) {
    const streams = new Http2Streams();
    for (let at = 0; at < bytes.length; at += pieceBytes) streams.came(bytes.subarray(at, at + pieceBytes));
    streams.left(asking); // as an answer, it has 100 B of data too
    assertEquals(streams.spareBytes, 5 * MIB + 7 - 100 - 192 * 1024);
  }
  for (const half of [WIDE_STREAMS_FRAME, windowFrame(5 * MIB)]) {
    const streams = new Http2Streams();
    streams.came(concat([PREFACE, half]));
    assertEquals(streams.spareBytes, Infinity);
  }
});
