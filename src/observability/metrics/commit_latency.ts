/**
 * Finds out how long a leader's entries take to be committed, from nothing but the ends of its log after each turn.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { Histogram } from "./histogram.ts";

/** Where a server's log stands. */
export interface LogEnds {
  readonly role: string;
  readonly lastLogIndex: number;
  readonly commitIndex: number;
}

/** The entries that came into the log in one turn. */
interface Batch {
  readonly upTo: number;
  readonly count: number;
  readonly beganMs: number;
}

export class CommitWatch {
  readonly #commits: Histogram;
  readonly #batches = new Fifo<Batch>();
  #lastLogIndex = 0;

  constructor(commits: Histogram) {
    this.#commits = commits;
  }

  /** A turn began and ended at these times. The last acknowledgement came just before it began. */
  turned(beganMs: number, endedMs: number, { role, lastLogIndex, commitIndex }: LogEnds): void {
    if (role !== "leader") {
      while (this.#batches.shift() !== undefined);
    } else if (lastLogIndex > this.#lastLogIndex) {
      this.#batches.push({ upTo: lastLogIndex, count: lastLogIndex - this.#lastLogIndex, beganMs });
    }
    this.#lastLogIndex = lastLogIndex;
    for (let batch = this.#batches.first; batch !== undefined; batch = this.#batches.first) {
      if (batch.upTo > commitIndex) return;
      const isOfThisTurn = batch.beganMs === beganMs;
      this.#commits.add((isOfThisTurn ? endedMs : beganMs) - batch.beganMs, batch.count);
      this.#batches.shift();
    }
  }
}
