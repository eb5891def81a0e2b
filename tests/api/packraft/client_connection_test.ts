import { assertEquals } from "@std/assert";
import { Counter } from "../../../examples/counter/counter.ts";
import {
  ByteWriter,
  type ClientResponse,
  NO_METADATA,
  PacketReader,
  STORE_QUERIES,
} from "../../../packraft/mod.ts";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { ResponseBuffers } from "../../../src/net/response_buffers.ts";
import { Pool } from "../../../src/runtime/memory/pool.ts";
import { ClientConnection, type WriteResources } from "../../../src/api/packraft/client_connection.ts";
import { LoopBudget } from "../../../src/runtime/loop/loop_budget.ts";
import { WatchStream } from "../../../src/replica/requests/watch_stream.ts";
import { respondToQuery } from "../../../src/replica/requests/query_responses.ts";
import { createClientConnection } from "./connection_fixture.ts";
import {
  countToEnd,
  pause,
  PLATFORM,
  readToEnd,
  SocketPair,
  testOnLoopback,
  until,
  untilCalled,
} from "../../support/loopback.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/client_connection.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** Exceeds the socket buffers of both ends. */
const FLOOD_BYTES = 32 * 1024 * 1024;
const MAX_IN_FLIGHT = 4_096;
const NO_STALL_DETECTOR: WriteResources["stallDetector"] = { measure: (_luid, _operation, step) => step() };

function createConnection(
  pair: SocketPair,
  {
    budget = new LoopBudget(Infinity, PLATFORM),
    unsent = new Pool("responses", Infinity),
    buffers = new ResponseBuffers(),
    stallDetector = NO_STALL_DETECTOR,
  }: Partial<
    WriteResources
  > = {},
): ClientConnection {
  const client = createClientConnection(pair.near, {
    budget,
    unsent,
    buffers,
    queuedReads: new Pool("queued_reads", Infinity),
    stallDetector,
  });
  client.identity = ANONYMOUS;
  return client;
}

/** Like the listener, flushes responses at the end of the iteration. */
function respond(client: ClientConnection, id: string, responses: Iterable<ClientResponse>): void {
  if (client.enqueue(id, responses)) queueMicrotask(() => client.write());
}

function pong(node: number): ClientResponse {
  return { type: "PingResponse", node, role: "leader", leader: 1 };
}

/** A streamed response, as for a full scan. `generated` counts the pages pulled. */
function* flood(generated: { count: number }): Generator<ClientResponse> {
  const value = new Uint8Array(64 * 1024);
  for (let bytes = 0; bytes < FLOOD_BYTES; bytes += value.length) {
    generated.count++;
    yield {
      type: "GetResponse",
      ...NO_METADATA,
      found: true,
      value,
      appliedIndex: 1,
      isAgeKnown: true,
      ageMs: 0,
    };
  }
}

/** Returns "transaction id: node" for each PingResponse. */
function parsePongs(bytes: Uint8Array): string[] {
  const reader = new PacketReader({ families: ["response"] });
  reader.push(bytes);
  const seen: string[] = [];
  for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
    if (packet.family !== "response" || packet.message.type !== "PingResponse") continue;
    seen.push(`${packet.envelope.transactionId}: ${packet.message.node}`);
  }
  reader.end();
  return seen;
}

testOnLoopback(
  "ClientConnection.write() sends queued responses, then those enqueued during the write",
  async () => {
    using pair = await SocketPair.open();
    const client = createConnection(pair);
    for (let i = 0; i < 3; i++) client.startRequest();
    assertEquals(client.enqueue("a", [pong(1)]), true);
    assertEquals(client.enqueue("b", [pong(2)]), false, "a write is already scheduled");
    client.write();
    assertEquals(client.enqueue("c", [pong(3)]), false, "a write is in progress");
    await untilCalled((done) => client.whenIdle(done));
    pair.near.close();
    assertEquals(parsePongs(await readToEnd(pair.far)), ["a: 1", "b: 2", "c: 3"]);
  },
);

