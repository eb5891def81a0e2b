/** A slow state machine gets few commands at a time, so that its node still hears the others. */
import { assertEquals } from "@std/assert";
import { ApplyPace } from "../../src/replica/apply_throttle.ts";
import { atomic, commandOf, mutation } from "../kv/store_commands.ts";
import { Fixture } from "./fixture.ts";

/** The counts after each of some goes, in which the machine gets as many commands as it may. */
function countsAt(pace: ApplyPace, msPerCommand: number, goCount: number): number[] {
  return Array.from({ length: goCount }, () => {
    pace.note(pace.count, pace.count * msPerCommand);
    return pace.count;
  });
}

Deno.test("ApplyPace finds what fits into 10 ms, and comes back when the machine is quick again", () => {
  const pace = new ApplyPace();
  assertEquals(countsAt(pace, 0.001, 2), [512, 512]);
  assertEquals(countsAt(pace, 1, 3), [64, 10, 10]);
  assertEquals(countsAt(pace, 50, 2), [1, 1]);
  pace.note(0, 0);
  assertEquals(pace.count, 1, "a go of retries says nothing");
  assertEquals(countsAt(pace, 0, 10), [2, 4, 8, 16, 32, 64, 128, 256, 512, 512]);
});

Deno.test("a node that stays behind keeps its turns short", () => {
  const pace = new ApplyPace();
  for (let turn = 1; turn <= 100; turn++) {
    pace.beginFlush(turn - 1, 4 * turn);
    pace.note(1, 5);
    assertEquals(pace.mayGoOn(turn, () => true), false);
    pace.endFlush(4 * turn);
  }
});

Deno.test("a leader with a slow machine makes small batches, and applies one of them in a long turn", () => {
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
  fixture.isTurnLong = true;
  fixture.acknowledge(28);
  assertEquals(fixture.replica.view().lastApplied, 13);
});

/** A leader whose turns take longer than a heartbeat, and that has applied few of its `count` committed commands. */
function leaderWithBacklog(count: number): Fixture {
  const fixture = new Fixture([1, 2, 3], 100);
  fixture.leadSettled();
  for (let sequence = 1; sequence <= count; sequence++) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
    if (sequence === 4) fixture.msPerCommand = 30;
    if (sequence > 8) continue;
    fixture.acknowledge(1 + sequence);
    fixture.standStill(0);
  }
  fixture.isTurnLong = true;
  while (fixture.replica.view().commitIndex <= count) {
    fixture.acknowledge(fixture.replica.view().lastLogIndex);
  }
  return fixture;
}

Deno.test("a leader's clock goes on while it works through a backlog: else a dead follower would count as heard", () => {
  const fixture = leaderWithBacklog(90);
  const beganMs = fixture.replica.view().nowMs;
  for (let turn = 0; turn < 5; turn++) fixture.standStill(0);
  const { nowMs, lastApplied, commitIndex } = fixture.replica.view();
  assertEquals([nowMs - beganMs >= 50, lastApplied < commitIndex], [true, true]);
});

Deno.test("a leader sends heartbeats while it works through a backlog, though each turn is longer than one", () => {
  const fixture = leaderWithBacklog(20);
  fixture.sent.length = 0;
  for (let turn = 0; turn < 2; turn++) fixture.standStill(0);
  assertEquals(fixture.replica.view().lastApplied < 21, true, "there is still a backlog");
  assertEquals(fixture.sent.filter(({ to }) => to === 3).length, 2);
});

Deno.test("a long turn applies no second batch after its sync, and asks for another turn at once", () => {
  const fixture = leaderWithBacklog(20);
  const { lastApplied } = fixture.replica.view();
  fixture.put("w21", 21);
  fixture.did.length = 0;
  fixture.replica.flush();
  assertEquals([fixture.did.includes("sync"), fixture.replica.view().lastApplied], [true, lastApplied + 1]);
  assertEquals(fixture.replica.nextWakeMs() <= fixture.nowMs, true);
});

Deno.test("a replica needs a rest after a slow batch; meanwhile it sends and syncs, and applies nothing", () => {
  const fixture = leaderWithBacklog(20);
  assertEquals(fixture.replica.needsRest, true);
  fixture.put("w21", 21);
  fixture.did.length = 0;
  fixture.replica.isResting = true;
  fixture.replica.flush();
  assertEquals(new Set(fixture.did.map((did) => did.split(" ")[0])), new Set(["send", "append", "sync"]));
  assertEquals(fixture.replica.needsRest, false, "else steady input would make the rest endless");
  fixture.msPerCommand = 10;
  fixture.replica.isResting = false;
  fixture.replica.flush();
  assertEquals(fixture.replica.needsRest, false, "a batch of the usual length needs none");
});

const ALL = { space: "", from: new Uint8Array(), before: new Uint8Array() };
const sets = (count: number) => atomic(Array.from({ length: count }, (_, i) => mutation("set", `${i}`)));
const BATCHES: readonly [string, Uint8Array, number[]][] = [
  ["deletes of a range", commandOf("deleteSome", ALL), [1, 1, 1, 1]],
  ["drops of a database", commandOf("dropSpace", { space: "d" }), [1, 1, 1, 1]],
  ["atomics that delete a range", atomic([mutation("deleteRange", "")]), [1, 1, 1, 1]],
  ["ends of leases", commandOf("endLease", { lease: 1 }), [1, 1, 1, 1]],
  ["atomics of 1,000 keys", sets(1_000), [1, 1, 1, 1]],
  ["atomics of 200 keys", sets(200), [2, 2]],
  ["atomics of one key", sets(1), [4]],
];
for (const [what, command, counts] of BATCHES) {
  Deno.test(`four ${what} come in batches of ${counts[0]}, and a long turn ends after a slow batch`, () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.leadSettled();
    for (const sequence of [1, 2, 3, 4]) {
      const session = { clientId: new Uint8Array(16), sequence, answeredUpTo: 0 };
      fixture.replica.request(`w${sequence}`, { type: "SubmitRequest", ...session, command });
    }
    fixture.replica.flush();
    assertEquals(fixture.replica.view().log.slice(1, 5).map(({ count }) => count ?? 1), counts);
    fixture.msPerCommand = 5;
    fixture.isTurnLong = true;
    fixture.acknowledge(5);
    assertEquals(fixture.replica.view().lastApplied - 1, counts[0]);
  });
}

Deno.test("a long turn answers some of the reads that wait, and asks for another turn at once", () => {
  const fixture = new Fixture([1, 2, 3], 200);
  fixture.leadSettled();
  for (let i = 0; i < 100; i++) {
    fixture.replica.request(`r${i}`, { type: "GetRequest", key: Uint8Array.of(1), mode: "leader" });
  }
  fixture.replica.flush();
  fixture.isTurnLong = true;
  fixture.acknowledge(1);
  assertEquals([fixture.answers.size, fixture.replica.nextWakeMs()], [64, fixture.nowMs]);
  fixture.replica.flush();
  assertEquals(fixture.answers.size, 100);
});

Deno.test("a leader answers all batches that were committed together before it syncs the next", () => {
  const fixture = new Fixture([1, 2, 3]);
  fixture.leadSettled();
  for (const sequence of [1, 2]) {
    fixture.put(`w${sequence}`, sequence);
    fixture.replica.flush();
  }
  fixture.put("w3", 3);
  fixture.did.length = 0;
  fixture.acknowledge(3);
  assertEquals(fixture.did.filter((did) => /^(answer|sync)/.test(did)), [
    "answer w1",
    "answer w2",
    "answers leave",
    "sync",
  ]);
});
