/** A replica whose disk is slow or hangs. */
import { assert, assertEquals, assertLess } from "@std/assert";
import { DurableBatches, MAX_UNWRITTEN_BYTES } from "../../src/replica/durable_batches.ts";
import { appendRequest, command } from "../support/raft/messages.ts";
import { createStubStorage } from "../support/replica/stub_storage.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { createReplicaState } from "../support/replica/state.ts";

function leaderWithPausedDisk(voters = [1, 2, 3]): Fixture {
  const fixture = new Fixture(voters);
  fixture.leadSettled();
  fixture.isDiskPaused = true;
  return fixture;
}

function acknowledgeFromBoth(fixture: Fixture, index = fixture.replica.view().lastLogIndex): void {
  for (const from of [2, 3]) fixture.acknowledge(index, from);
}

function put(fixture: Fixture, sequence: number, value?: string): void {
  fixture.put(`w${sequence}`, sequence, value);
  fixture.replica.flush();
}

Deno.test("a leader with a hung disk commits and reads through both followers, but not through one", () => {
  const fixture = leaderWithPausedDisk();
  put(fixture, 1);
  fixture.acknowledge(2, 2);
  assertEquals(fixture.outcome("w1"), "none");
  fixture.acknowledge(2, 3);
  fixture.get("r");
  fixture.acknowledge(2, 3);
  assertEquals([fixture.outcome("w1"), fixture.outcome("r")], ["PutResponse", "GetResponse"]);
  assertEquals(fixture.replica.view().log.durableIndex, 1);
});

Deno.test("a single node waits for its own fsync", () => {
  const fixture = leaderWithPausedDisk([1]);
  put(fixture, 1);
  fixture.wait(5_000);
  assertEquals(fixture.outcome("w1"), "none");
  fixture.completeWrite();
  assertEquals(fixture.outcome("w1"), "PutResponse");
});

Deno.test("the status reports how long the disk has been silent, and its steady latency", () => {
  const fixture = leaderWithPausedDisk([1]);
  for (const sequence of [1, 2, 3]) {
    put(fixture, sequence);
    fixture.wait(2_000);
    assertEquals(fixture.replica.status().diskWaitMs, 2_000);
    fixture.completeWrite();
  }
  const { diskLatencyMs, diskWaitMs } = fixture.replica.status();
  assertEquals([diskLatencyMs, diskWaitMs], [2_000, 0]);
});

Deno.test("a slow, hung or recovered disk is logged once, and a single spike is not", () => {
  const fixture = new Fixture([1, 2, 3]); // a follower, which writes nothing of its own
  fixture.isDiskPaused = true;
  const wait = (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) fixture.wait(100);
  };
  let index = 0;
  const eventsAfterWrites = (...delaysMs: number[]) => {
    for (const delayMs of delaysMs) {
      const previous = { prevLogIndex: index, prevLogTerm: Math.min(1, index) };
      fixture.receive(2, appendRequest({ term: 1, ...previous, entries: [command(++index, 1)] }));
      wait(delayMs);
      fixture.completeWrite();
    }
    wait(11_000);
    return fixture.events.splice(0).map(({ kind }) => kind).filter((kind) => kind.startsWith("disk"));
  };
  assertEquals(eventsAfterWrites(0, 2_000, 0), []);
  assertEquals(eventsAfterWrites(300, 300, 300, 300), ["diskSlow"]);
  assertEquals(eventsAfterWrites(0), ["diskRecovered"]);
  assertEquals(eventsAfterWrites(30_000), ["diskHung", "diskRecovered"]);
});

Deno.test("an fsync covers only the batches before it, and the later ones share the next", () => {
  const fixture = new Fixture([1, 2, 3]);
  const append = (prevLogIndex: number, count: number) => {
    const entries = count === 0 ? [] : [command(prevLogIndex + 1, 1)];
    return fixture.receive(
      2,
      appendRequest({ term: 1, prevLogIndex, prevLogTerm: Math.min(1, prevLogIndex), entries, readRound: 1 }),
    );
  };
  const acknowledged = () =>
    fixture.sent.splice(0).map(({ message }) => "matchIndex" in message && message.matchIndex);
  append(0, 1);
  fixture.isDiskPaused = true;
  for (const index of [1, 2, 3]) assertEquals(append(index, 1), []);
  append(4, 0);
  assertEquals(acknowledged(), [1], "a heartbeat is answered, with what is durable");
  fixture.completeWrite();
  assertEquals(acknowledged(), [2]);
  fixture.effects.length = 0;
  fixture.completeWrite();
  assertEquals([acknowledged(), fixture.effects.slice(0, 2)], [[4], ["append 3,4", "sync"]]);
});