testOnLoopback("ClientConnection writes every frame of eager and streamed responses", async () => {
  using pair = await SocketPair.open();
  const client = createConnection(pair);
  for (let i = 0; i < 3; i++) client.startRequest();
  respond(client, "a", [pong(1), pong(2)]);
  respond(client, "b", [].values());
  respond(client, "c", [pong(3)].values());
  respond(client, "d", [pong(4)]);
  await untilCalled((done) => client.whenIdle(done));
  pair.near.close();
  assertEquals(parsePongs(await readToEnd(pair.far)).sort(), ["a: 1", "a: 2", "c: 3", "d: 4"]);
});

testOnLoopback("ClientConnection applies backpressure to a streamed response", async () => {
  using pair = await SocketPair.open();
  const client = createConnection(pair);
  const generated = { count: 0 };
  client.startRequest();
  respond(client, "a", flood(generated));
  await pause(50);
  // No write is pending while the connection waits for the next iteration.
  await until(() => client.writeProgressMs !== undefined, "a write is pending");
  const generatedCount = generated.count;
  assertEquals(
    generatedCount * 64 * 1024 < FLOOD_BYTES / 2,
    true,
    `${generatedCount} frames generated for a stalled reader`,
  );
  assertEquals(client.hasPendingResponses(), true);
  const counted = countToEnd(pair.far);
  await untilCalled((done) => client.whenDrained(done));
  assertEquals([client.hasPendingResponses(), client.writeProgressMs], [false, undefined]);
  pair.near.close();
  assertEquals(await counted > FLOOD_BYTES, true, "all bytes arrive");
});

testOnLoopback(
  "whenDrained() waits for queued responses, and whenIdle() for all requests",
  async () => {
    using pair = await SocketPair.open();
    const client = createConnection(pair);
    const log: string[] = [];
    client.startRequest();
    client.startRequest();
    const idle = untilCalled((done) => client.whenIdle(done)).then(() => log.push("idle"));
    respond(client, "b", [pong(1)]);
    await untilCalled((done) => client.whenDrained(done)).then(() => log.push("drained"));
    await pause(5);
    assertEquals(log, ["drained"], "one request is still pending");
    respond(client, "b", [pong(2)]);
    await idle;
    assertEquals(log, ["drained", "idle"]);
    await untilCalled((done) => client.whenIdle(done)); // resolves immediately
  },
);

testOnLoopback(
  "ClientConnection.whenCanRead() waits while too many requests are in flight",
  async () => {
    using pair = await SocketPair.open();
    const client = createConnection(pair);
    for (let i = 1; i < MAX_IN_FLIGHT; i++) client.startRequest();
    assertEquals(client.canRead, true);
    client.startRequest();
    let canRead = false;
    const readable = untilCalled((done) => client.whenCanRead(done)).then(() => canRead = true);
    await pause(5);
    assertEquals(canRead, false);
    respond(client, "b", [pong(1)]);
    await readable;
    assertEquals([canRead, client.canRead], [true, true]);
    await untilCalled((done) => client.whenDrained(done));
  },
);

testOnLoopback("ClientConnection.close() wakes all waiters, even during a write", async () => {
  using pair = await SocketPair.open();
  const client = createConnection(pair);
  const generated = { count: 0 };
  for (let i = 0; i < MAX_IN_FLIGHT; i++) client.startRequest();
  const waits = [
    untilCalled((done) => client.whenCanRead(done)),
    untilCalled((done) => client.whenIdle(done)),
  ];
  respond(client, "a", flood(generated));
  waits.push(untilCalled((done) => client.whenDrained(done)));
  await pause(20);
  client.close();
  await Promise.all(waits);
  const countAtClose = generated.count;
  respond(client, "b", [pong(1)]);
  await pause(5);
  assertEquals(generated.count, countAtClose, "no frames are generated after close");
  assertEquals(client.canRead, true);
  await untilCalled((done) => client.whenIdle(done)); // resolves immediately
  await untilCalled((done) => client.whenDrained(done));
});

testOnLoopback(
  "ClientConnection closes when the client disconnects during a write",
  async () => {
    using pair = await SocketPair.open();
    const client = createConnection(pair);
    client.startRequest();
    respond(client, "a", flood({ count: 0 }));
    await pause(20);
    pair.far.close(); // unread bytes make this a reset
    await untilCalled((done) => client.whenIdle(done));
    let reading: unknown;
    await pair.near.read(new Uint8Array(1)).catch((error) => reading = error);
    assertEquals(reading instanceof Deno.errors.BadResource, true, "the socket is closed");
    await until(() => client.canRead, "the reader is unblocked");
  },
);

