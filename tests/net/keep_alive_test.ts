/** Traffic on quiet connections. `tests/platform/workarounds/` checks that the kernel accepts the interval. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { Listener, ReadBuffers } from "../../src/net/mod.ts";
import { PREFACE, requestFrames } from "../support/api/http2_frames.ts";
import { HEAD, TOKEN, VirtualServer } from "../support/api/virtual_server.ts";
import { createListenerContext, ManualPort } from "../support/listeners.ts";

Deno.test("a waiting HTTP/2 client gets a PING every 30 s and need not answer, and an HTTP/1 client gets no byte", async () => {
  const server = new VirtualServer(() => new Promise(() => {}));
  const http2 = await server.connect().send(PREFACE, requestFrames(0, "/", TOKEN));
  const http1 = await server.connect().send(`GET / ${HEAD}\r\n`);
  for (let round = 0; round < 4; round++) {
    await server.run(30_000);
    assertEquals(http2.takeFrames(), ["ping"]);
  }
  assertEquals(http1.text, "");
  assertEquals(http1.isClosed || http2.isClosed, false);
});

Deno.test("connections that fall quiet together get their keepalives in batches", () => {
  const port = new ManualPort();
  new Listener(createListenerContext(port), {
    name: "http",
    maxConnections: 1_000,
    maxNew: 1_000,
    idleTimeoutMs: Infinity,
    readBuffers: new ReadBuffers({ kib: 1 }),
    maxBufferedBytes: Infinity,
    serve: (connection) => connection.session = { receive: () => 0, hasPendingResponses: true },
  }).listen(port);
  const served = new Set<number>();
  for (let id = 0; id < 1_000; id++) port.connect({ enableKeepAlive: () => served.add(id) });
  for (let elapsedMs = 0; elapsedMs < 31_000; elapsedMs += 50) {
    const before = served.size;
    port.advance(50);
    assertLessOrEqual(served.size - before, 200);
  }
  assertEquals(served.size, 1_000);
});
