import { assert, assertEquals, fail } from "@std/assert";
import fc from "../support/fast_check.ts";
import { NO_RESULT, Sessions } from "../../src/state_machine/mod.ts";
import { type WriteSession, WriteWindow } from "../../src/calls/session/write_window.ts";
import { FakeTime } from "../support/client/fake_time.ts";

/** Small enough that a few hundred steps often fill the window. */
const MAX_SPAN = 8;
const CLIENT_ID = new Uint8Array(16).fill(7);

function add(window: WriteWindow, start: (session: WriteSession) => void): void {
  window.add({
    deadlineMs: 1_000,
    urgent: false,
    sizeBytes: 0,
    start,
    expire: () => fail("no time has passed"),
  });
}

function startWrite(window: WriteWindow): WriteSession {
  const [session] = queueWrite(window);
  assert(session !== undefined, "the write starts immediately if the window is not full");
  return session;
}

/** Queues a write. Its session is appended to the returned array when it starts. */
function queueWrite(window: WriteWindow): WriteSession[] {
  const sessions: WriteSession[] = [];
  add(window, (session) => sessions.push(session));
  return sessions;
}

Deno.test("WriteWindow numbers writes from 1 and tracks acknowledgedUpTo", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime());
  assertEquals(startWrite(window), { clientId: CLIENT_ID, sequence: 1, acknowledgedUpTo: 0 });
  assertEquals(startWrite(window).sequence, 2);
  assertEquals(startWrite(window).sequence, 3);
  window.finish(3, true);
  assertEquals(startWrite(window), { clientId: CLIENT_ID, sequence: 4, acknowledgedUpTo: 0 });
  window.finish(1, true);
  assertEquals(startWrite(window).acknowledgedUpTo, 1);
  window.finish(2, true);
  assertEquals(startWrite(window).acknowledgedUpTo, 3);
});

Deno.test("WriteWindow keeps acknowledgedUpTo at 0 until a write succeeds, or the session would look evicted", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime());
  startWrite(window);
  window.finish(1, false);
  assertEquals(startWrite(window), { clientId: CLIENT_ID, sequence: 2, acknowledgedUpTo: 0 });
  window.finish(2, true);
  assertEquals(startWrite(window).acknowledgedUpTo, 2);
});

Deno.test("WriteWindow spans at most 1,024 sequences from the oldest pending write and queues the rest", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime());
  startWrite(window); // the straggler
  for (let sequence = 2; sequence <= 1_024; sequence++) {
    assertEquals(startWrite(window).sequence, sequence);
    if (sequence <= 1_000) window.finish(sequence, true);
  }
  const first = queueWrite(window);
  const second = queueWrite(window);
  const third = queueWrite(window);
  assertEquals(first, [], "1,025 would be 1,024 ahead of 1");
  window.finish(1_002, true);
  assertEquals(first, []);
  window.finish(1, true);
  assertEquals(first, [{ clientId: CLIENT_ID, sequence: 1_025, acknowledgedUpTo: 1_000 }]);
  assertEquals([second?.[0]?.sequence, third?.[0]?.sequence], [1_026, 1_027]);
});

Deno.test("WriteWindow starts queued writes in FIFO order, even with reentrant add() calls", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime());
  for (let sequence = 1; sequence <= 1_024; sequence++) startWrite(window);
  const order: string[] = [];
  add(window, ({ sequence }) => {
    order.push(`first ${sequence}`);
    add(window, ({ sequence }) => order.push(`third ${sequence}`));
  });
  add(window, ({ sequence }) => order.push(`second ${sequence}`));
  for (let sequence = 1; sequence <= 3; sequence++) window.finish(sequence, true);
  assertEquals(order, ["first 1025", "second 1026", "third 1027"]);
});

Deno.test("WriteWindow stays within the server's deduplication window, so a retry is never stale", async () => {
  /** Each step starts a write, applies an in-flight write (possibly again), or finishes one. */
  const step = fc.record({
    action: fc.constantFrom("begin", "begin", "begin", "apply", "apply", "end"),
    choice: fc.nat({ max: 100 }),
    isAcknowledged: fc.boolean(),
  });
  const limits = { maxClients: 4, maxResultsPerClient: MAX_SPAN };
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400, size: "max" }), (steps) => {
      const window = new WriteWindow(CLIENT_ID, new FakeTime(), MAX_SPAN);
      const sessions = new Sessions(limits);
      const inFlight: WriteSession[] = [];
      const indexes = new Map<number, number>();
      const apply = (write: WriteSession) => {
        const result = sessions.once(
          { digest: 0, ...write },
          () => ({ kind: "done", index: indexes.size + 1, digest: 0, result: NO_RESULT }),
        );
        assert(result.kind === "done", `the write of sequence ${write.sequence} is ${result.kind}`);
        assertEquals(indexes.get(write.sequence) ?? result.index, result.index, "applied twice");
        indexes.set(write.sequence, result.index);
      };
      for (const { action, choice, isAcknowledged } of steps) {
        const write = inFlight[choice % Math.max(1, inFlight.length)];
        if (action === "begin") {
          add(window, (session) => inFlight.push(session));
        } else if (write !== undefined) {
          if (action === "apply" || isAcknowledged) apply(write);
          if (action !== "end") continue;
          inFlight.splice(inFlight.indexOf(write), 1);
          window.finish(write.sequence, isAcknowledged);
        }
      }
    }),
    { numRuns: 300 },
  );
});

Deno.test("WriteWindow does not overflow the stack when many writes finish synchronously", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime(), 1);
  startWrite(window);
  let count = 0;
  for (let i = 0; i < 100_000; i++) {
    add(window, ({ sequence }) => {
      count++;
      window.finish(sequence, false);
    });
  }
  window.finish(1, false);
  assertEquals(count, 100_000);
});

Deno.test("WriteWindow starts only urgent writes while 4 MiB are in flight", () => {
  const window = new WriteWindow(CLIENT_ID, new FakeTime());
  const sizeBytes = 2 * 1024 * 1024;
  const order: string[] = [];
  for (const name of ["a", "b", "c", "urgent"]) {
    const start = () => order.push(name);
    window.add({ deadlineMs: 1_000, urgent: name === "urgent", sizeBytes, start, expire: fail });
  }
  assertEquals(order, ["a", "b", "urgent"]);
  window.finish(3, true, sizeBytes);
  assertEquals(order.length, 3);
  window.finish(2, false, sizeBytes);
  assertEquals(order.at(-1), "c");
});

Deno.test("WriteWindow keeps about a second of throughput in flight, from 4 to 16 MiB", () => {
  const time = new FakeTime();
  const window = new WriteWindow(CLIENT_ID, time);
  const sizeBytes = 1024 * 1024;
  let startedCount = 0;
  let finishedCount = 0;
  for (let i = 0; i < 200; i++) {
    window.add({ deadlineMs: 1e9, urgent: false, sizeBytes, start: () => startedCount++, expire: fail });
  }
  const inFlight = [1, 125, 500].map((msPerWrite) => {
    for (let i = 0; i < 50; i++) {
      time.stall(msPerWrite);
      window.finish(++finishedCount, true, sizeBytes);
    }
    return startedCount - finishedCount;
  });
  assertEquals(inFlight, [16, 8, 4]);
});
