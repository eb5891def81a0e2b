/** HTTP/1.1 message framing (RFC 9112). */
import { assertEquals, assertMatch } from "@std/assert";
import { hello } from "../../support/api/test_listener.ts";
import { HEAD, VirtualServer } from "../../support/api/virtual_server.ts";

const GET = `GET / ${HEAD}\r\n`;
const POST = `POST / ${HEAD}`;
const CHUNKED = `${POST}Transfer-Encoding: chunked\r\n`;

const LAST_CHUNK = "0\r\n\r\n";
const withField = (line: string) => `${POST}${line}\r\n\r\n${LAST_CHUNK}`;

const REJECTED: Readonly<Record<string, readonly [status: number, ...requests: string[]]>> = {
  "2.2: a bare CR or LF": [400, withField("A: b\nC: d"), withField("A: b\rC: d"), `${POST}\n`, `\r${GET}`],
  "2.2: whitespace before the first field": [400, "GET / HTTP/1.1\r\n Host: a\r\n\r\n"],
  "2.3: another major version": [505, "GET / HTTP/3.0\r\n\r\n", "GET / HTTP/0.9\r\n\r\n"],
  "3: a malformed request line": [
    400,
    ...[
      "GET /",
      " GET / HTTP/1.1",
      "GET  / HTTP/1.1",
      "GET\t/ HTTP/1.1",
      "GET / HTTP/1.1 ",
      "GET / http/1.1",
      "GET / HTTP/1.10",
    ].map((line) => `${line}\r\nHost: a\r\n\r\n`),
  ],
  "3: an unknown method": [501, `BREW / ${HEAD}\r\n`],
  "3: a long target": [414, `GET /${"x".repeat(70_000)} ${HEAD}\r\n`],
  "3.2: a malformed target": [
    400,
    ...["a", "*", "/a b", "/\r", "/\0", "http://a@b/", "http:///"].map((target) =>
      `GET ${target} ${HEAD}\r\n`
    ),
  ],
  "3.2: a missing, repeated or malformed Host": [
    400,
    "GET / HTTP/1.1\r\n\r\n",
    withField("Host: localhost"),
    "GET / HTTP/1.1\r\nHost: a/b\r\n\r\n",
  ],
  "5: a malformed field": [400, ...["A", ": b", "A\0: b", "A: b\0", "é: b"].map(withField)],
  "5: too many fields": [
    431,
    `${POST}${"a:\r\n".repeat(2_000)}\r\n`,
    `${CHUNKED}\r\n0\r\n${"a:\r\n".repeat(2_000)}\r\n`,
  ],
  "5.1: whitespace before the colon": [
    400,
    ...["Transfer-Encoding : chunked", "Content-Length\t: 5"].map(withField),
  ],
  "5.2: line folding": [400, ...["Transfer-Encoding:\r\n chunked", "\tContent-Length: 5"].map(withField)],
  "6.1: an unsupported coding": [
    501,
    withField("Transfer-Encoding: gzip, chunked"),
    `${CHUNKED}Transfer-Encoding: chunked\r\n\r\n`,
  ],
  "6.1: a coding in HTTP/1.0": [400, `POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n${LAST_CHUNK}`],
  "6.3: both a length and a coding": [
    400,
    withField("Content-Length: 5\r\nTransfer-Encoding: chunked"),
    withField("Transfer-Encoding: chunked\r\nContent-Length: 0"),
  ],
  "6.3: a final coding other than chunked": [
    400,
    ...[
      "",
      "xchunked",
      "identity",
      "chunked, gzip",
      "chunked,",
      "chunked;a=b",
      '"chunked"',
      "\vchunked",
      "chun\u212aed",
      "chunked\r\nTransfer-Encoding: x",
    ].map((coding) => withField(`Transfer-Encoding: ${coding}`)),
  ],
  "6.3: a malformed or repeated length": [
    400,
    ...[
      "-1",
      "+1",
      "0x1",
      "1e0",
      "1.0",
      "",
      "1 1",
      "1, 1",
      `${2n ** 64n}`,
      "1\r\nContent-Length: 1",
      "1\r\nContent-Length: 2",
    ].map((length) => withField(`Content-Length: ${length}`)),
  ],
  "7.1: a malformed chunk size": [
    400,
    ...["", "-1", "+1", " 1", "1 ", "0x1", "0_1", "z", "1;a\n", "1;a\rb", "10000000000000001"].map((size) =>
      `${CHUNKED}\r\n${size}\r\nx\r\n${LAST_CHUNK}`
    ),
  ],
  "7.1: a chunk without its CRLF": [
    400,
    ...["x\r\n", "\n", "\r", "xx", ""].map((end) => `${CHUNKED}\r\n1\r\nx${end}${LAST_CHUNK}`),
  ],
  "7.1.2: a malformed trailer section": [400, `${CHUNKED}\r\n0\r\n`, `${CHUNKED}\r\n0\r\n\n`],
};

/** Sends the request and a GET, whole and then byte by byte. */
async function* exchange(request: string) {
  for (const method of ["send", "trickle"] as const) {
    const server = new VirtualServer();
    const client = server.connect();
    await client[method](request + GET);
    await server.run(1_000);
    assertEquals(server.usedBytes, 0);
    yield client;
  }
}

for (const [name, [status, ...requests]] of Object.entries(REJECTED)) {
  Deno.test(`RFC 9112, ${name} gets ${status}, and nothing after it is served`, async () => {
    for (const request of requests) {
      for await (const { statuses, isClosed } of exchange(request)) {
        assertEquals([statuses, isClosed], [[status], true], JSON.stringify(request.slice(0, 200)));
      }
    }
  });
}

const SIZED_GET = `Content-Length: 0${GET.length} \r\n\r\n${GET}`;
const ACCEPTED: Readonly<Record<string, readonly [request: string, ...echoed: string[]]>> = {
  "2.2: an empty line before a request is ignored": [`\r\n${GET}`, "", ""],
  "3.2.4: OPTIONS may have the target *": [`OPTIONS * ${HEAD}\r\n`, "", ""],
  "6.3: the body of a GET is not a request": [`GET / ${HEAD}${SIZED_GET}`, GET, ""],
  "6.3: Upgrade does not end a request": [
    `${POST}Connection: upgrade\r\nUpgrade: h2c\r\n${SIZED_GET}`,
    GET,
    "",
  ],
  "6.3: a POST without a length has no body": [`${POST}\r\n`, "", ""],
  "7: codings are case-insensitive": [
    `${POST}transfer-encoding:\tCHUNKED \r\n\r\n01 ;a\r\nx\r\n${LAST_CHUNK}`,
    "x",
    "",
  ],
  "7.1.2: trailers do not affect framing": [`${CHUNKED}\r\n0\r\nContent-Length: 5\r\n\r\n`, "", ""],
  "9.6: nothing is served after Connection: close": [`${POST}Connection: te, Close\r\n\r\n`, ""],
};

for (const [name, [request, ...echoed]] of Object.entries(ACCEPTED)) {
  Deno.test(`RFC 9112, ${name}`, async () => {
    for await (const { text } of exchange(request)) {
      assertEquals(text.split(/HTTP\/1\.1 200 .*?\r\n\r\n/s), ["", ...echoed]);
    }
  });
}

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
