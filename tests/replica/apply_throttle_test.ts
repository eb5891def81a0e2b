/** A slow state machine gets small batches, so that its node stays responsive to peers. */
import { assertEquals } from "@std/assert";
import { ApplyThrottle } from "../../src/replica/apply_throttle.ts";
import { atomic, encodeStoreCommand, mutation } from "../support/kv/store_commands.ts";
import { Fixture } from "../support/replica/fixture.ts";

/** Applies full batches and returns the batch size limit after each. */
function countsAt(throttle: ApplyThrottle, msPerCommand: number, batchCount: number): number[] {
  return Array.from({ length: batchCount }, () => {
    throttle.recordBatch(throttle.count, throttle.count * msPerCommand);
    return throttle.count;
  });
}

Deno.test("ApplyThrottle sizes batches to 10 ms and recovers when the state machine speeds up", () => {
  const throttle = new ApplyThrottle(10);
  assertEquals(countsAt(throttle, 0.001, 2), [512, 512]);
  assertEquals(countsAt(throttle, 1, 3), [64, 10, 10]);
  assertEquals(countsAt(throttle, 50, 2), [1, 1]);
  throttle.recordBatch(0, 0);
  assertEquals(throttle.count, 1, "a batch of only retries does not affect the limit");
  assertEquals(countsAt(throttle, 0, 10), [2, 4, 8, 16, 32, 64, 128, 256, 512, 512]);
});

Deno.test("a leader with a slow state machine proposes small batches and applies one per long iteration", () => {
  const fixture = new Fixture([1, 2, 3], 100);
  fixture.leadSettled();
  fixture.msPerCommand = 1;
  for (const sequence of [1, 2]) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
    fixture.acknowledge(1 + sequence);
  }
  for (let sequence = 3; sequence < 28; sequence++) fixture.put(`w${sequence}`, sequence);
  fixture.replica.flush();
  assertEquals(fixture.replica.view().log.slice(3, 28).map(({ count }) => count), [10, 10, 5]);
  fixture.isIterationLong = true;
  fixture.acknowledge(28);
  assertEquals(fixture.replica.view().lastApplied, 13);
});

/**
 * A leader whose iterations exceed the heartbeat interval, with most of `count` committed commands unapplied.
 */
function leaderWithBacklog(count: number): Fixture {
  const fixture = new Fixture([1, 2, 3], 100);
  fixture.leadSettled();
  for (let sequence = 1; sequence <= count; sequence++) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
    if (sequence === 4) fixture.msPerCommand = 30;
    if (sequence > 8) continue;
    fixture.acknowledge(1 + sequence);
    fixture.stall(0);
  }
  fixture.isIterationLong = true;
  while (fixture.replica.view().commitIndex <= count) {
    fixture.acknowledge(fixture.replica.view().lastLogIndex);
  }
  return fixture;
}

Deno.test("a leader's clock advances during an apply backlog, so it still detects dead followers", () => {
  const fixture = leaderWithBacklog(90);
  const startMs = fixture.replica.view().nowMs;
  for (let iteration = 0; iteration < 5; iteration++) fixture.stall(0);
  const { nowMs, lastApplied, commitIndex } = fixture.replica.view();
  assertEquals([nowMs - startMs >= 50, lastApplied < commitIndex], [true, true]);
});

Deno.test("a leader sends heartbeats during an apply backlog, even if every iteration is long", () => {
  const fixture = leaderWithBacklog(20);
  fixture.sent.length = 0;
  for (let iteration = 0; iteration < 2; iteration++) fixture.stall(0);
  assertEquals(fixture.replica.view().lastApplied < 21, true, "there is still a backlog");
  assertEquals(fixture.sent.filter(({ to }) => to === 3).length, 2);
});

Deno.test("a long iteration applies no second batch after its fsync, and requests an immediate wakeup", () => {
  const fixture = leaderWithBacklog(20);
  const { lastApplied } = fixture.replica.view();
  fixture.put("w21", 21);
  fixture.effects.length = 0;
  fixture.replica.flush();
  assertEquals(
    [fixture.effects.includes("sync"), fixture.replica.view().lastApplied],
    [true, lastApplied + 1],
  );
  assertEquals(fixture.replica.nextWakeMs() <= fixture.nowMs, true);
});

Deno.test("a replica still sends and fsyncs while applying is paused", () => {
  const fixture = leaderWithBacklog(20);
  fixture.put("w21", 21);
  fixture.effects.length = 0;
  fixture.replica.isApplyPaused = true;
  fixture.replica.flush();
  assertEquals(
    new Set(fixture.effects.map((effect) => effect.split(" ")[0])),
    new Set(["send", "append", "sync"]),
  );
});

const ALL = { database: "", from: new Uint8Array(), before: new Uint8Array() };
const sets = (count: number) => atomic(Array.from({ length: count }, (_, i) => mutation("set", `${i}`)));
const BATCHES: readonly [string, Uint8Array, number[]][] = [
  ["range deletes", encodeStoreCommand("deleteRange", ALL), [1, 1, 1, 1]],
  ["database drops", encodeStoreCommand("dropDatabase", { database: "d" }), [1, 1, 1, 1]],
  ["transactions with a range delete", atomic([mutation("deleteRange", "")]), [1, 1, 1, 1]],
  ["lease revocations", encodeStoreCommand("revokeLease", { lease: 1 }), [1, 1, 1, 1]],
  ["1,000-key transactions", sets(1_000), [1, 1, 1, 1]],
  ["200-key transactions", sets(200), [2, 2]],
  ["single-key transactions", sets(1), [4]],
];
for (const [what, command, counts] of BATCHES) {
  Deno.test(`four ${what} form batches of ${counts[0]}, and a long iteration stops after a slow batch`, () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.leadSettled();
    for (const sequence of [1, 2, 3, 4]) {
      const session = { clientId: new Uint8Array(16), sequence, acknowledgedUpTo: 0 };
      fixture.replica.request(`w${sequence}`, { type: "SubmitRequest", ...session, command });
    }
    fixture.replica.flush();
    assertEquals(fixture.replica.view().log.slice(1, 5).map(({ count }) => count ?? 1), counts);
    fixture.msPerCommand = 5;
    fixture.isIterationLong = true;
    fixture.acknowledge(5);
    assertEquals(fixture.replica.view().lastApplied - 1, counts[0]);
  });
}

Deno.test("a long iteration serves only some pending reads, and requests an immediate wakeup", () => {
  const fixture = new Fixture([1, 2, 3], 200);
  fixture.leadSettled();
  for (let i = 0; i < 100; i++) {
    fixture.replica.request(`r${i}`, { type: "GetRequest", key: Uint8Array.of(1), mode: "leader" });
  }
  fixture.replica.flush();
  fixture.isIterationLong = true;
  fixture.acknowledge(1);
  assertEquals([fixture.responses.size, fixture.replica.nextWakeMs()], [64, fixture.nowMs]);
  fixture.replica.flush();
  assertEquals(fixture.responses.size, 100);
});

Deno.test("a leader responds to all batches committed together before the next fsync", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  for (const sequence of [1, 2]) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
  }
  fixture.put("w3", 3);
  fixture.effects.length = 0;
  fixture.isDiskPaused = true;
  fixture.acknowledge(3);
  fixture.completeWrite();
  assertEquals(fixture.effects.filter((effect) => /^(respond|sync)/.test(effect)), [
    "respond w1",
    "respond w2",
    "sync",
  ]);
});
