/** Backpressure and slow readers on the client port. */
import { assertEquals, assertGreater, assertLess, assertLessOrEqual } from "@std/assert";
import { Counter } from "../../../examples/counter/counter.ts";
import { type ClientResponse, CONSUMING_ID, encodePacket } from "../../../packraft/mod.ts";
import { AccessPolicy } from "../../../src/auth/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { respondToQuery } from "../../../src/replica/requests/query_responses.ts";
import { WatchStream } from "../../../src/replica/requests/watch_stream.ts";
import { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { atomic, encodeStoreQuery, mutation } from "../../support/kv/store_commands.ts";
import { ClientPort, createResponse, encodeRequests, holdEventMemory } from "../../support/listeners.ts";
import type { ManualStream } from "../../support/manual_stream.ts";

const PAGE_COUNT = 100;

function result(index: number, sizeBytes = 0): ClientResponse {
  return createResponse(index, new Uint8Array(sizeBytes));
}

/** A streamed response, as for a full scan. */
function* flood(generated = { count: 0 }): Generator<ClientResponse> {
  for (let page = 0; page < PAGE_COUNT; page++) yield result(++generated.count, 64 * 1024);
}

function takeIndexes(stream: ManualStream): unknown[] {
  return stream.takePackets().map(({ message }) => "progressVersion" in message && message.progressVersion);
}

function createWatch(next: () => Uint8Array | undefined): WatchStream {
  const machine = Object.assign(new Counter(), { subscribe: () => ({ next, close() {} }) });
  return new WatchStream(new ReplicatedState(machine), new Uint8Array());
}

/** A watch on the key-value store, with one event pending. */
function createStoreWatch(valueBytes: number): WatchStream {
  const machine = new KeyValueMachine();
  const state = new ReplicatedState(machine);
  const put = atomic([mutation("set", "k", "x".repeat(valueBytes))]);
  machine.apply(put, { index: 2, digest: 0, timeMs: 0, elapsedMs: 0 });
  return new WatchStream(
    state,
    encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 1 }),
  );
}

Deno.test("a half-closed client gets every frame of its eager and streamed responses, and is then closed", () => {
  const port = new ClientPort();
  const client = port.connect();
  port.send(client, encodeRequests(4));
  client.end();
  for (const responses of [[result(1), result(2)], [].values(), [result(3)].values(), [result(4)]]) {
    assertEquals(client.isClosed, false);
    port.respond(port.requesters.shift(), responses);
    port.drain(client, 7);
  }
  assertEquals([takeIndexes(client), client.isClosed], [[1, 2, 3, 4], true]);
});

Deno.test("a streamed response is generated only as it is read, and leaves no memory behind", () => {
  const port = new ClientPort();
  const generated = { count: 0 };
  const client = port.connect();
  port.respond(port.request(client), flood(generated));
  port.advanceSeconds(10);
  assertEquals(generated.count, 4);
  port.drain(client);
  assertEquals(takeIndexes(client).length, PAGE_COUNT);
  assertEquals(port.clients.capacity.memory.filter(({ bytes }) => bytes !== 0), []);
});

Deno.test("a disconnect during a write ends the streamed response and frees its memory", () => {
  const port = new ClientPort();
  const pages = flood();
  const client = port.connect();
  const late = port.request(client);
  port.respond(port.request(client), pages);
  client.reset();
  port.respond(late, [result(1)]);
  assertEquals(
    [pages.next().done, port.clients.capacity.memory.filter(({ bytes }) => bytes !== 0)],
    [true, []],
  );
});

Deno.test("reading pauses while too many requests are in flight", () => {
  const port = new ClientPort();
  port.send(port.connect(), encodeRequests(4_100));
  assertEquals(port.requesters.length, 4_096);
  port.respond(port.requesters[0], [result(1)]);
  assertEquals(port.requesters.length, 4_097);
});

Deno.test("the streamed responses of all connections share a turn", () => {
  const port = new ClientPort();
  const generated = { count: 0 };
  const clients = [port.connect(), port.connect(), port.connect()];
  for (const client of clients) port.respond(port.request(client), flood(generated));
  for (let before = 0; before < 3 * PAGE_COUNT; before = generated.count, port.advance()) {
    for (const client of clients) client.drain(Infinity);
    assertLessOrEqual(generated.count - before, 28);
    assertEquals(port.warnings, []);
  }
});

Deno.test("an exhausted response pool pauses streamed responses but not small ones, until the stalled reader is evicted", () => {
  const port = new ClientPort({ pools: { responseBytes: 1_000_000 } });
  const generated = { count: 0 };
  const stalled = port.connect();
  const waiting = port.connect();
  port.respond(port.request(stalled), flood());
  port.respond(port.request(waiting), flood(generated));
  port.respond(port.request(waiting), [result(7)]);
  port.drain(waiting);
  port.advanceSeconds(5);
  assertEquals([takeIndexes(waiting), generated.count, stalled.isClosed], [[7], 0, false]);
  port.advanceSeconds(1);
  port.drain(waiting);
  assertEquals(
    [takeIndexes(waiting).length, stalled.isClosed, port.warnings],
    [PAGE_COUNT, true, [
      "stalled",
    ]],
  );
});

