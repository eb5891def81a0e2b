/**
 * The memory budget for large responses: queueing, admission and eviction.
 *
 * @module
 */
import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { type ConnectionHandle, HttpError } from "../../../../src/net/http/mod.ts";
import { PendingResponse, PendingResponses } from "../../../../src/api/http/limits/pending_responses.ts";
import { Pool } from "../../../../src/runtime/mod.ts";
import { ManualClock } from "../../../support/manual_clock.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/pending_responses.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const BUDGET_BYTES = 1_000_000;
/** The per-connection limit. */
const QUOTA_BYTES = BUDGET_BYTES / 4;
const SMALL_BYTES = 100;
const LIMITS = { frameTimeoutMs: 5_000 };

class FakeConnection implements ConnectionHandle {
  readonly peerHost = "";
  readonly runInBudget = () => {};
  isClosed = false;
  abortReason: string | undefined;

  createRequest() {
    return {
      connection: this,
      isClosed: this.isClosed,
      onProgress: undefined,
      abort: (reason: string) => this.abortReason = reason,
    };
  }
}

interface TrackedRead {
  readonly connection: FakeConnection;
  buildCount: number;
  result?: Uint8Array | PendingResponse | HttpError;
}

class Fixture {
  readonly clock = new ManualClock();
  readonly responses = new PendingResponses(this.clock, new Pool("http_responses", BUDGET_BYTES), LIMITS);

  /** @param size the response size in bytes, or a function of the 1-based build attempt */
  async request(
    size: number | ((count: number) => Promise<number>),
    connection = new FakeConnection(),
  ): Promise<TrackedRead> {
    const read: TrackedRead = { connection, buildCount: 0 };
    const record = (result: NonNullable<TrackedRead["result"]>) => read.result = result;
    this.responses.build(connection.createRequest(), SMALL_BYTES, async () => {
      read.buildCount++;
      return new Uint8Array(typeof size === "number" ? size : await size(read.buildCount));
    }).then(record, record);
    await settled();
    return read;
  }

  /** Exhausts the budget with four connections at their quota. */
  async fill(): Promise<[TrackedRead, TrackedRead, TrackedRead, TrackedRead]> {
    const request = () => this.request(QUOTA_BYTES);
    return [await request(), await request(), await request(), await request()];
  }

  async advanceSeconds(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.clock.advance(1_000);
      await settled();
    }
  }
}

function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve));
}

function requirePending({ result }: TrackedRead): PendingResponse {
  assertInstanceOf(result, PendingResponse);
  return result;
}

async function consume(read: TrackedRead): Promise<void> {
  requirePending(read).release();
  await settled();
}

Deno.test("a waiting response is not rebuilt for a client that has left", async () => {
  const fixture = new Fixture();
  const [first] = await fixture.fill();
  const left = await fixture.request(QUOTA_BYTES, Object.assign(new FakeConnection(), { isClosed: true }));
  const next = await fixture.request(QUOTA_BYTES);
  await consume(first);
  assertInstanceOf(left.result, HttpError);
  assertEquals([left.buildCount, next.buildCount], [1, 2]);
});

Deno.test("a large response is charged until released", async () => {
  const fixture = new Fixture();
  const read = await fixture.request(150_000);
  const pending = requirePending(read);
  assertEquals([read.buildCount, fixture.responses.bytes], [1, 150_000]);
  pending.release();
  pending.release();
  assertEquals([fixture.responses.bytes, fixture.clock.timerCount], [0, 0]);
});

Deno.test("over budget, large responses queue in order and are rebuilt; small ones bypass the queue", async () => {
  const fixture = new Fixture();
  const [first] = await fixture.fill();
  const [early, late] = [await fixture.request(QUOTA_BYTES), await fixture.request(SMALL_BYTES + 1)];
  assertEquals((await fixture.request(SMALL_BYTES)).result, new Uint8Array(SMALL_BYTES));
  assertEquals([early.result, late.result, fixture.responses.bytes], [undefined, undefined, BUDGET_BYTES]);
  await consume(first);
  assertEquals([early.buildCount, late.result, fixture.responses.bytes], [2, undefined, BUDGET_BYTES]);
  await consume(early);
  assertEquals(requirePending(late).byteCount, SMALL_BYTES + 1);
});

Deno.test("a rebuild that is small or fails releases its reservation", async () => {
  const fixture = new Fixture();
  const [first] = await fixture.fill();
  const shrunk = await fixture.request((count) => Promise.resolve(count === 1 ? QUOTA_BYTES : 1));
  const failure = new HttpError("notDone", "no leader");
  const failed = await fixture.request((count) =>
    count === 1 ? Promise.resolve(QUOTA_BYTES) : Promise.reject(failure)
  );
  await consume(first);
  assertEquals([shrunk.result, failed.result], [new Uint8Array(1), failure]);
  assertEquals(fixture.responses.bytes, 3 * QUOTA_BYTES);
});

