/** The HTTP port's writers, on sockets that accept a few bytes at a time. */
import { assert, assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePacket } from "../../../packraft/mod.ts";
import { forward } from "../../../src/node/deno/local_clients.ts";
import { FRAME, FrameReader, PREFACE as MAGIC } from "../../../src/net/http/http2_frames.ts";
import type { ByteStream } from "../../../src/runtime/mod.ts";
import { PING_FRAME, PREFACE, requestFrames } from "../../support/api/http2_frames.ts";
import { ManualStream, patternBytes } from "../../support/manual_stream.ts";
import { HEAD, TOKEN, VirtualServer } from "../../support/api/virtual_server.ts";

const BODY = patternBytes(1_000).toHex();

/** Returns a connection that has `input` to send, to a server that always responds with `BODY`. */
function connect(input: Uint8Array) {
  const stream = new ManualStream();
  let serve!: (stream: ByteStream) => void;
  const server = new VirtualServer(
    () => Promise.resolve({ status: 200, body: new TextEncoder().encode(BODY) }),
    {
      port: { start: (callback) => serve = callback, close: (done) => done() },
    },
  );
  server.process.handle(() => serve(stream));
  /** Runs until neither side can make progress, and returns the number of bytes that the server has not read. */
  const run = async (readBytes: number, writeBytes: number) => {
    do {
      server.process.handle(() => {
        const chunk = input.subarray(0, readBytes);
        input = input.subarray(chunk.length - stream.deliver(chunk).length);
        if (writeBytes > 0) stream.accept(writeBytes);
      });
      await server.run(50);
    } while ((stream.isWriting && writeBytes > 0) || (stream.isReading && input.length > 0));
    assertEquals(server.warnings, []);
    return input.length;
  };
  return { stream, run };
}

Deno.test("pipelined HTTP/1.1 responses survive partial writes, and the connection closes only after the last", async () => {
  const requests = `GET / ${HEAD}\r\n`.repeat(2) + `GET / ${HEAD}Connection: close\r\n\r\n`;
  const { stream, run } = connect(new TextEncoder().encode(requests));
  await run(30, 333);
  const bodies = new TextDecoder().decode(stream.takeBytes()).split(/HTTP\/1\.1 200 .*?\r\n\r\n/s);
  assertEquals([bodies, stream.isClosed], [["", BODY, BODY, BODY], true]);
});

Deno.test("HTTP/2 frames survive partial writes while further requests and pings arrive", async () => {
  const requests = [0, 1, 2].flatMap((number) => [requestFrames(number, "/", TOKEN), PING_FRAME]);
  const { stream, run } = connect(concat([PREFACE, ...requests]));
  await run(30, 333);
  const bodies: Record<number, string> = {};
  const reader = new FrameReader(({ type, streamId, payload }) => {
    if (type === FRAME.data) bodies[streamId] = (bodies[streamId] ?? "") + new TextDecoder().decode(payload);
  });
  const output = concat([MAGIC, stream.takeBytes()]);
  for (let at = 0; at < output.length;) at = reader.read(output, at, output.length);
  assertEquals(bodies, { 1: BODY, 3: BODY, 5: BODY });
});

Deno.test("an HTTP connection stops reading behind a blocked write, and resumes when it completes", async () => {
  const { stream, run } = connect(new TextEncoder().encode(`GET / ${HEAD}\r\n`.repeat(300)));
  assert(await run(1_000, 0) > 0);
  assertEquals(await run(1_000, 50_000), 0);
  assertEquals(new TextDecoder().decode(stream.takeBytes()).split(BODY).length - 1, 300);
});

Deno.test("a certificate holder's ForwardRequest is written completely", async () => {
  const envelope = { transactionId: "forward" };
  const message = { type: "PingResponse", node: 2, role: "leader", leader: 2 } as const;
  const response = encodePacket({ family: "response", envelope, message });
  const sent: number[] = [];
  await forward(
    {
      write: ([byte]) => (sent.push(byte!), Promise.resolve(1)),
      read: (buffer) => (buffer.set(response), Promise.resolve(response.length)),
      close() {},
    },
    2,
    new AbortController().signal,
  );
  assertEquals(sent, [
    ...encodePacket({ family: "request", envelope, message: { type: "ForwardRequest", node: 2 } }),
  ]);
});
