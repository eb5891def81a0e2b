/** The memory of large responses and events: queueing, admission and eviction. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { setImmediate } from "node:timers/promises";
import { Outputs } from "../../../../src/api/http/limits/output.ts";
import { WatchRequestSchema, WatchResponseSchema } from "../../../../src/api/etcd/etcd_pb.ts";
import { toGrpcError } from "../../../../src/api/etcd/errors.ts";
import { GRPC } from "../../../../src/api/etcd/grpc.ts";
import { Deferred } from "../../../../src/api/etcd/protocol.ts";
import { MessageStream } from "../../../../src/api/etcd/stream.ts";
import { HttpError } from "../../../../src/net/http/mod.ts";
import { Account, type ShareHolder } from "../../../../src/runtime/mod.ts";
import { createConnection, TestRequest } from "../../../support/api/test_request.ts";
import { createCapacity, holdEventMemory } from "../../../support/listeners.ts";
import { ManualClock } from "../../../support/manual_clock.ts";

const POOL_BYTES = 8_000_000;
/** The per-connection limit. */
const QUOTA_BYTES = POOL_BYTES / 8;
const LARGE_BYTES = 20_000;
const GREEDY = { name: "greedy", role: "write" } as const;
const NORMAL = { name: "normal", role: "write" } as const;

/** Its status is 0 while it waits. */
class Read extends TestRequest {
  status = 0;
  buildCount = 0;
}

class Fixture {
  readonly clock = new ManualClock();
  readonly pool = createCapacity(this.clock, { pools: { responseBytes: POOL_BYTES } }).responses;
  readonly outputs = new Outputs(this.clock, this.pool);

  async read(
    size: number | (() => Promise<number>),
    connection = createConnection(),
    holder?: ShareHolder,
  ): Promise<Read> {
    const read = Object.assign(new Read(undefined, {}, connection), { holder });
    const output = this.outputs.open(read);
    output.build(async () => {
      if (size !== 1) await output.acquire();
      read.buildCount++;
      return typeof size === "number" ? size : size();
    }, (bytes) => bytes).then(() => read.status = 200, ({ status }) => read.status = status);
    await setImmediate();
    return read;
  }

  /** Takes all that large responses may, with four connections at their quota. */
  async fill(): Promise<[Read, Read, Read, Read]> {
    const read = () => this.read(QUOTA_BYTES);
    return [await read(), await read(), await read(), await read()];
  }

  async advanceSeconds(seconds: number, reading: readonly Read[] = []): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const read of reading) read.onProgress?.();
      this.clock.advance(1_000);
      await setImmediate();
    }
  }
}

function consume(read: Read): Promise<void> {
  read.close();
  return setImmediate();
}

Deno.test("a large response is charged until it has been sent", async () => {
  const fixture = new Fixture();
  const read = await fixture.read(150_000);
  assertEquals(fixture.pool.used, 150_000);
  await consume(read);
  assertEquals(fixture.pool.used, 0);
});

Deno.test("large responses wait in order and are built once, unless their client has left; small ones never wait", async () => {
  const fixture = new Fixture();
  const [first] = await fixture.fill();
  const waiting = await fixture.fill();
  assertEquals((await fixture.read(1)).status, 200);
  for (const [read, counts] of [[waiting[0], "0000"], [first, "0100"], [waiting[1], "0110"]] as const) {
    await consume(read);
    assertEquals(
      [waiting.map(({ buildCount }) => buildCount).join(""), fixture.pool.used],
      [counts, POOL_BYTES / 2],
    );
  }
});

Deno.test("one response is built at a time, and one that is small or fails passes its turn on", async () => {
  const fixture = new Fixture();
  const slow = Promise.withResolvers<number>();
  const fail = () => Promise.reject(new HttpError("notFound", ""));
  const reads = [
    await fixture.read(() => slow.promise),
    await fixture.read(fail),
    await fixture.read(LARGE_BYTES),
  ];
  await fixture.advanceSeconds(10);
  assertEquals(reads.map(({ status, isClosed }) => status || isClosed), [false, false, false]);
  slow.resolve(1);
  await setImmediate();
  assertEquals([reads.map(({ status }) => status), fixture.pool.used], [[200, 404, 200], LARGE_BYTES]);
});

