/** The writers of the client and peer ports, on sockets that accept a few bytes at a time. */
import { assert, assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { ClientConnection } from "../../src/api/packraft/client_connection.ts";
import { ResponseBuffers } from "../../src/net/response_buffers.ts";
import { LoopBudget } from "../../src/runtime/loop/loop_budget.ts";
import { LuidSource } from "../../src/runtime/luids.ts";
import { computeMemoryPools, FALLBACK_LIMITS } from "../../src/runtime/memory/memory_pools.ts";
import { Pool } from "../../src/runtime/memory/pool.ts";
import { PeerLink } from "../../src/net/peers/peer_link.ts";
import { PeerListener } from "../../src/net/peers/peer_listener.ts";
import type { ConnectCallbacks } from "../../src/runtime/platform.ts";
import { ThrottledLog } from "../../src/observability/log/throttled_log.ts";
import { ManualStream, NO_TIMEOUTS, patternBytes } from "../support/manual_stream.ts";

function openClientConnection(buffers = new ResponseBuffers()) {
  const stream = new ManualStream();
  const connection = new ClientConnection("client-connection-1", stream, NO_TIMEOUTS, {
    budget: new LoopBudget(Infinity, NO_TIMEOUTS),
    unsent: new Pool("responses", Infinity),
    queuedReads: new Pool("queued_reads", Infinity),
    buffers,
    stallDetector: { measure: (_luid, _operation, step) => step() },
  });
  stream.start({ onRead() {}, onWritten: (bytesLeft) => connection.onWritten(bytesLeft), onError() {} });
  const expected: { transactionId: string }[] = [];
  const respond = (result: Uint8Array) => {
    const transactionId = `${expected.length}`;
    expected.push({ transactionId });
    connection.startRequest();
    connection.enqueue(transactionId, [{ type: "SubmitResponse", index: 1, result }]);
    connection.write();
  };
  const assertAllSent = () => assertEquals(stream.takePackets().map(({ envelope }) => envelope), expected);
  return { stream, connection, respond, assertAllSent };
}

Deno.test("client connections that share buffers keep their responses intact across partial writes", () => {
  const buffers = new ResponseBuffers();
  const clients = [openClientConnection(buffers), openClientConnection(buffers)];
  for (let round = 0; round < 30; round++) {
    for (const [i, { stream, respond }] of clients.entries()) {
      respond(patternBytes(20 + i, round));
      stream.accept(5 * round + 1);
    }
  }
  for (const { stream, connection, assertAllSent } of clients) {
    connection.whenIdle(() => connection.close());
    stream.drain();
    assertAllSent();
    assert(stream.isClosed);
  }
});

Deno.test("a client connection stops reading behind a blocked write, and resumes when it completes", () => {
  const { stream, connection, respond, assertAllSent } = openClientConnection();
  for (let i = 0; i < 1_200; i++) respond(patternBytes(1_000));
  let canRead = false;
  connection.whenCanRead(() => canRead = true);
  stream.accept(500);
  assertEquals(canRead, false);
  stream.drain(100_000);
  assertEquals(canRead, true);
  assertAllSent();
});

for (const lingerMs of [0, 1_000]) {
  Deno.test(`a peer link with a linger of ${lingerMs} ms queues behind a partial write, and drops only whole frames`, () => {
    const stream = new ManualStream();
    let connecting!: ConnectCallbacks;
    let lostCount = 0;
    const link = new PeerLink({
      host: "peer",
      port: 1,
      platform: { ...NO_TIMEOUTS, connect: (_host, _port, callbacks) => (connecting = callbacks, () => {}) },
      lingerMs,
      stallMs: 1_000,
      maxQueuedBytes: 250,
      onLoss: (_reason, count) => lostCount += count,
    });
    const frame = (number: number) => patternBytes(100, number);
    link.send(frame(1));
    connecting.onConnect(stream);
    for (const number of [2, 3, 4, 5, 6]) {
      stream.accept(30); // completes the first write just before frame 5
      link.send(frame(number));
    }
    stream.drain();
    assertEquals(stream.takeBytes(), concat([1, 2, 3, 5, 6].map(frame)));
    assertEquals([lostCount, stream.isClosed], [1, lingerMs === 0]);
  });
}

Deno.test("the peer port keeps discarding input while it writes a rejection in parts", () => {
  const stream = Object.assign(new ManualStream(), { verification: { name: undefined, problem: "expired" } });
  new PeerListener({
    cluster: () => ({ clusterId: "home", clusterUid: "" }),
    node: 1,
    machine: "key-value",
    trust: { clusterId: "home", tls: undefined },
    onShortage() {},
    luids: new LuidSource(),
    warnings: new ThrottledLog(() => {}, NO_TIMEOUTS.now, 0),
    timers: NO_TIMEOUTS,
    pools: computeMemoryPools(undefined, 0),
    limits: FALLBACK_LIMITS,
    receive() {},
    receiveForeign() {},
  }).listen({ start: (serve) => serve(stream), close: (done) => done() });
  while (stream.isWriting) {
    assertEquals(stream.deliver(patternBytes(10)).length, 0);
    stream.accept(7);
  }
  assertEquals(stream.takePackets().map(({ message }) => message.type), ["ErrorResponse"]);
  stream.end();
  assert(stream.isClosed);
});