testOnLoopback(
  "streamed responses of all connections share one budget per iteration",
  async () => {
    const budget = new LoopBudget(256 * 1024, PLATFORM);
    const pairs = [await SocketPair.open(), await SocketPair.open(), await SocketPair.open()];
    const generated = { count: 0 };
    let maxPerIteration = 0;
    let before = 0;
    const iterations = setInterval(() => {
      maxPerIteration = Math.max(maxPerIteration, generated.count - before);
      before = generated.count;
    }, 0);
    const reading = pairs.map(({ far }) => countToEnd(far));
    await Promise.all(pairs.map(async (pair) => {
      const client = createConnection(pair, { budget });
      client.startRequest();
      respond(client, "a", flood(generated));
      await untilCalled((done) => client.whenIdle(done));
      pair.near.close();
    }));
    clearInterval(iterations);
    for (const count of await Promise.all(reading)) assertEquals(count > FLOOD_BYTES, true);
    // A write holds 256 KiB in 64 KiB pages, and one test interval may span two iterations.
    assertEquals(
      maxPerIteration <= 16,
      true,
      `${maxPerIteration} of ${generated.count} pages in one iteration`,
    );
    for (const pair of pairs) pair[Symbol.dispose]();
  },
);

testOnLoopback(
  "an exhausted response pool pauses streamed responses but not small ones",
  async () => {
    using stalled = await SocketPair.open();
    using waiting = await SocketPair.open();
    const shared = { unsent: new Pool("responses", 1), budget: new LoopBudget(Infinity, PLATFORM) };
    const [first, second] = [createConnection(stalled, shared), createConnection(waiting, shared)];
    const [generated, generatedLater] = [{ count: 0 }, { count: 0 }];
    first.startRequest();
    respond(first, "stalled", flood(generated));
    await until(
      () => !shared.unsent.share().hasCapacity && generated.count > 0,
      "the first client exhausts the pool",
    );
    // It keeps reacquiring the pool until its socket buffer is full.
    for (let before = -1; before < generated.count; await pause(20)) before = generated.count;
    for (let i = 0; i < 2; i++) second.startRequest();
    respond(second, "long", flood(generatedLater));
    respond(second, "short", [pong(7)]);
    const buffer = new Uint8Array(1_000);
    const count = await waiting.far.read(buffer) ?? 0;
    assertEquals(parsePongs(buffer.subarray(0, count)), ["short: 7"]);
    assertEquals([generatedLater.count, second.canRead], [0, true]);
    const all = countToEnd(waiting.far);
    stalled.near.close();
    await untilCalled((done) => second.whenIdle(done));
    assertEquals(generatedLater.count, FLOOD_BYTES / (64 * 1024));
    assertEquals(shared.unsent.share().hasCapacity, true, "both clients released their memory");
    waiting.near.close();
    assertEquals(await all > FLOOD_BYTES, true);
  },
);

testOnLoopback("a client waiting for memory held by others is not considered stalled", async () => {
  using pair = await SocketPair.open();
  const unsent = new Pool("responses", FLOOD_BYTES);
  const client = createConnection(pair, { unsent });
  const all = countToEnd(pair.far);
  client.startRequest();
  client.enqueue("long", flood({ count: 0 }));
  client.write();
  unsent.share().adjust(FLOOD_BYTES);
  await until(() => unsent.share().hasWaiters, "the client waits for memory");
  assertEquals([client.writeStartMs, client.writeProgressMs], [undefined, undefined]);
  client.close();
  await all;
});

testOnLoopback("rejections of an unauthenticated client do not count as pending responses", async () => {
  using pair = await SocketPair.open();
  const client = createConnection(pair);
  client.startRequest();
  assertEquals(client.hasPendingResponses(), true);
  client.identity = undefined;
  assertEquals(client.hasPendingResponses(), false);
  client.close();
});

