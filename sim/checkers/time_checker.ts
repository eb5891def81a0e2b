/**
 * Checks the replicated time that state machines see. No single clock may determine it.
 *
 * @module
 */
import { decodeTimestamp, type Entry } from "../../packraft/mod.ts";
import { CLOCK_JITTER_MS, type LoggedTime } from "../../src/state_machine/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { formatClockOffset } from "../../src/replica/mod.ts";
import { Violation } from "./violation.ts";
import { MAX_WALL_SKEW_MS, SIM_EPOCH_MS } from "../platform/mod.ts";

interface NodeTime {
  readonly lastApplied: number;
  readonly time: LoggedTime;
}

export class TimeChecker {
  /** Each node's time and applied index after its previous event loop iteration. */
  readonly #previous = new Map<NodeId, NodeTime>();
  /** By index: the latest majority clock reading in the log. */
  readonly #readingsMs: (number | undefined)[] = [];
  /** The most by which the time from which delays count has preceded the start of the run. */
  #maxBehindMs = 0;

  /** Called when an entry is applied for the first time on any node. */
  applied({ index, headers }: Pick<Entry, "index" | "headers">): void {
    const { timeMs, uncertaintyMs = 0 } = (headers && decodeTimestamp(headers)) ?? {};
    this.#readingsMs[index] = timeMs || this.#readingsMs[index - 1];
    if (timeMs) this.#maxBehindMs = Math.max(this.#maxBehindMs, SIM_EPOCH_MS - timeMs - uncertaintyMs);
  }

  /** Called after each step of a node. `trueMs` is the time since the run started. */
  check(node: NodeId, { lastApplied, time }: NodeTime, trueMs: number): void {
    const before = this.#previous.get(node);
    if (before?.time === time) return;
    this.#previous.set(node, { lastApplied, time });
    const { timeMs, elapsedMs } = time;
    if (elapsedMs > trueMs) {
      throw new Violation(
        "bounded-elapsed-time",
        `elapsed time on node ${node} is ${elapsedMs} ms after only ${Math.floor(trueMs)} ms`,
      );
    }
    if (timeMs > SIM_EPOCH_MS + trueMs + MAX_WALL_SKEW_MS) {
      throw new Violation(
        "time-by-majority",
        `replicated time on node ${node} is ${
          formatClockOffset(timeMs - SIM_EPOCH_MS - trueMs)
        } ahead, which only one clock reports`,
      );
    }
    if (this.#maxBehindMs > MAX_WALL_SKEW_MS + CLOCK_JITTER_MS) {
      throw new Violation(
        "time-by-majority",
        `delays count from a time that is ${
          formatClockOffset(this.#maxBehindMs)
        } behind, which only one clock reports`,
      );
    }
    const aheadMs = timeMs - (this.#readingsMs[lastApplied] ?? timeMs);
    if (aheadMs < 0 || aheadMs > CLOCK_JITTER_MS) {
      const offset = `${formatClockOffset(Math.abs(aheadMs))} ${aheadMs < 0 ? "behind" : "ahead of"}`;
      throw new Violation(
        "time-follows-clocks",
        `after entry ${lastApplied}, the replicated time on node ${node} is ${offset} the clocks of the majority`,
      );
    }
    // A restarted node falls back to its snapshot.
    if (before === undefined || lastApplied < before.lastApplied) return;
    const backMs = before.time.elapsedMs - elapsedMs;
    if (backMs <= 0) return;
    throw new Violation(
      "monotonic-time",
      `elapsed time on node ${node} decreased by ${formatClockOffset(backMs)}`,
    );
  }
}