Deno.test("a connection at its quota blocks only itself, stays open and gets a 503 after 20 s", async () => {
  const fixture = new Fixture();
  const { connection } = await fixture.request(QUOTA_BYTES);
  const more = await fixture.request(1_000, connection);
  assertEquals(requirePending(await fixture.request(1_000)).byteCount, 1_000);
  await fixture.advanceSeconds(19);
  assertEquals(more.result, undefined);
  await fixture.advanceSeconds(1);
  assertInstanceOf(more.result, HttpError);
  assertEquals([more.result.status, connection.abortReason, fixture.clock.timerCount], [503, undefined, 0]);
});

Deno.test("responses larger than the quota are sent one at a time and do not block smaller ones", async () => {
  const fixture = new Fixture();
  const [first, second] = [await fixture.request(3 * BUDGET_BYTES), await fixture.request(QUOTA_BYTES + 1)];
  assertEquals([second.result, fixture.responses.bytes], [undefined, QUOTA_BYTES]);
  assertEquals(requirePending(await fixture.request(QUOTA_BYTES)).byteCount, QUOTA_BYTES);
  await consume(first);
  assertEquals(requirePending(second).byteCount, QUOTA_BYTES + 1);
});

Deno.test("a stalled reader is evicted only under contention", async () => {
  const fixture = new Fixture();
  const [stalled, ...slow] = await fixture.fill();
  await fixture.advanceSeconds(30);
  const waiting = [await fixture.request(QUOTA_BYTES), await fixture.request(QUOTA_BYTES)];
  const advanceWhileReading = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      for (const { result } of [...slow, ...waiting]) {
        if (result instanceof PendingResponse) result.request.onProgress?.();
      }
      await fixture.advanceSeconds(1);
    }
  };
  await advanceWhileReading(5);
  assertEquals(stalled.connection.abortReason, undefined);
  await advanceWhileReading(1);
  golden("stalled-reader", stalled.connection.abortReason ?? "");
  assertEquals(waiting.map(({ buildCount }) => buildCount), [2, 1]);
  await advanceWhileReading(6);
  assertEquals(slow.filter(({ connection }) => connection.abortReason !== undefined), []);
});

Deno.test("only connections that block a waiter are evicted, largest first", async () => {
  const fixture = new Fixture();
  const paused = await fixture.request(1_000);
  const oversized = await fixture.request(2 * QUOTA_BYTES);
  const next = await fixture.request(2 * QUOTA_BYTES);
  await fixture.advanceSeconds(6);
  golden("stalled-reader", oversized.connection.abortReason ?? "");
  assertEquals([next.buildCount, paused.connection.abortReason], [2, undefined]);

  await fixture.request(QUOTA_BYTES);
  await fixture.request(QUOTA_BYTES);
  const last = await fixture.request(1_000);
  await fixture.advanceSeconds(6);
  golden("stalled-reader", next.connection.abortReason ?? "");
  assertEquals([last.buildCount, paused.connection.abortReason], [2, undefined]);
});

Deno.test("an unread response does not block an oversized one on the same connection", async () => {
  const fixture = new Fixture();
  const { connection } = await fixture.request(1_000);
  assertEquals(
    requirePending(await fixture.request(3 * BUDGET_BYTES, connection)).byteCount,
    3 * BUDGET_BYTES,
  );
});

Deno.test("a slow rebuild does not get its client evicted", async () => {
  const fixture = new Fixture();
  const [first, ...others] = await fixture.fill();
  const rebuilding = await fixture.request((count) =>
    count === 1 ? Promise.resolve(QUOTA_BYTES) : new Promise(() => {})
  );
  await fixture.request(QUOTA_BYTES);
  await consume(first);
  for (let second = 0; second < 10; second++) {
    for (const other of others) requirePending(other).request.onProgress?.();
    await fixture.advanceSeconds(1);
  }
  assertEquals([rebuilding.buildCount, rebuilding.connection.abortReason], [2, undefined]);
});

Deno.test("queued responses are rejected on shutdown", async () => {
  const fixture = new Fixture();
  await fixture.fill();
  const waiting = await fixture.request(1_000);
  fixture.responses.close();
  await settled();
  assert(waiting.result instanceof HttpError && waiting.result.status === 503);
  assertEquals(fixture.clock.timerCount, 0);
});

Deno.test("the builder receives isRetry when budget is reserved for it", async () => {
  const fixture = new Fixture();
  const [first] = await fixture.fill();
  const retryFlags: boolean[] = [];
  const built = fixture.responses.build(new FakeConnection().createRequest(), SMALL_BYTES, (isRetry) => {
    retryFlags.push(isRetry);
    return Promise.resolve(new Uint8Array(QUOTA_BYTES));
  });
  await settled();
  assertInstanceOf(first.result, PendingResponse);
  first.result.release();
  await built;
  assertEquals(retryFlags, [false, true]);
});
