/** The room for frames of watches that have not left: who may make one, and who is woken. */
import { assertEquals } from "@std/assert";
import type { ClientLine, Outflow } from "../../../src/http/mod.ts";
import { FrameRoom, type Outlet, SHORT_FRAME_BYTES as FRAME } from "../../../src/http/limits/frame_budget.ts";
import { ManualClock } from "../test_server.ts";

const TIMEOUT_MS = 5_000;

function roomOf(frameCount = 4, clock = new ManualClock()): FrameRoom {
  const mayClose = (line: ClientLine) => line instanceof Line && !line.isWriting;
  return new FrameRoom({ limitBytes: frameCount * FRAME, clock, frameTimeoutMs: TIMEOUT_MS, mayClose });
}

/** A connection of HTTP/2 whose client takes what the test says. */
class Line implements ClientLine, Outflow {
  readonly outflow = this;
  isWriting = false;
  isClosed = false;
  takenBytes = 0;
  spareBytes = Infinity;
  onTaken: (() => void) | undefined;
  /** The names of the watches that were woken. */
  readonly woken: string[] = [];

  constructor(readonly room: FrameRoom) {}

  closeAsStalled(): void {
    this.isClosed = true;
  }

  watch(name = ""): Outlet {
    return this.room.outletOn(this, () => this.woken.push(name));
  }

  /** A new watch that has handed over a frame. */
  sent(byteCount: number): Outlet {
    const watch = this.watch();
    assertEquals(watch.mayMake(), true);
    watch.handOver(byteCount);
    this.woken.length = 0;
    return watch;
  }

  take(byteCount: number): void {
    this.takenBytes += byteCount;
    this.onTaken?.();
  }
}

Deno.test("a frame counts as a long one while it is made, then with its length, until it has left", () => {
  const room = roomOf();
  const line = new Line(room);
  const watch = line.watch();
  assertEquals([watch.mayMake(), watch.mayMake(), room.bytes], [true, true, FRAME]);
  watch.handOver(100);
  assertEquals(room.bytes, 100);
  line.take(60);
  assertEquals(room.bytes, 40);
  // Of another answer.
  line.take(1_000);
  assertEquals(room.bytes, 0);
});

Deno.test("a change that all watch begins no more frames than the room holds", () => {
  const line = new Line(roomOf());
  const watches = Array.from({ length: 190 }, () => line.watch());
  assertEquals(watches.filter((watch) => watch.mayMake()).length, 4);
  for (const watch of watches.slice(0, 4)) watch.handOver(FRAME);
  assertEquals(watches.filter((watch) => watch.mayMake()).length, 0);
});

Deno.test("with the room full, a client that reads gets its frames one by one, in their order", () => {
  const room = roomOf();
  for (let count = 0; count < 4; count++) new Line(room).sent(FRAME);
  const line = new Line(room);
  line.sent(FRAME);
  const [first, second] = [line.watch("first"), line.watch("second")];
  assertEquals([first.mayMake(), second.mayMake()], [false, false]);
  line.take(FRAME);
  assertEquals([line.woken, first.mayMake(), second.mayMake()], [["first"], true, false]);
  // It had nothing new to say.
  first.handOver(0);
  assertEquals([line.woken, second.mayMake()], [["first", "second"], true]);
});

Deno.test("a watch beside a paused one goes on as soon as others give room back", () => {
  const room = roomOf();
  const line = new Line(room);
  line.sent(2 * FRAME);
  const deaf = new Line(room).sent(2 * FRAME);
  const [gone, watch] = [line.watch("gone"), line.watch("waiting")];
  assertEquals([gone.mayMake(), watch.mayMake()], [false, false]);
  gone.close();
  deaf.close();
  deaf.close();
  assertEquals([line.woken, watch.mayMake(), room.bytes], [["waiting"], true, 3 * FRAME]);
});

