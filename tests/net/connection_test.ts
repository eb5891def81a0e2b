/** Reading and writing within the scheduler, on sockets that take a few bytes at a time. */
import { assertEquals, assertLessOrEqual, assertStrictEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { type ClientResponse, encodePacket } from "../../packraft/mod.ts";
import { ReadBuffers, ResponseBuffers } from "../../src/net/buffers.ts";
import { createPeerListener } from "../../src/net/mod.ts";
import {
  ClientPort,
  createListenerContext,
  createResponse,
  encodeRequests,
  ManualPort,
} from "../support/listeners.ts";
import { patternBytes } from "../support/manual_stream.ts";
import { PEER_ENVELOPE, voteRequestFrame } from "../support/packraft/peer_packets.ts";

const SESSION = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
const createPut = (value: Uint8Array) =>
  ({ type: "PutRequest", ...SESSION, key: Uint8Array.of(1), value }) as const;
const respondWith = (result: Uint8Array): ClientResponse[] => [createResponse(1, result)];

Deno.test("fragmented packets are reassembled in order", () => {
  const port = new ClientPort();
  const value = patternBytes(200_000);
  const received: unknown[] = [];
  port.onRequest = (_, request) =>
    received.push("value" in request && request.value.toHex() === value.toHex());
  port.send(
    port.connect(),
    concat([encodeRequests(1), encodeRequests(2, createPut(value)), encodeRequests(1)]),
  );
  assertEquals([received, port.clients.capacity.transport.used], [[false, true, true, false], 0]);
});

Deno.test("a turn bounds the packets of all connections, and a single request does not queue behind them", () => {
  const port = new ClientPort();
  for (let i = 0; i < 50; i++) port.connect().deliver(encodeRequests(400));
  const lone = port.connect();
  lone.deliver(encodeRequests(1));
  for (let turn = 0, leftCount = 20_001; leftCount > 0; turn++, port.advance()) {
    assertLessOrEqual(port.requesters.length, 1_100);
    assertEquals([lone.isReading, port.clients.listener.table.counts.incompleteBytes], [turn > 0, 0]);
    leftCount -= port.requesters.splice(0).length;
  }
});

Deno.test("a turn bounds the bytes that are read, and each put of a batch counts", () => {
  const entries = Array(512).fill({ key: Uint8Array.of(1), value: new Uint8Array() });
  const floods = [
    [encodeRequests(8, createPut(new Uint8Array(1_000_000))), 3],
    [encodeRequests(100, { type: "PutManyRequest", ...SESSION, entries }), 46],
  ] as const;
  for (const [bytes, maxCount] of floods) {
    const port = new ClientPort();
    for (let client = port.connect(), rest = bytes; rest.length > 0 && client.isReading;) {
      rest = client.deliver(rest);
    }
    assertLessOrEqual(port.requesters.length, maxCount);
  }
});

Deno.test("single slow requests from many clients are spread over turns", () => {
  const port = new ClientPort();
  port.onRequest = () => port.stall(1);
  for (let i = 0; i < 60; i++) port.connect().deliver(encodeRequests(1));
  for (let turn = 0; turn < 10; turn++, port.advance()) assertEquals(port.requesters.splice(0).length, 6);
});

Deno.test("connections that share buffers keep their responses intact across partial writes", () => {
  const port = new ClientPort();
  const clients = [port.connect(), port.connect()];
  for (let round = 0; round < 30; round++) {
    for (const [i, client] of clients.entries()) {
      port.respond(port.request(client, `${round}`), respondWith(patternBytes(20 + i, round)));
      client.accept(5 * round + 1);
    }
  }
  for (const client of clients) {
    port.drain(client, 7);
    assertEquals(
      client.takePackets().map(({ envelope }) => envelope),
      Array.from({ length: 30 }, (_, round) => ({ transactionId: `${round}` })),
    );
  }
});

Deno.test("a connection stops reading behind a blocked write, and resumes when it completes", () => {
  const port = new ClientPort();
  const client = port.connect();
  port.onRequest = (requester) => port.clients.completeRequest(requester, respondWith(patternBytes(10_000)));
  port.send(client, encodeRequests(500));
  client.accept(500);
  assertLessOrEqual(port.requesters.length, 220);
  port.drain(client, 100_000);
  assertEquals(client.takePackets().length, 500);
});

Deno.test("an exception in a session closes only its connection", () => {
  const port = new ClientPort();
  const failing = port.connect();
  const other = port.connect();
  port.onRequest = () => JSON.parse("");
  port.request(failing);
  assertEquals([failing.isClosed, other.isClosed, port.warnings], [true, false, ["internal"]]);
});

function createPeerPort() {
  const port = new ManualPort();
  const received = [] as string[];
  const context = createListenerContext(port);
  createPeerListener({
    ...context,
    cluster: () => ({ clusterId: "drafty", clusterUid: "" }),
    node: 1,
    machine: "key-value",
    trust: { clusterId: "drafty", tls: undefined },
    receive: (_envelope, { type }) => received.push(type),
    receiveForeign() {},
  }).listen(port);
  return { ...context, port, received };
}

Deno.test("forwarded writes get neither Raft's memory nor its priority, and a lone Raft message never waits", () => {
  const { port, received, capacity, scheduler } = createPeerPort();
  const vote = voteRequestFrame();
  const message = {
    type: "ProposeRequest",
    id: 1,
    term: 1,
    principal: "",
    isAdmin: false,
    ...SESSION,
    command: new Uint8Array(1_000),
  } as const;
  const proposal = encodePacket({ family: "peer", envelope: { ...PEER_ENVELOPE, from: 2, to: 1 }, message });
  const forwarder = port.connect();
  forwarder.deliver(proposal.subarray(0, 500));
  assertEquals([capacity.peerFrames.used, capacity.transport.used], [0, 500]);
  for (const priority of ["raft", "request"] as const) scheduler.runNow(priority, () => port.stall(100));
  forwarder.deliver(proposal.subarray(500));
  port.connect().deliver(vote);
  port.advance();
  assertEquals(received, ["RequestVoteRequest", "ProposeRequest"]);
});

Deno.test("the peer port keeps discarding input while it writes a rejection in parts", () => {
  const stream = createPeerPort().port.connect({ verification: { name: undefined, problem: "expired" } });
  while (stream.isWriting) {
    assertEquals(stream.deliver(patternBytes(10)).length, 0);
    stream.accept(7);
  }
  assertEquals(stream.takePackets().map(({ message }) => message.type), ["ErrorResponse"]);
  stream.end();
  assertEquals(stream.isClosed, true);
});

Deno.test("read buffers grow while reads fill them, within their counts, and the largest is lent only for a burst", () => {
  const buffers = new ReadBuffers({ kib: 1 }, { kib: 2, count: 2 }, { kib: 4, count: 1 });
  const [first, second, third]: Uint8Array[][] = [[], [], []];
  const read = (held: Uint8Array[], ...kibs: number[]) =>
    kibs.map((kib) => buffers.adapt(held, kib * 1024, true).length / 1024);
  assertEquals(
    [read(first!, 0, 1, 2, 4), read(second!, 0, 1, 2), read(third!, 0, 1)],
    [[1, 2, 4, 4], [1, 2, 2], [1, 1]],
  );
  const largest = first![2];
  assertEquals([read(first!, 1), read(second!, 2)], [[2], [4]]);
  assertStrictEquals(second![2], largest);
  buffers.release(first!);
  assertEquals([buffers.adapt(third!, 1024, false).length, read(third!, 1)], [1024, [2]]);
});

Deno.test("ResponseBuffers pools at most 4 MiB and drops oversized buffers", () => {
  const buffers = new ResponseBuffers();
  const writers = [2_000_000, ...new Array(100).fill(100_000)].map((bytes) => {
    const writer = buffers.acquire();
    writer.zeros(bytes);
    return writer;
  });
  for (const writer of writers) buffers.release(writer);
  const kept = writers.map(() => buffers.acquire().capacity).filter((bytes) => bytes > 0);
  assertEquals([kept.length, Math.max(...kept) < 200_000], [40, true]);
});
