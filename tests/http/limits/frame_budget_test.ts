/** The memory budget for unsent watch frames: admission, wakeups and eviction. */
import { assertEquals } from "@std/assert";
import type { ConnectionHandle, SendProgress } from "../../../src/http/mod.ts";
import {
  FrameBudget,
  SMALL_FRAME_BYTES as FRAME,
  type WatchBudget,
} from "../../../src/http/limits/frame_budget.ts";
import { ManualClock } from "../test_gateway.ts";

const TIMEOUT_MS = 5_000;

function createBudget(frameCount = 4, clock = new ManualClock()): FrameBudget {
  const mayClose = (connection: ConnectionHandle) =>
    connection instanceof FakeConnection && !connection.isWriting;
  return new FrameBudget({ limitBytes: frameCount * FRAME, clock, frameTimeoutMs: TIMEOUT_MS, mayClose });
}

/** An HTTP/2 connection whose send progress the test controls. */
class FakeConnection implements ConnectionHandle, SendProgress {
  readonly sendProgress = this;
  isWriting = false;
  isClosed = false;
  sentBytes = 0;
  spareBytes = Infinity;
  onProgress: (() => void) | undefined;
  /** The names of the watches that were woken. */
  readonly woken: string[] = [];

  constructor(readonly budget: FrameBudget) {}

  closeAsStalled(): void {
    this.isClosed = true;
  }

  watch(name = ""): WatchBudget {
    return this.budget.register(this, () => this.woken.push(name));
  }

  /** Registers a watch and commits one frame. */
  sendFrame(byteCount: number): WatchBudget {
    const watch = this.watch();
    assertEquals(watch.tryReserve(), true);
    watch.commit(byteCount);
    this.woken.length = 0;
    return watch;
  }

  consume(byteCount: number): void {
    this.sentBytes += byteCount;
    this.onProgress?.();
  }
}

Deno.test("a frame is charged an estimate while being built, then its actual size until sent", () => {
  const budget = createBudget();
  const connection = new FakeConnection(budget);
  const watch = connection.watch();
  assertEquals([watch.tryReserve(), watch.tryReserve(), budget.bytes], [true, true, FRAME]);
  watch.commit(100);
  assertEquals(budget.bytes, 100);
  connection.consume(60);
  assertEquals(budget.bytes, 40);
  // Includes bytes of another response.
  connection.consume(1_000);
  assertEquals(budget.bytes, 0);
});

Deno.test("a change with many watchers starts only as many frames as the budget allows", () => {
  const connection = new FakeConnection(createBudget());
  const watches = Array.from({ length: 190 }, () => connection.watch());
  assertEquals(watches.filter((watch) => watch.tryReserve()).length, 4);
  for (const watch of watches.slice(0, 4)) watch.commit(FRAME);
  assertEquals(watches.filter((watch) => watch.tryReserve()).length, 0);
});

Deno.test("with the budget exhausted, an active reader gets one frame at a time, in order", () => {
  const budget = createBudget();
  for (let count = 0; count < 4; count++) new FakeConnection(budget).sendFrame(FRAME);
  const connection = new FakeConnection(budget);
  connection.sendFrame(FRAME);
  const [first, second] = [connection.watch("first"), connection.watch("second")];
  assertEquals([first.tryReserve(), second.tryReserve()], [false, false]);
  connection.consume(FRAME);
  assertEquals([connection.woken, first.tryReserve(), second.tryReserve()], [["first"], true, false]);
  // No change to send.
  first.commit(0);
  assertEquals([connection.woken, second.tryReserve()], [["first", "second"], true]);
});

Deno.test("a watch sharing a connection with a paused one resumes when budget is released", () => {
  const budget = createBudget();
  const connection = new FakeConnection(budget);
  connection.sendFrame(2 * FRAME);
  const stalled = new FakeConnection(budget).sendFrame(2 * FRAME);
  const [cancelled, watch] = [connection.watch("cancelled"), connection.watch("waiting")];
  assertEquals([cancelled.tryReserve(), watch.tryReserve()], [false, false]);
  cancelled.close();
  stalled.close();
  stalled.close();
  assertEquals([connection.woken, watch.tryReserve(), budget.bytes], [["waiting"], true, 3 * FRAME]);
});

