/** HTTP/2 behavior that depends on the handler. The rest is in `http2_conformance_test.ts`. */
import { assertEquals, assertRejects } from "@std/assert";
import { concat } from "@std/bytes";
import type { HttpRequest } from "../../../src/net/http/mod.ts";
import type { Exchange } from "../../../src/net/http/exchange.ts";
import { STREAM_WINDOW_BYTES } from "../../../src/net/http/http2.ts";
import { FLAG, FRAME } from "../../../src/net/http/http2_frames.ts";
import {
  endlessRequest,
  frame,
  NO_WINDOW_FRAME,
  PING_FRAME,
  PREFACE,
  requestFrames,
  resetFrame,
  windowFrame,
} from "../../support/api/http2_frames.ts";
import { hello } from "../../support/api/test_listener.ts";
import { TOKEN, VirtualServer } from "../../support/api/virtual_server.ts";

const OPEN = endlessRequest("/", TOKEN, 0);
const data = (byteCount: number, flags = 0) => frame(FRAME.data, flags, 1, new Uint8Array(byteCount));

/** Returns a function that sends frames as one read, and returns the reply. No request gets a response. */
async function connectToSilentServer(
  onRequest?: (request: HttpRequest) => void,
): Promise<(...frames: Uint8Array[]) => Promise<string>> {
  const server = new VirtualServer((request) => new Promise(() => onRequest?.(request)));
  const client = await server.connect().send(PREFACE);
  return async (...frames) => {
    client.takeFrames();
    return (await client.send(concat(frames))).text;
  };
}

const windowText = (byteCount: number) => String.fromCharCode(...windowFrame(byteCount));

Deno.test("input that gets no response is acknowledged at once, twice per request", async () => {
  const exchange = await connectToSilentServer();
  assertEquals(await exchange(windowFrame(100)), "");
  assertEquals(await exchange(OPEN), windowText(1));
  // The byte that was lent is paid back.
  assertEquals(await exchange(data(10)), windowText(9));
  assertEquals(await exchange(data(10)), "");
  // A request that needs no acknowledgement leaves its two for later.
  assertEquals(await exchange(requestFrames(1, "/", TOKEN)), "");
  assertEquals(await exchange(windowFrame(100), windowFrame(100, 0)), windowText(10));
  assertEquals(await exchange(resetFrame(0)), windowText(1));
  assertEquals(await exchange(resetFrame(1)), "");
  assertEquals(await exchange(requestFrames(2, "/", TOKEN), resetFrame(2)), windowText(1));
});

Deno.test("a read that completes a request is acknowledged by the response alone", async () => {
  const exchange = await connectToSilentServer();
  assertEquals(await exchange(requestFrames(0, "/", TOKEN)), "");
  const post = requestFrames(1, "/", TOKEN, new Uint8Array(5));
  assertEquals(await exchange(resetFrame(0), post, windowFrame(100)), "");
});

Deno.test("input that spans several reads is acknowledged once", async () => {
  const exchange = await connectToSilentServer();
  await exchange(OPEN);
  assertEquals(await exchange(data(16_000), data(15_000)), windowText(31_000 - 1));
});

Deno.test("a ping and the messages of a long-lived request get no extra acknowledgement", async () => {
  const exchange = await connectToSilentServer((request) => request.keepOpen((request as Exchange).memory));
  await exchange(OPEN);
  assertEquals((await exchange(PING_FRAME)).length, PING_FRAME.length);
  assertEquals(await exchange(data(5)), "");
});

Deno.test("a window update that lets a response continue is acknowledged by its data alone", async () => {
  const server = new VirtualServer(() => ({ status: 200, body: new Uint8Array(70_000) }));
  const client = await server.connect().send(PREFACE, requestFrames(0, "/", TOKEN));
  client.takeFrames();
  await client.send(concat([windowFrame(100), windowFrame(100, 0)]));
  assertEquals(client.takeFrames({ all: true }).length, 1);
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

Deno.test("grpc-go's bandwidth probe is acknowledged once per 16 KiB sent, and delays no other PING", async () => {
  const payload = "02041010090e0707";
  const probe = frame(FRAME.ping, 0, 0, Uint8Array.fromHex(payload));
  const client = await createStreamingEcho().connect().send(PREFACE, OPEN);
  const exchange = async (...frames: Uint8Array[]) =>
    (await client.send(...frames)).takeFrames().filter((text) => text.startsWith("ping"));
  assertEquals(await exchange(data(16_383), probe, PING_FRAME), ["ping"]);
  assertEquals(await exchange(data(1)), [`ping ${payload}`]);
  assertEquals(await exchange(data(16_384)), []);
  assertEquals(await exchange(probe), [`ping ${payload}`]);
});

Deno.test("the stream window opens only as the handler reads, and exceeding it cancels the request", async () => {
  const received = Promise.withResolvers<HttpRequest>();
  const server = new VirtualServer((request) => (received.resolve(request), new Promise(() => {})));
  const fullWindow = Array(STREAM_WINDOW_BYTES / 16_384).fill(data(16_384));
  const client = await server.connect().send(PREFACE, OPEN, ...fullWindow);
  assertEquals(client.takeFrames(), []);
  const request = await received.promise;
  assertEquals((await request.read())?.length, STREAM_WINDOW_BYTES);
  const extraWindow = Array(64).fill(data(16_384));
  await client.send(...fullWindow, ...extraWindow);
  await server.run(100);
  assertEquals(client.takeFrames(), [`1 window ${64 * 16_384}`, `1 window ${STREAM_WINDOW_BYTES}`]);
  assertEquals(
    [(await client.send(data(1))).takeFrames(), request.isClosed],
    [["1 reset flowControlError"], true],
  );
  await assertRejects(() => request.read());
});

Deno.test("shutdown completes open streams and ignores later ones", async () => {
  const server = new VirtualServer(hello);
  const client = await server.connect().send(PREFACE, NO_WINDOW_FRAME, requestFrames(0, "/", TOKEN));
  const closed = server.listener.close();
  await client.send(requestFrames(1, "/", TOKEN), windowFrame(5, 0));
  await Promise.all([server.run(500), closed]);
  assertEquals(
    [client.takeFrames(), client.isClosed],
    [["1 headers 200", "goaway noError", "1 data 5 end"], true],
  );
});

Deno.test("after an early response, a body of known length is discarded and any other is stopped", async () => {
  for (
    const [headers, last] of [
      [{ "content-length": "999999" }, "1 window 999999"],
      [{}, "1 reset noError"],
    ] as const
  ) {
    const client = await new VirtualServer(hello).connect().send(
      PREFACE,
      endlessRequest("/", headers, 0),
      data(1),
    );
    assertEquals(client.takeFrames(), ["1 headers 200", "1 data 5 end", last]);
  }
});
