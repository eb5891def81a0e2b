/** The client's writers, on sockets that are slow to accept bytes. */
import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import { Connection } from "../../../src/client/transport/connection.ts";
import { toEventPlatform } from "../../../src/client/transport/event_platform.ts";
import { connectSocket } from "../../../src/client/transport/node_socket.ts";
import { type ByteStream, type Route, writeAll } from "../../../src/client/transport/platform.ts";
import { fixedLimits } from "../../../src/client/transport/timeouts.ts";
import { HOST, readToEnd, testOnLoopback } from "../../support/loopback.ts";
import { ManualStream, NO_TIMEOUTS, patternBytes } from "../../support/manual_stream.ts";

const ADDRESS = { host: "node", port: 1 };
const STEP_BYTES = 19;

/** Issues reads of `keys`, one per partial write, and returns the requests that arrive. */
async function sendSlowly(address: Route, keys: readonly Uint8Array[]) {
  const socket = new ManualStream();
  const stream: ByteStream = {
    read: () => new Promise(() => {}),
    write: (bytes) =>
      new Promise((resolve) => {
        const part = bytes.subarray(0, STEP_BYTES);
        socket.write(part);
        socket.start({ onRead() {}, onWritten: () => resolve(part.length), onError() {} });
      }),
    close: () => socket.close(),
  };
  const platform = toEventPlatform({
    ...NO_TIMEOUTS,
    random: () => 0,
    connect: () => Promise.resolve(stream),
  });
  const connection = new Connection(address, {
    platform,
    attemptTimeoutMs: 1_000,
    cluster: { id: "", uid: "" },
  });
  const limits = fixedLimits(0, 1_000);
  for (let i = 0; i < keys.length || socket.isWriting; i++) {
    const key = keys[i];
    if (key !== undefined) connection.send({ type: "GetRequest", key, mode: "leader" }, limits, () => {});
    socket.accept(STEP_BYTES);
    await setImmediate();
  }
  assert(!connection.isClosed);
  return socket.takePackets().map(({ message }) => message);
}

const KEYS = Array.from({ length: 30 }, (_, i) => patternBytes(10, i));

Deno.test("requests that are issued during a partial write arrive intact and in order", async () => {
  const requests = await sendSlowly(ADDRESS, KEYS);
  assertEquals(requests.flatMap((request) => request.type === "GetRequest" ? [request.key] : []), KEYS);
});

Deno.test("nothing follows a ForwardRequest that is written in parts, until it has a response", async () => {
  const requests = await sendSlowly({ ...ADDRESS, forward: { node: 2, address: ADDRESS } }, KEYS);
  assertEquals(requests.map(({ type }) => type), ["ForwardRequest"]);
});

testOnLoopback("a write through node:net waits for a stalled reader, and then frees its buffer", async () => {
  const floodBytes = 32 * 1024 * 1024; // exceeds the socket buffers of both ends
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const stream = await connectSocket({ host: HOST, port: listener.addr.port }, new AbortController().signal);
  using server = await listener.accept();
  const bytes = patternBytes(floodBytes);
  let isWritten = false;
  const writing = writeAll(stream, bytes).then(() => {
    isWritten = true;
    bytes.fill(0);
    stream.close();
  });
  await server.read(new Uint8Array(1));
  assertEquals(isWritten, false);
  assertEquals(Buffer.compare(await readToEnd(server), patternBytes(floodBytes).subarray(1)), 0);
  await writing;
});