Deno.test("a connection at its quota blocks only itself, stays open and gets a 503 after 20 s", async () => {
  const fixture = new Fixture();
  const first = await fixture.read(QUOTA_BYTES);
  const more = await fixture.read(LARGE_BYTES, first.connection);
  assertEquals((await fixture.read(LARGE_BYTES)).status, 200);
  await fixture.advanceSeconds(19);
  assertEquals(more.status, 0);
  await fixture.advanceSeconds(1);
  assertEquals([more.status, first.isClosed], [503, false]);
});

Deno.test("an oversized response blocks no others, even on a connection with an unread one, but two do", async () => {
  const fixture = new Fixture();
  const paused = await fixture.read(LARGE_BYTES);
  const reads = [await fixture.read(3 * POOL_BYTES, paused.connection)];
  for (const bytes of [LARGE_BYTES, 3 * POOL_BYTES, LARGE_BYTES]) reads.push(await fixture.read(bytes));
  assertEquals(reads.map(({ status }) => status), [200, 200, 200, 0]);
  await fixture.advanceSeconds(6);
  assertEquals([...reads, paused].map(({ isClosed }) => isClosed), [true, false, true, false, false]);
});

Deno.test("a stalled reader is evicted only under contention, and a slow one never", async () => {
  const fixture = new Fixture();
  const [stalled, ...slow] = await fixture.fill();
  await fixture.advanceSeconds(30, slow);
  assertEquals(stalled.abortReason, undefined);
  const waiting = [await fixture.read(QUOTA_BYTES, stalled.connection), ...await fixture.fill()];
  await fixture.advanceSeconds(12, [...slow, ...waiting]);
  assertMatch(stalled.abortReason ?? "", /unread for 5 s.*limits\.memory_bytes/);
  assertEquals(
    [waiting.map(({ status }) => status), slow.some(({ isClosed }) => isClosed)],
    [[
      503,
      200,
      0,
      0,
      0,
    ], false],
  );
});

Deno.test("queued responses are rejected on shutdown", async () => {
  const fixture = new Fixture();
  await fixture.fill();
  const waiting = await fixture.read(LARGE_BYTES);
  fixture.outputs.close();
  fixture.pool.close();
  await setImmediate();
  assertEquals([waiting.status, fixture.clock.timerCount], [503, 0]);
});

Deno.test("a greedy token neither delays another's responses nor gets them cancelled", async () => {
  const fixture = new Fixture();
  const read = (holder: ShareHolder, length: number) =>
    Promise.all(Array.from({ length }, () => fixture.read(POOL_BYTES / 32, undefined, holder)));
  const greedy = await read(GREEDY, 40);
  const normal = await read(NORMAL, 2);
  assertEquals([greedy.at(-1)?.status, ...normal.map(({ status }) => status)], [0, 200, 200]);
  await fixture.advanceSeconds(6);
  assertMatch(greedy[0]?.abortReason ?? "", /greedy.*responses/);
  assertEquals(normal.filter(({ isClosed }) => isClosed), []);
});

Deno.test("a greedy token's events are limited, and its stalled streams yield to its others", async () => {
  const fixture = new Fixture();
  const open = (holder: ShareHolder = GREEDY) => fixture.outputs.open(Object.assign(new Read(), { holder }));
  const stalled = open();
  const slow = open();
  const waiting = open();
  const normal = open(NORMAL);
  slow.tryCharge(10_000);
  while (stalled.tryCharge(10_000));
  assertEquals(
    [normal.tryCharge(10_000), normal.tryCharge(10_000), waiting.tryCharge(100), waiting.tryCharge(10_000)],
    [true, true, true, false],
  );
  await Promise.all([waiting.acquireEvents(10_000), fixture.advanceSeconds(6, [slow.request as Read])]);
  assertEquals([stalled, slow, normal].map(({ request }) => request.isClosed), [true, false, false]);
});

