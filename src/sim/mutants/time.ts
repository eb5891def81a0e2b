/**
 * Bugs in the time that state machines are told.
 *
 * @module
 */
import type { TimeStamp } from "../../../packraft/mod.ts";
import { Store } from "../../kv/mod.ts";
import type { LoggedTime } from "../../state_machine/mod.ts";
import type { Mutant } from "../mutant.ts";

class MonotonicWallClockStore extends Store {
  protected override timeAfter(stamp: TimeStamp): LoggedTime {
    return { ...super.timeAfter(stamp), timeMs: Math.max(this.time.timeMs, stamp.timeMs) };
  }
}

class RewindingStore extends Store {
  protected override timeAfter(stamp: TimeStamp): LoggedTime {
    const { timeMs, elapsedMs } = super.timeAfter(stamp);
    const backMs = Math.max(0, this.time.timeMs - timeMs);
    return { timeMs, elapsedMs: Math.max(0, elapsedMs - backMs) };
  }
}

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: "time-by-one-clock",
    summary: "the time of day is that of the clock that is ahead of all others",
    origin: "a leader in the year 2100, which ends for ever what expires",
    rules: { reachedTime: (times) => Math.max(...times) },
  },
  {
    name: "time-stays-ahead",
    summary: "replicated wall-clock time stays ahead after the clocks are corrected",
    origin: "drafty: a clock that was a year ahead for one second expired new keys for a year",
    hooks: () => ({ makeStore: () => new MonotonicWallClockStore() }),
    settings: { faults: { clockStep: 30, kill: 20 } },
  },
  {
    name: "time-goes-back",
    summary: "elapsed time moves back with the wall clock",
    origin: "lease durations measured with the wall clock",
    hooks: () => ({ makeStore: () => new RewindingStore() }),
    settings: { faults: { clockStep: 30, kill: 20 } },
  },
  {
    name: "time-passes-twice",
    summary: "a leader tells again of the time that the stamp before has told of",
    origin: "leases that end early after each failover",
    rules: { countsTimeFrom: (_toldMs, beforeMs) => beforeMs },
  },
];
