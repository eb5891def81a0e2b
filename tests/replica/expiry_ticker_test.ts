/** State machine deadlines fire even when the cluster is idle. */
import { assert, assertEquals } from "@std/assert";
import {
  type EntryContext,
  type LoggedTime,
  ReplicatedState,
  type StateMachine,
} from "../../src/state_machine/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { type ClockJump, ClockJumpDetector, formatClockJump } from "../../src/replica/clock_jumps.ts";
import { createStubStorage } from "../support/replica/stub_storage.ts";
import { createRaftOptions } from "../support/replica/options.ts";
import { INSTANT_DISK } from "../support/storage/blocking.ts";

const NOON_MS = Date.UTC(2026, 0, 1, 12);
const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;

/** Records each `advanceTime` call and clears its deadline. */
class DeadlineMachine implements StateMachine {
  readonly name = "sleeper";
  readonly sizeBytes = 0;
  readonly digest = 0;
  readonly ticks: EntryContext[] = [];
  nextDeadline: LoggedTime | undefined;

  apply(): Uint8Array {
    return new Uint8Array();
  }

  advanceTime(context: EntryContext): void {
    this.ticks.push(context);
    this.nextDeadline = undefined;
  }

  query(): Uint8Array[] {
    return [];
  }

  snapshot(): Uint8Array[] {
    return [];
  }

  restore(): void {}
}

function clusterOfOne() {
  const machine = new DeadlineMachine();
  const clock = { aheadMs: 0 };
  const jumps: ClockJump[] = [];
  const options = {
    raft: createRaftOptions([1]),
    storage: createStubStorage({ append: () => {}, sync: () => {} }),
    store: new ReplicatedState(machine),
    clusterId: "drafty",
    maxPendingRequests: 10,
    maxUncommittedBatches: 2,
    snapshotAfterBytes: 1_000_000,
    snapshotChunkBytes: 1_000,
  };
  const replica = new Replica<string, ReplicatedState<DeadlineMachine>>(
    options,
    {
      ...INSTANT_DISK,
      send: () => {},
      respond: () => {},
      emit: (event) => event.kind === "clockJump" && jumps.push(event),
    },
    0,
  );
  let nowMs = 0;
  /** Advances time, waking the replica only at its requested deadlines. */
  const advance = (ms: number) => {
    const endMs = nowMs + ms;
    while (nowMs < endMs) {
      nowMs = Math.min(endMs, Math.max(nowMs + 0.1, replica.nextWakeMs()));
      replica.advance(nowMs, nowMs, NOON_MS + nowMs + clock.aheadMs);
      replica.flush();
    }
  };
  advance(10);
  assert(replica.view().role === "leader");
  return { machine, replica, pass: advance, clock, jumps };
}

Deno.test("a wall-clock deadline fires on time, using one log entry", () => {
  const { machine, replica, pass: advance } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.nextDeadline = { timeMs: NOON_MS + 5_000, elapsedMs: Infinity };
  advance(4_980);
  assertEquals([machine.ticks, replica.view().lastLogIndex], [[], before]);
  advance(60_000);
  const [{ timeMs = 0, index = 0 } = {}] = machine.ticks;
  assert(timeMs >= NOON_MS + 5_000 && timeMs < NOON_MS + 5_020, `${timeMs - NOON_MS} ms`);
  assertEquals([index, machine.ticks.length, replica.view().lastLogIndex], [before + 1, 1, before + 1]);
});

Deno.test("an elapsed-time deadline fires on time", () => {
  const { machine, replica, pass: advance } = clusterOfOne();
  machine.nextDeadline = { timeMs: Infinity, elapsedMs: replica.store.time.elapsedMs + 700 };
  advance(60_000);
  const [{ elapsedMs = 0 } = {}] = machine.ticks;
  assert(elapsedMs >= 700 && elapsedMs < 730, `${elapsedMs} ms`);
  assertEquals(machine.ticks.length, 1);
});

