/** HTTP/1.1 message framing (RFC 9112). */
import { assertEquals, assertMatch } from "@std/assert";
import { hello } from "../test_listener.ts";
import { HEAD, VirtualServer } from "./virtual_server.ts";

const GET = `GET / ${HEAD}\r\n`;
const POST = `POST / ${HEAD}`;
const CHUNKED = `${POST}Transfer-Encoding: chunked\r\n`;

const REJECTED: readonly (readonly [status: number, request: string])[] = [
  [400, `${CHUNKED}Content-Length: 5\r\n\r\n0\r\n\r\n`],
  ...["-1", "+1", "0x1", "1e0", "", "1, 1", "1\r\nContent-Length: 1", "1\r\nContent-Length: 2"].map((
    length,
  ) => [400, `${POST}Content-Length: ${length}\r\n\r\nx`] as const),
  [400, `${POST}Transfer-Encoding : chunked\r\n\r\n`],
  [400, `${POST}Transfer-Encoding: xchunked\r\n\r\n`],
  [400, `${POST}Transfer-Encoding:\r\n chunked\r\n\r\n`],
  [501, `${POST}Transfer-Encoding: gzip, chunked\r\n\r\n`],
  [400, "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"],
  ...["-1", "0x1", "z", "1;a\n", "f".repeat(17)].map((size) =>
    [400, `${CHUNKED}\r\n${size}\r\nx\r\n0\r\n\r\n`] as const
  ),
  [400, `${CHUNKED}\r\n1\r\nxx\r\n0\r\n\r\n`],
  ...["\n", "\r", "\0"].map((byte) => [400, `${POST}A: b${byte}C: d\r\n\r\n`] as const),
  [400, "GET / HTTP/1.1\r\n\r\n"],
  [400, `${POST}Host: other\r\n\r\n`],
  [501, `BREW / ${HEAD}\r\n`],
  [505, "GET / HTTP/3.0\r\n\r\n"],
  [414, `GET /${"x".repeat(70_000)} ${HEAD}\r\n`],
  [431, `${POST}${"a:\r\n".repeat(2_000)}\r\n`],
];

Deno.test("a malformed or ambiguous request is rejected, and nothing after it is served", async () => {
  for (const [status, request] of REJECTED) {
    for (const parts of [[request + GET], [...request.slice(0, 200), request.slice(200) + GET]]) {
      const server = new VirtualServer();
      const client = await server.connect().send(...parts);
      await server.run(1_000);
      assertEquals(
        [client.statuses, client.isClosed, server.usedBytes],
        [[status], true, 0],
        request.slice(0, 200),
      );
    }
  }
});

Deno.test("deeply pipelined requests are all served, with any body encoding", async () => {
  const body = "x".repeat(0x30000);
  const round = `${POST}Content-Length: ${body.length}\r\n\r\n${body}` +
    `${CHUNKED}Connection: upgrade\r\nUpgrade: h2c\r\n\r\n30000;a=b\r\n${body}\r\n0\r\nA: b\r\n\r\n` +
    `\r\nGET http://localhost ${HEAD}Cookie: ${"x".repeat(60_000)}\r\n\r\n`;
  const server = new VirtualServer();
  const client = await server.connect().send(round.repeat(3));
  await server.run(1_000);
  const lengths = [...client.text.matchAll(/\r\n\r\n(x*)/g)].map(([, echoed]) => echoed?.length);
  assertEquals(lengths, Array(3).fill([body.length, body.length, 0]).flat());
});

Deno.test("100 Continue is sent only if the handler reads the body", async () => {
  const request = `${POST}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n`;
  const client = await new VirtualServer().connect().send(request);
  assertEquals([client.statuses, (await client.send("x")).statuses], [[100], [100, 200]]);
  assertMatch((await new VirtualServer(hello).connect().send(request)).text, /^\S+ 200.*connection: close/s);
});

Deno.test("a stream is chunked with trailers, except for HTTP/1.0 and HEAD", async () => {
  const server = new VirtualServer(() => ({
    status: 200,
    body: ReadableStream.from([Uint8Array.of(97), Uint8Array.of(), Uint8Array.of(98)]),
    trailers: { done: "yes" },
  }));
  const fetchBody = async (request: string) =>
    (await server.connect().send(request)).text.split("GMT\r\n\r\n")[1];
  assertEquals(await fetchBody(GET), "1\r\na\r\n1\r\nb\r\n0\r\ndone: yes\r\n\r\n");
  assertEquals(await fetchBody("GET / HTTP/1.0\r\n\r\n"), "ab");
  assertEquals(await fetchBody(`HEAD / ${HEAD}\r\n`), "");
});

Deno.test("a handler cannot split a response", async () => {
  const server = new VirtualServer(() => ({ status: 200, headers: { etag: "a\r\nb: c" } }));
  assertEquals((await server.connect().send(GET)).statuses, [500]);
});

Deno.test("a large pending response is completed after a half-close or shutdown, with Connection: close", async () => {
  for (const isShutdown of [false, true]) {
    const late = Promise.withResolvers<void>();
    const server = new VirtualServer(() =>
      late.promise.then(() => ({ status: 200, body: "x".repeat(100_000) }))
    );
    const client = await server.connect().send(GET);
    const closed = isShutdown ? server.listener.close() : client.halfClose();
    late.resolve();
    await Promise.all([server.run(), closed]);
    assertMatch(client.text, /connection: close\r\n.*\r\n\r\nx{100000}$/);
    assertEquals(client.isClosed, true);
  }
});
