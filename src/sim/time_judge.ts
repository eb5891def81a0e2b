/**
 * Judges the time that state machines are told. No single clock may decide it.
 *
 * @module
 */
import type { LoggedTime } from "../machine/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { wordsOfSpan } from "./time_words.ts";
import { Violation } from "./violation.ts";
import { BEGINNING_MS, WRONG_BY_MS } from "../platform/virtual/wall_clock.ts";

interface Told {
  readonly lastApplied: number;
  readonly time: LoggedTime;
}

export class TimeJudge {
  /** By node: its time and its last entry after the turn before. */
  readonly #told = new Map<NodeId, Told>();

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
          wordsOfSpan(timeMs - BEGINNING_MS - trueMs)
        } later than it really is, which one clock alone shows`,
      );
    }
    // A node that has started again is back at its snapshot.
    if (before === undefined || lastApplied < before.lastApplied) return;
    if (timeMs >= before.time.timeMs && elapsedMs >= before.time.elapsedMs) return;
    const backMs = Math.max(before.time.timeMs - timeMs, before.time.elapsedMs - elapsedMs);
    throw new Violation(
      "time-goes-on",
      `node ${node} was told that time has gone back by ${wordsOfSpan(backMs)}`,
    );
  }
}