Deno.test("batches that share an fsync persist the latest term and vote, whichever of them has it", () => {
  const term = { currentTerm: 2, votedFor: 0 };
  const vote = { currentTerm: 2, votedFor: 3 };
  for (
    const hardStates of [
      [vote, undefined],
      [undefined, vote],
      [term, vote, undefined],
      [term, undefined, vote],
    ]
  ) {
    const written: unknown[] = [];
    const state = createReplicaState({
      storage: createStubStorage({ append: ({ hardState }) => written.push(hardState) }),
      now: () => 0,
      step: (input) => input.kind === "persisted" && written.push(input.sequence),
    });
    const batches = new DurableBatches(state);
    hardStates.forEach((hardState, at) =>
      batches.push({ sequence: at + 1, hardState, entries: [command(at + 1, 2)] })
    );
    batches.write();
    state.disk.deliverResults();
    assertEquals(written, [vote, hardStates.length]);
  }
});

Deno.test("a leader holds back writes while its unwritten entries are at the limit", () => {
  const fixture = leaderWithPausedDisk();
  const value = "v".repeat(1_000_000);
  let sequence = 0;
  do {
    assertLess(sequence * value.length, MAX_UNWRITTEN_BYTES + value.length);
    put(fixture, ++sequence, value);
    acknowledgeFromBoth(fixture);
  } while (fixture.outcome(`w${sequence}`) === "PutResponse");
  fixture.completeWrite();
  acknowledgeFromBoth(fixture);
  assertEquals(fixture.outcome(`w${sequence}`), "PutResponse");
});

/** Whether the leader starts a transfer, if its writes take these times and its followers' take `followerMs`. */
function transfers(durationsMs: readonly number[], followerMs: number): boolean {
  const fixture = leaderWithPausedDisk();
  for (const [at, durationMs] of durationsMs.entries()) {
    put(fixture, at + 1);
    const { lastLogIndex } = fixture.replica.view();
    for (let passedMs = 10; passedMs <= Math.max(durationMs, followerMs); passedMs += 10) {
      fixture.wait(10);
      if (passedMs === durationMs) fixture.completeWrite();
      acknowledgeFromBoth(fixture, passedMs >= followerMs ? lastLogIndex : lastLogIndex - 1);
    }
  }
  assertEquals(fixture.replica.view().role, "leader");
  const kinds = fixture.events.map(({ kind }) => kind);
  assertEquals(kinds.includes("stepDown"), kinds.includes("transferStarted"), "the reason is logged");
  return kinds.includes("transferStarted");
}

Deno.test("a leader hands over if its disk hangs or stays much slower than its followers'", () => {
  assert(transfers([3_000], 10));
  assert(transfers(Array(10).fill(200), 10));
});

Deno.test("a leader stays after spikes, and when all disks are slow", () => {
  assert(!transfers([400, 10, 400, 400, 10, 1_500, 10, 400], 10));
  assert(!transfers(Array(10).fill(500), 200));
  assert(!transfers([5_000], 5_000));
});

Deno.test("a busy event loop's delay counts once towards the disk's latency, not once per call", () => {
  const turnMs = 30;
  const syncMs = 2;
  let nowMs = 0;
  const state = createReplicaState({
    storage: createStubStorage({ append: () => nowMs += turnMs, sync: () => nowMs += turnMs + syncMs }),
    now: () => nowMs,
  });
  const batches = new DurableBatches(state);
  for (const sequence of [1, 2, 3]) {
    batches.push({ sequence, hardState: undefined, entries: [command(sequence, 1)] });
    batches.write();
    state.disk.deliverResults();
  }
  assertEquals(batches.latencyMs, turnMs + syncMs);
});