Deno.test("a stalled reader is closed after a minute, although it keeps sending, and a slow one is not", () => {
  const port = new ClientPort();
  const stalled = port.connect();
  const slow = port.connect();
  for (const client of [stalled, slow]) port.respond(port.request(client), flood());
  for (let second = 0; second < 180; second++, port.advance(1_000)) {
    assertEquals([stalled.isClosed, slow.isClosed], [second > 60, false]);
    port.request(stalled);
    if (second % 50 === 0) slow.accept(1_000);
  }
});

Deno.test("a reader that reports progress gets no response, and is closed only when its memory is needed", () => {
  const port = new ClientPort({ pools: { responseBytes: 4_000_000 } });
  const client = port.connect();
  const share = port.clients.capacity.responses.share();
  port.respond(port.request(client), flood());
  for (let round = 0; round < 4; round++, port.advanceSeconds(50)) {
    assertEquals(port.request(client, CONSUMING_ID), undefined);
  }
  port.request(client, CONSUMING_ID);
  assertEquals(client.isClosed, false);
  share.adjust(share.capacity);
  port.advanceSeconds(1);
  assertEquals([client.isClosed, port.warnings], [true, ["stalled"]]);
});

Deno.test("a client waiting for memory held by others is not considered stalled", () => {
  const port = new ClientPort();
  const client = port.connect();
  const share = port.clients.capacity.responses.share();
  port.respond(port.request(client), flood());
  share.adjust(share.capacity);
  port.drain(client);
  port.advanceSeconds(120);
  assertEquals([share.hasWaiters, client.isClosed], [true, false]);
});

Deno.test("unread rejections do not keep an unauthenticated client connected", () => {
  const port = new ClientPort({ access: new AccessPolicy({ grants: [], sha256: () => new Uint8Array() }) });
  const client = port.connect();
  port.request(client);
  assertEquals([client.isWriting, port.clients.capacity.responses.used], [true, 0]);
  port.advanceSeconds(8);
  assertEquals(client.isClosed, true);
});

Deno.test("the stall detector measures every page of a streamed response", () => {
  const generated = { count: 0 };
  let measuredCount = 0;
  const measure = <Result>(_source: unknown, _operation: string, step: () => Result) => {
    measuredCount -= generated.count;
    const result = step();
    measuredCount += generated.count;
    return result;
  };
  const port = new ClientPort({ stallDetector: { measure } });
  const client = port.connect();
  port.respond(port.request(client), flood(generated));
  port.drain(client);
  assertEquals(measuredCount, PAGE_COUNT);
});

for (const pool of ["requests", "responses"] as const) {
  Deno.test(`a watching client can send one request at a time when the pool of ${pool} is exhausted`, () => {
    const port = new ClientPort();
    const client = port.connect();
    const share = port.clients.capacity[pool].share();
    share.adjust(share.capacity);
    port.clients.subscribe(port.request(client)!, createWatch(() => undefined));
    port.drain(client);
    port.send(client, encodeRequests(3));
    for (const count of [2, 3, 4]) {
      assertEquals(port.requesters.length, count);
      port.respond(port.requesters.at(-1), [result(1)]);
      port.drain(client);
    }
  });
}

Deno.test("a turn bounds the small query results and events that are generated in it", () => {
  for (const isWatch of [false, true]) {
    const port = new ClientPort();
    const next = () => (port.stall(0.002), Uint8Array.of(1));
    const machine = Object.assign(new Counter(), {
      *query() {
        for (;;) yield next();
      },
    });
    const client = port.connect();
    const requester = port.request(client)!;
    const age = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
    if (isWatch) port.clients.subscribe(requester, createWatch(next));
    else port.respond(requester, respondToQuery(new Uint8Array(), machine, () => age));
    port.settle();
    client.drain(Infinity);
    assertEquals(client.takePackets().length > 0, true);
    assertLess(port.now(), 8);
  }
});

Deno.test("events overtake the pages that wait for their half of the pool", () => {
  const port = new ClientPort();
  const generated = { count: 0 };
  const client = port.connect();
  const share = port.clients.capacity.responses.share();
  share.adjust(share.capacity / 2);
  port.respond(port.request(client, "scan"), flood(generated));
  port.clients.subscribe(port.request(client)!, createWatch(() => undefined));
  port.drain(client);
  assertEquals([client.takePackets().length, generated.count], [1, 0]);
  share.adjust(-share.capacity / 2);
  port.drain(client);
  assertEquals(generated.count, PAGE_COUNT);
});

Deno.test("vanished watchers hold a quarter of the pool, and are evicted in turn until a large event is sent", () => {
  const port = new ClientPort({ pools: { responseBytes: 2_000_000 } });
  const watchers = Array.from({ length: 21 }, () => port.connect());
  for (const client of watchers) port.clients.subscribe(port.request(client)!, createStoreWatch(60_000));
  const healthy = watchers.pop()!;
  for (let second = 0; second < 30; second++) {
    port.drain(healthy);
    assertLess(port.clients.capacity.responses.used, 750_000);
    port.advanceSeconds(1);
  }
  const events = healthy.takePackets().flatMap(({ message }) =>
    message.type === "SubscribeResponse" ? message.events : []
  );
  assertEquals([events.length, healthy.isClosed, watchers[0]!.isClosed], [1, false, true]);
});