Deno.test("room that becomes free goes to one watch of each connection in turn", () => {
  const room = roomOf();
  const [greedy, modest] = [new Line(room), new Line(room)];
  for (const line of [greedy, modest]) line.sent(FRAME);
  const leaving = new Line(room).sent(2 * FRAME);
  for (const line of [greedy, greedy, greedy, modest]) assertEquals(line.watch().mayMake(), false);
  leaving.close();
  assertEquals([greedy.woken.length, modest.woken.length], [1, 1]);
});

Deno.test("when a watch waits in vain, those who hold most are closed, but nobody who writes or reads", () => {
  const clock = new ManualClock();
  const room = roomOf(20, clock);
  const lines = [1, 2, 3, 4, 20].map((frameCount) => {
    const line = new Line(room);
    line.sent(frameCount * FRAME);
    return line;
  });
  const [paused, , , , writer] = lines as [Line, Line, Line, Line, Line];
  writer.isWriting = true;
  const closed = () => lines.map(({ isClosed }) => isClosed);
  for (let count = 0; count < 3; count++) clock.pass(TIMEOUT_MS);
  assertEquals(paused.watch().mayMake(), false);
  clock.pass(TIMEOUT_MS);
  assertEquals(closed(), Array(5).fill(false));
  const reader = new Line(room);
  reader.sent(10 * FRAME);
  clock.pass(TIMEOUT_MS);
  assertEquals([closed(), reader.isClosed], [[false, false, true, true, false], false]);
});

Deno.test("a slow client that reads on is not closed, though it holds most and begins no frame", () => {
  const clock = new ManualClock();
  const room = roomOf(10, clock);
  const [slow, paused] = [new Line(room), new Line(room)];
  const beside = paused.sent(2 * FRAME);
  const long = slow.sent(20 * FRAME);
  assertEquals(paused.watch().mayMake(), false);
  const passSweep = (pieceBytes: number) => {
    long.handOver(pieceBytes);
    slow.take(FRAME);
    // A ping that leaves does not show that a client reads all its watches.
    beside.handOver(4);
    paused.take(4);
    clock.pass(TIMEOUT_MS);
  };
  for (const pieceBytes of [0, 0, FRAME, FRAME]) passSweep(pieceBytes);
  assertEquals([slow.isClosed, paused.isClosed], [false, true]);
  clock.pass(TIMEOUT_MS);
  assertEquals(slow.isClosed, true);
});

Deno.test("nobody is closed because the store is slow to give the frames", () => {
  const clock = new ManualClock();
  const line = new Line(roomOf(4, clock));
  const watches = Array.from({ length: 5 }, () => line.watch());
  assertEquals(watches.filter((watch) => watch.mayMake()).length, 4);
  for (let count = 0; count < 3; count++) clock.pass(TIMEOUT_MS);
  for (const watch of watches) watch.close();
  clock.pass(TIMEOUT_MS);
  assertEquals([line.isClosed, clock.timerCount], [false, 0]);
});

Deno.test("frames leave the reserve of a client's window free, and nobody is closed for a watch that waits for that", () => {
  const clock = new ManualClock();
  const room = roomOf(100, clock);
  const [line, stalled] = [new Line(room), new Line(room)];
  stalled.sent(2 * FRAME);
  line.spareBytes = 2 * FRAME;
  const watches = ["a", "b", "c"].map((name) => line.watch(name));
  assertEquals(watches.map((watch) => watch.mayMake()), [true, true, false]);
  line.spareBytes = 0;
  for (const watch of watches.slice(0, 2)) watch.handOver(FRAME);
  line.woken.length = 0;
  line.take(2 * FRAME);
  for (let i = 0; i < 3; i++) clock.pass(TIMEOUT_MS);
  assertEquals([line.woken, line.isClosed, stalled.isClosed], [[], false, false]);
  line.spareBytes = 1;
  line.take(0);
  assertEquals(line.woken, ["c"]);
});
