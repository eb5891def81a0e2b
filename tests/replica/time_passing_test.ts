/** A state machine that wants to be told when something is due is told, though nobody writes. */
import { assert, assertEquals } from "@std/assert";
import {
  type EntryPlace,
  type LoggedTime,
  ReplicatedState,
  type StateMachine,
} from "../../src/machine/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { forgetfulStorage } from "./memory_storage.ts";
import { raftOptionsOf } from "./options.ts";

const NOON_MS = Date.UTC(2026, 0, 1, 12);

/** Notes when it was told, and wants to be told again. */
class Sleeper implements StateMachine {
  readonly name = "sleeper";
  readonly sizeBytes = 0;
  readonly digest = 0;
  readonly told: EntryPlace[] = [];
  due: LoggedTime | undefined;

  apply(): Uint8Array {
    return new Uint8Array();
  }

  passTime(place: EntryPlace): void {
    this.told.push(place);
    this.due = undefined;
  }

  query(): Uint8Array[] {
    return [];
  }

  capture(): Uint8Array[] {
    return [];
  }

  restore(): void {}
}

function clusterOfOne() {
  const machine = new Sleeper();
  const options = {
    raft: raftOptionsOf([1]),
    storage: forgetfulStorage({ append: () => {}, sync: () => {} }),
    store: new ReplicatedState(machine),
    clusterId: "drafty",
    maxPendingRequests: 10,
    maxUncommittedBatches: 2,
    snapshotAfterBytes: 1_000_000,
    snapshotChunkBytes: 1_000,
  };
  const replica = new Replica<string, ReplicatedState<Sleeper>>(
    options,
    { send: () => {}, answer: () => {}, tell: () => {} },
    0,
  );
  let nowMs = 0;
  /** Wakes it when it wants to be, and no sooner. */
  const pass = (ms: number) => {
    const endMs = nowMs + ms;
    while (nowMs < endMs) {
      nowMs = Math.min(endMs, Math.max(nowMs + 0.1, replica.nextWakeMs()));
      replica.advance(nowMs, nowMs, NOON_MS + nowMs);
      replica.flush();
    }
  };
  pass(10);
  assert(replica.view().role === "leader");
  return { machine, replica, pass };
}

Deno.test("what is due by the time of day is told then, by an entry of its own", () => {
  const { machine, replica, pass } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.due = { timeMs: NOON_MS + 5_000, elapsedMs: Infinity };
  pass(4_980);
  assertEquals([machine.told, replica.view().lastLogIndex], [[], before]);
  pass(60_000);
  const [{ timeMs = 0, index = 0 } = {}] = machine.told;
  assert(timeMs >= NOON_MS + 5_000 && timeMs < NOON_MS + 5_020, `${timeMs - NOON_MS} ms`);
  assertEquals([index, machine.told.length, replica.view().lastLogIndex], [before + 1, 1, before + 1]);
});

Deno.test("what is due after so much time is told then", () => {
  const { machine, replica, pass } = clusterOfOne();
  machine.due = { timeMs: Infinity, elapsedMs: replica.store.time.elapsedMs + 700 };
  pass(60_000);
  const [{ elapsedMs = 0 } = {}] = machine.told;
  assert(elapsedMs >= 700 && elapsedMs < 730, `${elapsedMs} ms`);
  assertEquals(machine.told.length, 1);
});

Deno.test("a machine for which something is always due does not fill the log", () => {
  const { machine, replica, pass } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.passTime = () => {};
  machine.due = { timeMs: 0, elapsedMs: 0 };
  pass(1_000);
  const count = replica.view().lastLogIndex - before;
  assert(count > 20 && count <= 51, `${count} entries in a second`);
});

Deno.test("while something is due later, a restart can lose only a little of the time that has passed", () => {
  const { machine, replica, pass } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.due = { timeMs: Infinity, elapsedMs: 600_000 };
  for (let passedMs = 10_000; passedMs < 600_000; passedMs += 10_000) {
    pass(10_000);
    const loggedMs = replica.store.time.elapsedMs;
    assert(
      passedMs - loggedMs <= Math.max(5_000, (600_000 - loggedMs) / 10),
      `${loggedMs} of ${passedMs} ms`,
    );
  }
  assertEquals(machine.told, []);
  const count = replica.view().lastLogIndex - before;
  assert(count < 40, `${count} entries in ten minutes`);
});