Deno.test("medium events overtake a waiting large one, also on its connection, but cannot starve it", () => {
  const port = new ClientPort({ pools: { responseBytes: 8_000_000 } });
  const share = port.clients.capacity.responses.share();
  const vanished = holdEventMemory(share, 0.3);
  const watch = (client: ManualStream, id: string, valueBytes: number) =>
    port.clients.subscribe(port.request(client, id)!, createStoreWatch(valueBytes));
  const takeWatchIds = (client: ManualStream) => {
    port.drain(client);
    return client.takePackets()
      .filter(({ message }) => message.type === "SubscribeResponse" && message.events.length > 0)
      .map((packet) => packet.family === "response" && packet.envelope.transactionId);
  };
  const healthy = port.connect();
  watch(healthy, "large", 600_000);
  watch(healthy, "medium", 10_000);
  assertEquals(takeWatchIds(healthy), ["medium"]);

  // These read the message that announces their event, and then stall.
  for (let count = 0; count < 100; count++) {
    const client = port.connect();
    watch(client, "medium", 10_000);
    port.advance();
    client.accept(Infinity);
    port.advance();
  }
  assertGreater(share.events.overtakingBytes, share.limit / 16);
  assertLess(share.events.used - vanished.bytes, share.limit / 8);
  vanished.eventBytes = share.limit / 4;
  assertEquals(takeWatchIds(healthy), ["large"]);
});

Deno.test("a connection that has overtaken counts against the waiting events again afterwards", () => {
  const port = new ClientPort({ pools: { responseBytes: 8_000_000 } });
  const share = port.clients.capacity.responses.share();
  const vanished = holdEventMemory(share, 0.3);
  const client = port.connect();
  port.clients.subscribe(port.request(client)!, createStoreWatch(10_000));
  port.drain(client);
  vanished.close();
  port.clients.subscribe(port.request(client)!, createStoreWatch(600_000));
  port.advance();
  assertEquals([share.events.used > 600_000, share.events.overtakingBytes], [true, 0]);
});

Deno.test("a watcher that leaves while its large event waits holds no memory afterwards", () => {
  for (const ending of ["disconnects", "disconnects once it has memory", "unsubscribes"]) {
    const port = new ClientPort();
    const share = port.clients.capacity.responses.share();
    const vanished = holdEventMemory(share);
    const client = port.connect();
    const requester = port.request(client)!;
    const watch = createStoreWatch(60_000);
    port.clients.subscribe(requester, watch);
    port.drain(client);
    assertEquals(share.events.hasWaiters, true);

    if (ending === "disconnects once it has memory") vanished.close();
    if (ending === "unsubscribes") {
      const message = { type: "UnsubscribeRequest", subscription: "t" } as const;
      port.send(client, encodePacket({ family: "request", envelope: { transactionId: "u" }, message }));
      port.drain(client);
      client.takePackets();
    } else client.reset();
    vanished.close();
    port.drain(client);
    assertEquals([watch.isClosed, share.used], [true, 0], ending);
    if (ending === "unsubscribes") assertEquals(client.takePackets(), []);
  }
});

Deno.test("when memory is low, a small event is not written into a pooled buffer that has grown", () => {
  const port = new ClientPort();
  const share = port.clients.capacity.responses.share();
  const reader = port.connect();
  port.respond(port.request(reader), [result(1, 500_000)]);
  port.drain(reader);
  const vanished = holdEventMemory(share);
  port.clients.subscribe(port.request(port.connect())!, createStoreWatch(10));
  port.advance();
  assertLess(share.used - vanished.bytes, 20_000);
});

Deno.test("a dozen watchers with a backlog do not block large events, and are not evicted", () => {
  const port = new ClientPort({ pools: { responseBytes: 20_000_000 } });
  const watchers = Array.from({ length: 12 }, () => port.connect());
  for (const client of watchers) {
    port.clients.subscribe(port.request(client)!, createWatch(() => new Uint8Array(60_000)));
    port.advance();
  }
  port.advanceSeconds(10);
  assertEquals(port.clients.capacity.responses.share().maxEventBytes, Infinity);
  assertEquals(watchers.filter(({ isClosed }) => isClosed).length, 0);
});

Deno.test("clients that pipeline and never read are evicted once they throttle the others", () => {
  const port = new ClientPort({ pools: { responseBytes: 4_000_000 } });
  port.onRequest = (requester) => port.clients.completeRequest(requester, [result(1, 8_000)]);
  for (let count = 0; count < 4; count++) port.send(port.connect(), encodeRequests(400));
  const share = port.clients.capacity.responses.share();
  assertEquals(share.isHalfFree, false);
  port.advanceSeconds(6);
  assertEquals(port.warnings[0], "stalled");
});
