/**
 * Bugs in replicated time.
 *
 * @module
 */
import type { Timestamp } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import type { LoggedTime } from "../../src/state_machine/mod.ts";
import type { Mutant } from "../mutant.ts";

class MonotonicWallClockStore extends Store {
  protected override timeAfter(stamp: Timestamp): LoggedTime {
    return { ...super.timeAfter(stamp), timeMs: Math.max(this.time.timeMs, stamp.timeMs) };
  }
}

class RewindingStore extends Store {
  protected override timeAfter(stamp: Timestamp): LoggedTime {
    const { timeMs, elapsedMs } = super.timeAfter(stamp);
    const backMs = Math.max(0, this.time.timeMs - timeMs);
    return { timeMs, elapsedMs: Math.max(0, elapsedMs - backMs) };
  }
}

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: "time-by-one-clock",
    summary: "replicated wall-clock time follows the clock that is furthest ahead",
    origin: "a leader whose clock reads 2100 irreversibly expires keys",
    rules: { reachedTime: (times) => Math.max(...times) },
  },
  {
    name: "delay-from-slow-clock",
    summary: "a delay counts from the slowest clock of a bare majority",
    origin: "drafty: a clock that was ten minutes behind ended a delay of five minutes after 6 s",
    rules: { latestTime: () => 0 },
    scenario: "delay-with-one-wrong-clock",
  },
  {
    name: "time-stays-ahead",
    summary: "replicated wall-clock time stays ahead after the clocks are corrected",
    origin: "drafty: a clock that was a year ahead for one second expired new keys for a year",
    hooks: () => ({ createStore: () => new MonotonicWallClockStore() }),
    settings: { faults: { clockStep: 30, kill: 20 } },
  },
  {
    name: "time-goes-back",
    summary: "elapsed time moves back with the wall clock",
    origin: "lease durations measured with the wall clock",
    hooks: () => ({ createStore: () => new RewindingStore() }),
    settings: { faults: { clockStep: 30, kill: 20 } },
  },
  {
    name: "time-counted-twice",
    summary: "a leader counts time that the previous timestamp already covered",
    origin: "leases that expire early after each failover",
    rules: { countsTimeFrom: (_stampedMs, beforeMs) => beforeMs },
  },
];
