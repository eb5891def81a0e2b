/** Request forwarding, with partial writes and backpressure on both of its connections. */
import { assert, assertEquals } from "@std/assert";
import { equals } from "@std/bytes";
import type { ConnectCallbacks } from "../../../src/runtime/platform.ts";
import fc from "../../support/fast_check.ts";
import { NO_TIMEOUTS, patternBytes } from "../../support/manual_stream.ts";
import { ClientPort, encodeRequests } from "../../support/listeners.ts";

function createRelay() {
  let connecting!: ConnectCallbacks;
  const port = new ClientPort({
    forwarding: {
      node: 1,
      platform: { ...NO_TIMEOUTS, connect: (_host, _port, callbacks) => (connecting = callbacks, () => {}) },
      addressOf: () => ({ host: "leader", clientPort: 1, peerPort: 2 }),
    },
  });
  const client = port.connect();
  client.deliver(encodeRequests(1, { type: "ForwardRequest", node: 2 }));
  return { port, client, connecting, refill: () => port.advance() };
}

function createConnectedRelay() {
  const fixture = createRelay();
  const target = fixture.port.createStream();
  fixture.connecting.onConnect(target);
  target.drain();
  assertEquals(target.takePackets().map(({ message }) => message.type), ["ForwardRequest"]);
  return { ...fixture, target };
}

Deno.test("a relay copies both directions intact, however reads and partial writes interleave", async () => {
  const schedules = fc.array(fc.tuple(fc.nat(4), fc.integer({ min: 1, max: 9_000 })), { maxLength: 60 });
  const requests = patternBytes(50_000);
  const responses = patternBytes(50_000, 100);
  await fc.assert(fc.property(schedules, (schedule) => {
    const { client, target, refill } = createConnectedRelay();
    let [unreadRequests, unreadResponses]: [Uint8Array, Uint8Array] = [requests, responses];
    const steps: ((byteCount: number) => void)[] = [
      () => unreadRequests = client.deliver(unreadRequests),
      () => unreadResponses = target.deliver(unreadResponses),
      (byteCount) => client.accept(byteCount),
      (byteCount) => target.accept(byteCount),
      refill,
    ];
    for (const [step, byteCount] of schedule) steps[step]!(byteCount);
    for (let round = 0; round < 20; round++) for (const step of steps) step(Infinity);
    assert(equals(target.takeBytes(), requests), "the requests differ");
    assert(equals(client.takeBytes(), responses), "the responses differ");
  }));
});

for (const [from, to] of [["client", "target"], ["target", "client"]] as const) {
  Deno.test(`a stalled ${to} stops the relay from reading the ${from}, but not the opposite direction`, () => {
    const { [from]: sender, [to]: receiver } = createConnectedRelay();
    sender.deliver(patternBytes(100));
    receiver.accept(99);
    sender.deliver(patternBytes(100, 100));
    receiver.deliver(patternBytes(10));
    sender.drain();
    assertEquals([sender.isReading, sender.takeBytes()], [false, patternBytes(10)]);
    receiver.drain();
    sender.end();
    assertEquals([receiver.takeBytes(), receiver.isClosed], [patternBytes(200), true]);
  });

  Deno.test(`a reset by the ${to} during a write closes the relay's connection to the ${from}`, () => {
    const { [from]: sender, [to]: receiver } = createConnectedRelay();
    sender.deliver(patternBytes(100));
    receiver.accept(50);
    receiver.reset();
    assert(sender.isClosed);
  });

  Deno.test(`a relay reads the ${from} only while the scheduler has time`, () => {
    const { [from]: sender, port, refill } = createConnectedRelay();
    port.clients.listener.scheduler.spend(Infinity);
    sender.deliver(patternBytes(100));
    assert(!sender.isReading);
    refill();
    assert(sender.isReading);
  });
}

Deno.test("a relay closes a stalled client, but not a slow one", () => {
  const { client, target, port } = createConnectedRelay();
  target.deliver(patternBytes(100));
  port.advanceSeconds(50);
  client.accept(50);
  port.advanceSeconds(50);
  assertEquals(client.isClosed, false);
  port.advanceSeconds(11);
  assertEquals([client.isClosed, target.isClosed], [true, true]);
});

Deno.test("a relay keeps a stalled client for as long as it may be reporting progress", () => {
  const { client, target, port } = createConnectedRelay();
  target.deliver(patternBytes(100));
  for (let round = 0; round < 4; round++) {
    port.advanceSeconds(50);
    client.deliver(patternBytes(10));
    target.drain();
  }
  port.advanceSeconds(60);
  assertEquals(client.isClosed, false);
  port.advanceSeconds(1);
  assertEquals([client.isClosed, target.isClosed], [true, true]);
});

Deno.test("a relay writes its whole rejection before it closes", () => {
  const { client, connecting, port } = createRelay();
  connecting.onError(new Error("refused"));
  client.drain();
  assertEquals(client.takePackets().map(({ message }) => message.type), ["ErrorResponse"]);
  port.advance(250);
  assert(client.isClosed);
});
