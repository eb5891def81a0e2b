/** HTTP/2 streams, flow control and errors (RFC 9113), and HPACK (RFC 7541). */
import { assertEquals, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import type { HttpRequest } from "../../../src/http/mod.ts";
import { HpackDecoder } from "../../../src/http/transport/hpack.ts";
import { MAX_STREAMS, STREAM_WINDOW_BYTES } from "../../../src/http/transport/http2.ts";
import { FLAG, FRAME } from "../../../src/http/transport/http2_frames.ts";
import {
  endlessRequest,
  frame,
  NO_WINDOW_FRAME,
  PING_FRAME,
  PREFACE,
  requestFrames,
  resetFrame,
  windowFrame,
} from "../../chaos/http2_frames.ts";
import { hello } from "../test_listener.ts";
import { TOKEN, VirtualServer } from "./virtual_server.ts";

const OPEN = endlessRequest("/", TOKEN, 0);
const raw = (type: number, flags: number, stream: number, hex = "") =>
  frame(type, flags, stream, Uint8Array.fromHex(hex));
const block = (hex: string) => raw(FRAME.headers, FLAG.endHeaders | FLAG.endStream, 1, hex);
const data = (byteCount: number, flags = 0) => frame(FRAME.data, flags, 1, new Uint8Array(byteCount));

const CASES: Readonly<Record<string, readonly [expected: string, ...input: Uint8Array[]]>> = {
  "CONTINUATION": [
    "1 headers 200 end",
    raw(FRAME.headers, 1, 1, "82"),
    raw(FRAME.continuation, 4, 1, "8684"),
  ],
  "padding and trailers": [
    "1 headers 200,1 data 1 end",
    OPEN,
    raw(FRAME.data, 8, 1, "017800"),
    block("0001610162"),
  ],
  "an unknown frame type": ["ping", raw(99, 0, 0), PING_FRAME],
  "DATA on stream 0": ["goaway protocolError", raw(FRAME.data, 0, 0)],
  "DATA on an idle stream": ["goaway protocolError", data(1)],
  "DATA after a reset": ["1 reset streamClosed", OPEN, resetFrame(0), data(1), data(1)],
  "an oversized frame": ["goaway frameSizeError", OPEN, data(16_385).subarray(0, 9)],
  "an interrupted block": ["goaway protocolError", raw(FRAME.headers, 0, 1), PING_FRAME],
  "a window overflow": ["goaway flowControlError", windowFrame(2 ** 31 - 1)],
  "a missing :path": ["1 reset protocolError", block("8286")],
  "a line break in a value": ["1 reset protocolError", requestFrames(0, "/", { a: "b\r\nc: d" })],
  "Transfer-Encoding": ["1 reset protocolError", requestFrames(0, "/", { "transfer-encoding": "chunked" })],
  "a short body": ["1 reset protocolError", endlessRequest("/", { "content-length": "2" }, 0), data(1, 1)],
  "an unknown index": ["goaway compressionError", block("be")],
  "an oversized table": ["goaway compressionError", block("3fe21f")],
  "invalid Huffman padding": ["goaway compressionError", block("048100")],
  "an HPACK bomb": ["1 headers 431 end", block(`8286844001617e${"78".repeat(126)}${"be".repeat(500)}`)],
};

for (const [name, [expected, ...input]] of Object.entries(CASES)) {
  Deno.test(`HTTP/2 responds to ${name} with ${expected}`, async () => {
    const bytes = concat([PREFACE, ...input]);
    for (const parts of [[bytes], Array.from(bytes, (byte) => Uint8Array.of(byte))]) {
      const server = new VirtualServer();
      const client = await server.connect().send(...parts);
      assertEquals(client.takeFrames().join(), expected);
      await client.halfClose();
      assertEquals([server.usedBytes, server.listener.counts.open], [0, 0]);
    }
  });
}

Deno.test("HPACK decodes the Huffman-coded requests of RFC 7541, C.4", () => {
  const decoder = new HpackDecoder();
  const decode = (hex: string) =>
    decoder.decode(Uint8Array.fromHex(hex)).fields.map(({ value }) => value).join(" ");
  assertEquals(decode("828684418cf1e3c2e5f23a6ba0ab90f4ff"), "GET http / www.example.com");
  assertEquals(decode("828684be5886a8eb10649cbf"), "GET http / www.example.com no-cache");
  assertEquals(
    decode("828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf"),
    "GET https /index.html www.example.com custom-value",
  );
});

function createStreamingEcho(): VirtualServer {
  return new VirtualServer((request) => {
    const trailers = { status: "unset" };
    async function* copy() {
      for (let chunk = await request.read(); chunk !== undefined; chunk = await request.read()) yield chunk;
      trailers.status = "done";
    }
    return { status: 200, body: copy(), trailers };
  });
}

Deno.test("a bidirectional stream follows the client's window and ends with trailers", async () => {
  const client = await createStreamingEcho().connect().send(PREFACE, NO_WINDOW_FRAME, OPEN, data(5));
  assertEquals(client.takeFrames(), ["1 headers 200"]);
  assertEquals((await client.send(windowFrame(3, 0))).takeFrames(), ["1 data 3"]);
  await client.send(windowFrame(2, 0), data(0, FLAG.endStream));
  assertEquals(client.takeFrames(), ["1 data 2", "1 headers done end"]);
});

Deno.test("a PING per DATA frame, as gRPC clients send, is not a flood", async () => {
  const server = createStreamingEcho();
  const client = await server.connect().send(PREFACE, OPEN);
  for (let i = 0; i < 1_200; i++) await client.send(data(1), PING_FRAME);
  assertEquals([client.takeFrames().filter((text) => text === "ping").length, server.warnings], [1_200, []]);
});

Deno.test("the stream window opens only as the handler reads, and exceeding it cancels the request", async () => {
  const received = Promise.withResolvers<HttpRequest>();
  const server = new VirtualServer((request) => (received.resolve(request), new Promise(() => {})));
  const fullWindow = Array(STREAM_WINDOW_BYTES / 16_384).fill(data(16_384));
  const client = await server.connect().send(PREFACE, OPEN, ...fullWindow);
  assertEquals(client.takeFrames(), []);
  const request = await received.promise;
  assertEquals((await request.read())?.length, STREAM_WINDOW_BYTES);
  assertEquals((await client.send(...fullWindow)).takeFrames(), [`1 window ${STREAM_WINDOW_BYTES}`]);
  assertEquals([(await client.send(data(1))).takeFrames(), request.isClosed], [
    ["1 reset flowControlError"],
    true,
  ]);
  await assertRejects(() => request.read());
});

Deno.test("a stream beyond the limit is refused", async () => {
  const server = new VirtualServer(() => new Promise(() => {}));
  const requests = Array.from({ length: MAX_STREAMS + 1 }, (_, number) => requestFrames(number, "/", TOKEN));
  const client = await server.connect().send(PREFACE, concat(requests));
  await server.run(1_000);
  assertEquals(client.takeFrames(), [`${2 * MAX_STREAMS + 1} reset refusedStream`]);
});

Deno.test("shutdown completes open streams and ignores later ones", async () => {
  const server = new VirtualServer(hello);
  const client = await server.connect().send(PREFACE, NO_WINDOW_FRAME, requestFrames(0, "/", TOKEN));
  const closed = server.listener.close();
  await client.send(requestFrames(1, "/", TOKEN), windowFrame(5, 0));
  await Promise.all([server.run(500), closed]);
  assertEquals([client.takeFrames(), client.isClosed], [
    ["1 headers 200", "goaway noError", "1 data 5 end"],
    true,
  ]);
});

Deno.test("after an early response, a body of known length is discarded and any other is stopped", async () => {
  for (
    const [headers, last] of [[{ "content-length": "999999" }, "1 window 999999"], [
      {},
      "1 reset noError",
    ]] as const
  ) {
    const client = await new VirtualServer(hello).connect().send(
      PREFACE,
      endlessRequest("/", headers, 0),
      data(1),
    );
    assertEquals(client.takeFrames(), ["1 headers 200", "1 data 5 end", last]);
  }
});