Deno.test("a permanently overdue deadline does not flood the log", () => {
  const { machine, replica, pass: advance } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.advanceTime = () => {};
  machine.nextDeadline = { timeMs: 0, elapsedMs: 0 };
  advance(1_000);
  const count = replica.view().lastLogIndex - before;
  assert(count > 20 && count <= 51, `${count} entries in a second`);
});

Deno.test("elapsed time is logged periodically before a deadline, so a restart loses little of it", () => {
  const { machine, replica, pass: advance } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  machine.nextDeadline = { timeMs: Infinity, elapsedMs: 600_000 };
  for (let passedMs = 10_000; passedMs < 600_000; passedMs += 10_000) {
    advance(10_000);
    const loggedMs = replica.store.time.elapsedMs;
    assert(
      passedMs - loggedMs <= Math.max(5_000, (600_000 - loggedMs) / 10),
      `${loggedMs} of ${passedMs} ms`,
    );
  }
  assertEquals(machine.ticks, []);
  const count = replica.view().lastLogIndex - before;
  assert(count < 60, `${count} entries in ten minutes`);
});

Deno.test("however soon a leader crashes, most of its tenure has counted towards TTLs", () => {
  const { machine, replica, pass: advance } = clusterOfOne();
  machine.nextDeadline = { timeMs: Infinity, elapsedMs: DAY_MS };
  for (let tenureMs = 100; tenureMs < 60_000; tenureMs += 100) {
    advance(100);
    const lostMs = tenureMs - replica.store.time.elapsedMs;
    assert(lostMs <= Math.max(250, tenureMs / 5), `${lostMs} of ${tenureMs} ms`);
  }
});

Deno.test("an idle cluster follows a clock jump and its correction, and reports both", () => {
  const { replica, pass: advance, clock, jumps } = clusterOfOne();
  const before = replica.view().lastLogIndex;
  for (const aheadMs of [YEAR_MS, 0]) {
    clock.aheadMs = aheadMs;
    advance(5_000);
    const { timeMs, elapsedMs } = replica.store.time;
    assert(Math.abs(timeMs - elapsedMs - NOON_MS - aheadMs) < 20);
  }
  assertEquals(
    jumps.map(({ direction, fromMs, toMs }) => [direction, Math.round((toMs - fromMs) / DAY_MS)]),
    [["forward", 365], ["back", -365]],
  );
  assertEquals(replica.status().warnings, jumps.map(formatClockJump));
  assertEquals(replica.view().lastLogIndex, before + 2);
});

Deno.test("a jump is reported from about a minute on", () => {
  for (const [aheadMs, count] of [[59_000, 0], [61_000, 1], [-61_000, 1]] as const) {
    const { pass: advance, clock, jumps } = clusterOfOne();
    clock.aheadMs = aheadMs;
    advance(5_000);
    assertEquals(jumps.length, count, `${aheadMs} ms`);
  }
});

Deno.test("bootstrap, downtime and slow drift are not clock jumps, and a warning lasts one day", () => {
  const detector = new ClockJumpDetector({ timeMs: 0, elapsedMs: 0 });
  const observe = (term: number, offsetMs: number, elapsedMs: number) =>
    detector.observe({ index: 1, term }, { timeMs: NOON_MS + elapsedMs + offsetMs, elapsedMs }, 0)?.direction;
  assertEquals(observe(1, 0, 0), undefined);
  assertEquals(observe(1, 120_000, DAY_MS), undefined);
  assertEquals(observe(2, YEAR_MS, DAY_MS), undefined);
  assertEquals(observe(3, 0, DAY_MS), "back");
  assertEquals([detector.warnings(DAY_MS - 1).length, detector.warnings(DAY_MS).length], [1, 0]);
  observe(3, 0, 2 * DAY_MS);
  assertEquals(detector.warnings(0), []);
});

Deno.test("the estimate of the elapsed time advances without log entries", () => {
  const { replica, pass: advance } = clusterOfOne();
  const { lastLogIndex } = replica.view();
  const startMs = replica.store.estimateElapsedMs();
  advance(30_000);
  assert(Math.abs(replica.store.estimateElapsedMs() - startMs - 30_000) <= 1);
  assertEquals(replica.view().lastLogIndex, lastLogIndex);
});