Deno.test("output of a known size does not keep its turn", async () => {
  const fixture = new Fixture();
  await Promise.all(Array.from({ length: 100 }, () => fixture.outputs.open(new Read()).acquire(LARGE_BYTES)));
  assertEquals([fixture.pool.used, (await fixture.read(LARGE_BYTES)).status], [100 * LARGE_BYTES, 200]);
});

Deno.test("a waiting response starts although another token has shrunk its share meanwhile", async () => {
  const fixture = new Fixture();
  fixture.pool.share(NORMAL).adjust(3_100_000);
  const read = await fixture.read(LARGE_BYTES, undefined, NORMAL);
  fixture.pool.share(GREEDY).adjust(2_500_000);
  assertEquals(read.status, 0);
  fixture.pool.share(NORMAL).adjust(-1_500_000);
  await setImmediate();
  assertEquals(read.status, 200);
});

Deno.test("a medium event overtakes a waiting large one, and does not count against it", async () => {
  const { pool, outputs } = new Fixture();
  const { events } = pool.share();
  const vanished = holdEventMemory(pool.share(), 0.3);
  const large = outputs.open(new Read()).acquireEvents(600_000);
  const medium = outputs.open(new Read());
  await medium.acquireEvents(10_000);
  assertEquals(events.hasWaiters, true);
  vanished.eventBytes = POOL_BYTES / 4;
  await large;

  vanished.close();
  await medium.acquireEvents(600_000);
  assertEquals([events.used, events.overtakingBytes], [1_200_000, 0]);
});

Deno.test("vanished watchers of one key do not overtake each other, so a smaller event can", async () => {
  const { pool, outputs } = new Fixture();
  holdEventMemory(pool.share()).close(); // an earlier large event does not matter
  for (let count = 0; count < 600; count++) void outputs.open(new Read()).acquireEvents(30_000);
  assertEquals(pool.share().events.overtakingBytes, 0);
  await outputs.open(new Read()).acquireEvents(10_000);
});

Deno.test("a watcher that leaves while its large event waits gives up its place", async () => {
  const { pool, outputs } = new Fixture();
  holdEventMemory(pool.share());
  const request = new TestRequest();
  const waiting = outputs.open(request).acquireEvents(LARGE_BYTES);
  request.close();
  assertEquals(pool.share().events.hasWaiters, false);
  await assertRejects(() => waiting, HttpError, "cancelled");
});

Deno.test("an etcd stream releases the small events that it has sent before it waits for a large one", async () => {
  class LargeEvents extends Deferred {
    length = LARGE_BYTES;
    bufferBytes = LARGE_BYTES;
    heldBytes = 0;
    next = () => Promise.resolve(new Uint8Array(LARGE_BYTES));
    close() {}
  }
  const { pool, outputs } = new Fixture();
  const share = pool.share();
  const request = new TestRequest();
  const stream = new MessageStream({
    request,
    protocol: GRPC,
    input: WatchRequestSchema,
    output: WatchResponseSchema,
    account: new Account(share),
    unsent: outputs.open(request),
    schedule: (take) => Promise.try(take),
    report: toGrpcError,
  });
  const chargedBytes = 3_000;
  stream.tryCharge(chargedBytes);
  stream.take = () => ({ responses: [{}, { events: [new LargeEvents()] }], chargedBytes, isStreamed: true });
  stream.wake();
  const { body } = await stream.respond();
  const chunks = (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
  await chunks.next();

  const vanished = holdEventMemory(share);
  const large = chunks.next();
  await setImmediate();
  assertEquals([share.events.hasWaiters, share.used], [true, vanished.bytes]);
  vanished.close();
  assertEquals((await large).value.length, LARGE_BYTES);
});
