/** Request forwarding, with partial writes and backpressure on both of its connections. */
import { assert, assertEquals } from "@std/assert";
import { equals } from "@std/bytes";
import { Relay } from "../../../src/api/packraft/relay.ts";
import { LoopBudget } from "../../../src/runtime/loop/loop_budget.ts";
import { TrackedConnection } from "../../../src/net/tracked_connection.ts";
import type { ConnectCallbacks } from "../../../src/runtime/platform.ts";
import fc from "../../support/fast_check.ts";
import { ManualStream, NO_TIMEOUTS, patternBytes } from "../../support/manual_stream.ts";

function createRelay({ budgetBytes = Infinity, now = NO_TIMEOUTS.now } = {}) {
  const client = new ManualStream();
  const connection = new TrackedConnection("client-connection-1", client, now);
  const refills: (() => void)[] = [];
  let connecting!: ConnectCallbacks;
  const relay = new Relay(connection, {
    platform: { ...NO_TIMEOUTS, connect: (_host, _port, callbacks) => (connecting = callbacks, () => {}) },
    trust: { clusterId: "home", tls: undefined },
    budget: new LoopBudget(budgetBytes, { now, after: (_delayMs, run) => (refills.push(run), () => {}) }),
    address: { host: "leader", clientPort: 1, peerPort: 2 },
    request: { type: "ForwardRequest", node: 2 },
    transactionId: "forward",
  });
  connection.onClose = () => relay.close();
  client.start({
    onRead: (byteCount) => relay.onRead(byteCount),
    onWritten: (bytesLeft) => relay.onWritten(bytesLeft),
    onError: () => connection.close(),
  });
  return { client, connection, connecting, refill: () => refills.shift()?.() };
}

function createConnectedRelay(options?: Parameters<typeof createRelay>[0]) {
  const [fixture, target] = [createRelay(options), new ManualStream()];
  fixture.connecting.onConnect(target);
  target.accept(1);
  assert(!fixture.client.isReading, "the client's bytes must wait for the ForwardRequest");
  target.drain();
  assertEquals(target.takePackets().map(({ message }) => message.type), ["ForwardRequest"]);
  return { ...fixture, target };
}

Deno.test("a relay copies both directions intact, however reads and partial writes interleave", () => {
  const schedules = fc.array(fc.tuple(fc.nat(4), fc.integer({ min: 1, max: 9_000 })), { maxLength: 60 });
  const [requests, responses] = [patternBytes(50_000), patternBytes(50_000, 100)];
  fc.assert(fc.property(schedules, (schedule) => {
    const { client, target, refill } = createConnectedRelay({ budgetBytes: 20_000 });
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
    receiver.deliver(patternBytes(10));
    sender.drain();
    assertEquals([sender.isReading, sender.takeBytes()], [false, patternBytes(10)]);
    receiver.accept(1);
    sender.end();
    assertEquals([receiver.takeBytes(), receiver.isClosed], [patternBytes(100), true]);
  });

  Deno.test(`a reset by the ${to} during a write closes the relay's connection to the ${from}`, () => {
    const { [from]: sender, [to]: receiver } = createConnectedRelay();
    sender.deliver(patternBytes(100));
    receiver.accept(50);
    receiver.reset();
    assert(sender.isClosed);
  });

  Deno.test(`a relay reads the ${from} within the event loop's budget`, () => {
    const { [from]: sender, [to]: receiver, refill } = createConnectedRelay({ budgetBytes: 100 });
    sender.deliver(patternBytes(100));
    receiver.drain();
    assert(!sender.isReading);
    refill();
    assert(sender.isReading);
  });
}

Deno.test("a relay records write progress, so that a slow client is not closed as stalled", () => {
  let nowMs = 1;
  const { client, target, connection } = createConnectedRelay({ now: () => nowMs });
  target.deliver(patternBytes(100));
  nowMs = 2;
  client.accept(50);
  assertEquals([connection.writeStartMs, connection.writeProgressMs], [1, 2]);
  client.drain();
  assertEquals(connection.writeProgressMs, undefined);
});

Deno.test("a relay writes its whole rejection before it closes", () => {
  const { client, connecting } = createRelay();
  connecting.onError(new Error("refused"));
  client.drain();
  assertEquals(client.takePackets().map(({ message }) => message.type), ["ErrorResponse"]);
  assert(client.isClosed);
});
