/**
 * Judges the time that state machines are told. No single clock may decide it.
 *
 * @module
 */
import { type Entry, timeStampIn } from "../../../packraft/mod.ts";
import { CLOCK_JITTER_MS, type LoggedTime } from "../../state_machine/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { formatDuration } from "../../replica/mod.ts";
import { Violation } from "./violation.ts";
import { BEGINNING_MS, WRONG_BY_MS } from "../../platform/virtual/mod.ts";

interface Told {
  readonly lastApplied: number;
  readonly time: LoggedTime;
}

export class TimeJudge {
  /** By node: its time and its last entry after the turn before. */
  readonly #told = new Map<NodeId, Told>();
  /** By index: the latest majority clock reading in the log. */
  readonly #readingsMs: (number | undefined)[] = [];

  /** Called when an entry is applied for the first time on any node. */
  applied({ index, headers }: Pick<Entry, "index" | "headers">): void {
    this.#readingsMs[index] = (headers && timeStampIn(headers)?.timeMs) || this.#readingsMs[index - 1];
  }

  /** A node has done something; `trueMs` have passed since the beginning. */
  check(node: NodeId, { lastApplied, time }: Told, trueMs: number): void {
    const before = this.#told.get(node);
    if (before?.time === time) return;
    this.#told.set(node, { lastApplied, time });
    const { timeMs, elapsedMs } = time;
    if (elapsedMs > trueMs) {
      throw new Violation(
        "time-passes-once",
        `node ${node} was told that ${elapsedMs} ms have passed, after ${Math.floor(trueMs)} ms`,
      );
    }
    if (timeMs > BEGINNING_MS + trueMs + WRONG_BY_MS) {
      throw new Violation(
        "time-by-majority",
        `node ${node} was told that it is ${
          formatDuration(timeMs - BEGINNING_MS - trueMs)
        } later than it really is, which one clock alone shows`,
      );
    }
    const aheadMs = timeMs - (this.#readingsMs[lastApplied] ?? timeMs);
    if (aheadMs < 0 || aheadMs > CLOCK_JITTER_MS) {
      const offset = `${formatDuration(Math.abs(aheadMs))} ${aheadMs < 0 ? "behind" : "ahead of"}`;
      throw new Violation(
        "time-follows-clocks",
        `after entry ${lastApplied}, the replicated time on node ${node} is ${offset} the clocks of the majority`,
      );
    }
    // A node that has started again is back at its snapshot.
    if (before === undefined || lastApplied < before.lastApplied) return;
    const backMs = before.time.elapsedMs - elapsedMs;
    if (backMs <= 0) return;
    throw new Violation(
      "time-goes-on",
      `elapsed time on node ${node} decreased by ${formatDuration(backMs)}`,
    );
  }
}