Deno.test("released budget is distributed round-robin across connections", () => {
  const budget = createBudget();
  const [greedy, modest] = [new FakeConnection(budget), new FakeConnection(budget)];
  for (const connection of [greedy, modest]) connection.sendFrame(FRAME);
  const leaving = new FakeConnection(budget).sendFrame(2 * FRAME);
  for (const connection of [greedy, greedy, greedy, modest]) {
    assertEquals(connection.watch().tryReserve(), false);
  }
  leaving.close();
  assertEquals([greedy.woken.length, modest.woken.length], [1, 1]);
});

Deno.test("a starved watch evicts the largest holders, except active writers and readers", () => {
  const clock = new ManualClock();
  const budget = createBudget(20, clock);
  const connections = [1, 2, 3, 4, 20].map((frameCount) => {
    const connection = new FakeConnection(budget);
    connection.sendFrame(frameCount * FRAME);
    return connection;
  });
  const [paused, , , , writer] = connections as [
    FakeConnection,
    FakeConnection,
    FakeConnection,
    FakeConnection,
    FakeConnection,
  ];
  writer.isWriting = true;
  const closed = () => connections.map(({ isClosed }) => isClosed);
  for (let count = 0; count < 3; count++) clock.advance(TIMEOUT_MS);
  assertEquals(paused.watch().tryReserve(), false);
  clock.advance(TIMEOUT_MS);
  assertEquals(closed(), Array(5).fill(false));
  const reader = new FakeConnection(budget);
  reader.sendFrame(10 * FRAME);
  clock.advance(TIMEOUT_MS);
  assertEquals([closed(), reader.isClosed], [[false, false, true, true, false], false]);
});

Deno.test("a slow reader is not evicted while it makes progress, even as the largest holder", () => {
  const clock = new ManualClock();
  const budget = createBudget(10, clock);
  const [slow, paused] = [new FakeConnection(budget), new FakeConnection(budget)];
  const sibling = paused.sendFrame(2 * FRAME);
  const long = slow.sendFrame(20 * FRAME);
  assertEquals(paused.watch().tryReserve(), false);
  const runSweep = (chunkBytes: number) => {
    long.commit(chunkBytes);
    slow.consume(FRAME);
    // A sent keepalive does not prove that the client reads all its watches.
    sibling.commit(4);
    paused.consume(4);
    clock.advance(TIMEOUT_MS);
  };
  for (const chunkBytes of [0, 0, FRAME, FRAME]) runSweep(chunkBytes);
  assertEquals([slow.isClosed, paused.isClosed], [false, true]);
  clock.advance(TIMEOUT_MS);
  assertEquals(slow.isClosed, true);
});

Deno.test("a slow store causes no evictions", () => {
  const clock = new ManualClock();
  const connection = new FakeConnection(createBudget(4, clock));
  const watches = Array.from({ length: 5 }, () => connection.watch());
  assertEquals(watches.filter((watch) => watch.tryReserve()).length, 4);
  for (let count = 0; count < 3; count++) clock.advance(TIMEOUT_MS);
  for (const watch of watches) watch.close();
  clock.advance(TIMEOUT_MS);
  assertEquals([connection.isClosed, clock.timerCount], [false, 0]);
});

Deno.test("frames stay out of the flow-control window's reserve, and waiting for the window causes no evictions", () => {
  const clock = new ManualClock();
  const budget = createBudget(100, clock);
  const [connection, stalled] = [new FakeConnection(budget), new FakeConnection(budget)];
  stalled.sendFrame(2 * FRAME);
  connection.spareBytes = 2 * FRAME;
  const watches = ["a", "b", "c"].map((name) => connection.watch(name));
  assertEquals(watches.map((watch) => watch.tryReserve()), [true, true, false]);
  connection.spareBytes = 0;
  for (const watch of watches.slice(0, 2)) watch.commit(FRAME);
  connection.woken.length = 0;
  connection.consume(2 * FRAME);
  for (let i = 0; i < 3; i++) clock.advance(TIMEOUT_MS);
  assertEquals([connection.woken, connection.isClosed, stalled.isClosed], [[], false, false]);
  connection.spareBytes = 1;
  connection.consume(0);
  assertEquals(connection.woken, ["c"]);
});
