/**
 * The simulated network's faults and their counters.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { EventQueue } from "../../../sim/platform/event_queue.ts";
import { HEALTHY_NETWORK, Network, type NetworkConditions } from "../../../sim/platform/network.ts";
import { Random } from "../../../sim/platform/random.ts";

interface Fixture {
  readonly queue: EventQueue;
  readonly network: Network;
  readonly arrived: { readonly id: number; readonly atMs: number }[];
  readonly lost: string[];
  send(id: number, from?: number, to?: number): void;
  run(forMs?: number): void;
}

function setUp(conditions: Partial<NetworkConditions> = {}, seed = 1): Fixture {
  const queue = new EventQueue();
  const network = new Network(queue, new Random(seed, "network"), { ...HEALTHY_NETWORK, ...conditions });
  const arrived: { id: number; atMs: number }[] = [];
  const lost: string[] = [];
  return {
    queue,
    network,
    arrived,
    lost,
    send: (id, from = 1, to = 2) =>
      network.send(
        from,
        to,
        queue.nowMs,
        () => arrived.push({ id, atMs: queue.nowMs }),
        (reason) => lost.push(reason),
      ),
    run: (forMs = 10_000) => {
      const untilMs = queue.nowMs + forMs;
      while (queue.runNext(untilMs));
    },
  };
}

function sendMany(fixture: Fixture, count: number): void {
  for (let i = 0; i < count; i++) fixture.send(i);
  fixture.run();
}

Deno.test("Network delivers each message once, after at least the minimum delay", () => {
  const fixture = setUp();
  sendMany(fixture, 1_000);
  assertEquals(new Set(fixture.arrived.map(({ id }) => id)).size, 1_000);
  assertEquals(fixture.arrived.length, 1_000);
  assert(fixture.arrived.every(({ atMs }) => atMs >= HEALTHY_NETWORK.minDelayMs));
  assertEquals(fixture.network.counts.sent, 1_000);
  assertEquals(fixture.network.counts.delivered, 1_000);
});

Deno.test("Network.send() applies the configured mean delay", () => {
  const fixture = setUp({ minDelayMs: 1, meanDelayMs: 4 });
  sendMany(fixture, 10_000);
  const mean = fixture.arrived.reduce((sum, { atMs }) => sum + atMs, 0) / fixture.arrived.length;
  assert(Math.abs(mean - 5) < 0.2, `${mean} ms`);
});

Deno.test("Network.send() keeps the order when all delays are equal", () => {
  const fixture = setUp({ meanDelayMs: 0 });
  sendMany(fixture, 100);
  assertEquals(fixture.arrived.map(({ id }) => id), Array.from({ length: 100 }, (_, i) => i));
});

Deno.test("Network.send() drops and reports the configured fraction of messages", () => {
  const fixture = setUp({ loss: 0.25 });
  sendMany(fixture, 10_000);
  const { lost, delivered } = fixture.network.counts;
  assert(lost > 2_300 && lost < 2_700, `${lost} lost`);
  assertEquals(lost + delivered, 10_000);
  assertEquals(fixture.lost.length, lost);
  assertEquals(fixture.arrived.length, delivered);
});

Deno.test("Network.send() replays the configured fraction of messages", () => {
  const fixture = setUp({ duplicate: 0.25, replayUpToMs: 1_000 });
  sendMany(fixture, 10_000);
  const { duplicated, delivered } = fixture.network.counts;
  assert(duplicated > 2_300 && duplicated < 2_700, `${duplicated} duplicated`);
  assertEquals(delivered, 10_000 + duplicated);
  assert(fixture.arrived.some(({ atMs }) => atMs > 900));
});

Deno.test("Network.send() can deliver the duplicate of a lost message", () => {
  const fixture = setUp({ loss: 1, duplicate: 1, replayUpToMs: 10 });
  sendMany(fixture, 10);
  assertEquals(fixture.network.counts.lost, 10);
  assertEquals(fixture.arrived.length, 10);
});

Deno.test("Network.send() reorders some messages", () => {
  const fixture = setUp({ straggle: 0.2, straggleUpToMs: 100 });
  sendMany(fixture, 1_000);
  const order = fixture.arrived.map(({ id }) => id);
  assert(order.some((id, i) => id < (order[i - 1] ?? 0)));
  const { straggled } = fixture.network.counts;
  assert(straggled > 150 && straggled < 250, `${straggled} straggled`);
});

Deno.test("Network.cut() blocks one direction until restore()", () => {
  const fixture = setUp();
  fixture.network.cut(1, 2);
  fixture.send(0, 1, 2);
  fixture.send(1, 2, 1);
  fixture.run();
  assertEquals(fixture.arrived.map(({ id }) => id), [1]);
  assertEquals([fixture.network.counts.cut, fixture.lost], [1, ["cut"]]);
  fixture.network.restore(1, 2);
  fixture.send(2, 1, 2);
  fixture.run();
  assertEquals(fixture.arrived.map(({ id }) => id), [1, 2]);
});

Deno.test("Network.cut() applies at delivery time, so it affects messages in flight", () => {
  const fixture = setUp({ minDelayMs: 10, meanDelayMs: 0 });
  fixture.send(0);
  fixture.run(5);
  fixture.network.cut(1, 2);
  fixture.run(10);
  assertEquals(fixture.arrived, []);
  fixture.send(1);
  fixture.run(5);
  fixture.network.heal();
  fixture.run(10);
  assertEquals(fixture.arrived.map(({ id }) => id), [1]);
});

Deno.test("Network.clog() delays one direction until a deadline, without loss", () => {
  const fixture = setUp();
  fixture.network.clog(1, 2, 500);
  fixture.send(0, 1, 2);
  fixture.send(1, 2, 1);
  fixture.run();
  assertEquals(fixture.arrived.map(({ id }) => id), [1, 0]);
  assert((fixture.arrived[0]?.atMs ?? 0) < 100);
  assert((fixture.arrived[1]?.atMs ?? 0) >= 500);
  assertEquals(fixture.network.counts.clogged, 1);
  // The clog has expired by itself.
  fixture.send(2, 1, 2);
  const beforeMs = fixture.queue.nowMs;
  fixture.run(100);
  assert((fixture.arrived[2]?.atMs ?? Infinity) < beforeMs + 100);
});

Deno.test("Network is deterministic per seed", () => {
  const conditions = { loss: 0.1, duplicate: 0.1, replayUpToMs: 10, straggle: 0.1, straggleUpToMs: 10 };
  const arrivals = [1, 1, 2].map((seed) => {
    const fixture = setUp(conditions, seed);
    sendMany(fixture, 200);
    return JSON.stringify(fixture.arrived);
  });
  assertEquals(arrivals[0], arrivals[1]);
  assert(arrivals[0] !== arrivals[2]);
});