testOnLoopback("the stall detector measures every chunk of a streamed response", async () => {
  using pair = await SocketPair.open();
  const seen = new Set<string>();
  let unmeasuredCount = 0;
  let isMeasuring = false;
  const measure: WriteResources["stallDetector"]["measure"] = (luid, operation, step) => {
    seen.add(`${luid}: ${operation}`);
    isMeasuring = true;
    const result = step();
    isMeasuring = false;
    return result;
  };
  const client = createConnection(pair, { stallDetector: { measure } });
  const all = countToEnd(pair.far);
  client.startRequest();
  respond(
    client,
    "long",
    function* () {
      for (const response of flood({ count: 0 })) {
        if (!isMeasuring) unmeasuredCount++;
        yield response;
      }
    }(),
  );
  await untilCalled((done) => client.whenIdle(done));
  pair.near.close();
  await all;
  assertEquals(unmeasuredCount, 0);
  golden("stall-context", [...seen].join("\n"));
});

testOnLoopback(
  "a watching client can send one request at a time when the response pool is exhausted",
  async () => {
    using pair = await SocketPair.open();
    const unsent = new Pool("responses", 1);
    unsent.share().adjust(1);
    const client = createConnection(pair, { unsent });
    const query = new ByteWriter();
    query.raw(Uint8Array.of(0, STORE_QUERIES.watch.number));
    STORE_QUERIES.watch.schema.write(query, {
      database: "",
      keys: [Uint8Array.of(1)],
      ranges: [],
      afterVersion: 0,
    });
    client.startRequest();
    client.subscribe("watch", new WatchStream(new Store(), query.finish()), () => {}, () => {});
    assertEquals(client.canRead, true);
    client.startRequest();
    assertEquals(client.canRead, false);
    client.close();
  },
);

testOnLoopback(
  "ClientConnection returns its buffer to the pool once drained",
  async () => {
    using pair = await SocketPair.open();
    const shared = { buffers: new ResponseBuffers(), unsent: new Pool("responses", Infinity) };
    const client = createConnection(pair, shared);
    for (let i = 0; i < 1_000; i++) {
      client.startRequest();
      respond(client, `${i}`, [pong(1)]);
    }
    const { bufferedBytes } = client;
    assertEquals(shared.unsent.used >= bufferedBytes, true);
    await untilCalled((done) => client.whenIdle(done));
    assertEquals([shared.unsent.used, shared.buffers.acquire().capacity >= bufferedBytes], [0, true]);
    client.close();
  },
);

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

testOnLoopback("small responses that are slow to generate get one iteration each", async () => {
  using pair = await SocketPair.open();
  let [nowMs, iteration] = [0, 0];
  const after = (ms: number, run: () => void) =>
    PLATFORM.after(ms, () => {
      iteration++;
      run();
    });
  const client = createConnection(pair, { budget: new LoopBudget(Infinity, { now: () => nowMs, after }) });
  function* slowly(): Generator<ClientResponse> {
    nowMs += 5;
    yield pong(iteration);
  }
  for (const id of ["a", "b", "c"]) {
    client.startRequest();
    respond(client, id, slowly());
  }
  await untilCalled((done) => client.whenIdle(done));
  pair.near.close();
  assertEquals(parsePongs(await readToEnd(pair.far)), ["a: 0", "b: 1", "c: 2"]);
});

testOnLoopback(
  "the iteration's time budget bounds small query results and events",
  async () => {
    let generatedCount = 0;
    const next = () => generatedCount++ < 100_000 ? Uint8Array.of(1) : undefined;
    const machine = Object.assign(new Counter(), {
      *query() {
        for (let result = next(); result !== undefined; result = next()) yield result;
      },
      subscribe: () => ({ next, close() {} }),
    });
    const seen = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
    const requests = [
      (client: ClientConnection) =>
        client.enqueue("a", respondToQuery(new Uint8Array(), machine, () => seen)),
      (client: ClientConnection) =>
        client.subscribe(
          "b",
          new WatchStream(new ReplicatedState(machine), new Uint8Array()),
          () => {},
          () => {},
        ),
    ];
    for (const request of requests) {
      using pair = await SocketPair.open();
      // Each item takes two microseconds.
      const budget = new LoopBudget(Infinity, { now: () => generatedCount / 500, after: () => () => {} });
      const client = createConnection(pair, { budget });
      generatedCount = 0;
      client.startRequest();
      request(client);
      client.write();
      client.close();
      assertEquals(generatedCount, 2_048);
    }
  },
);
