/**
 * What a node counts and times while it runs. The turn loop and the events feed it, once for each turn or batch: a put
 * must not pay for being counted.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { ReplicaEvent } from "../../replica/mod.ts";
import { Histogram } from "./histogram.ts";
import { Tally } from "./labeled_counter.ts";
import { Recent, type Totals } from "./recent.ts";

/** The kinds of requests, as their times are told apart. */
export type RequestKind = "read" | "write" | "other";

export interface NodeMetricsOptions {
  readonly now: () => number;
  /** The time of day, in ms since 1970. */
  readonly wallNow: () => number;
  /** The requests of clients so far, by their types. Asked every few seconds. */
  readonly requestCounts: () => Iterable<[type: string, count: number]>;
}

export class NodeMetrics {
  /** From what came first in a turn to the end of the turn. Meanwhile the node hears nobody. */
  readonly turns = new Histogram();
  /** From the arrival of a write to the turn that proposes it. */
  readonly queue = new Histogram();
  readonly commits = new Histogram();
  readonly syncs = new Histogram();
  readonly applies = new Histogram();
  /** From a request to its answer. The first of those that arrive together stands for all. */
  readonly answers: Readonly<Record<RequestKind, Histogram>> = {
    read: new Histogram(),
    write: new Histogram(),
    other: new Histogram(),
  };
  readonly elections = new Tally();
  readonly votesRefused = new Tally();
  readonly entriesRejected = new Tally();
  readonly requestsRefused = new Tally();
  readonly snapshots = new Tally();
  /** How often another node began to lead, this one included. */
  leaderChanges = 0;
  readonly recent: Recent;
  readonly #options: NodeMetricsOptions;
  readonly #commitWatch = new CommitWatch(this.commits);
  /** When a leader was last heard from, or this node last led. */
  #ledMs: number | undefined;
  #leader = 0;

  constructor(options: NodeMetricsOptions) {
    this.#options = options;
    const answers = { read: this.answers.read, write: this.answers.write };
    this.recent = new Recent({ answers, commits: this.commits, wallMs: options.wallNow });
  }

  /** A leader has been heard from. */
  heardLeader(nowMs: number): void {
    this.#ledMs = nowMs;
  }

  /** A turn is over. */
  turned(beganMs: number, endedMs: number, log: LogEnds): void {
    this.turns.add(endedMs - beganMs);
    this.#commitWatch.turned(beganMs, endedMs, log);
    if (log.role === "leader") this.#ledMs = beganMs;
    if (this.recent.isDue(endedMs)) this.recent.roll(endedMs, this.#totals());
  }

  #totals(): Totals {
    const totals = { read: 0, write: 0, other: 0 };
    for (const [type, count] of this.#options.requestCounts()) totals[kindOf(type)] += count;
    return { reads: totals.read, writes: totals.write };
  }

  tell(event: ReplicaEvent): void {
    switch (event.kind) {
      case "role":
        // A node asks for pre-votes first, and stands when it may win: that is one election.
        if (event.to === "preCandidate" || (event.to === "candidate" && event.from !== "preCandidate")) {
          this.elections.add(withoutNumbers(event.reason));
        }
        return;
      case "leader":
        return this.#noteLeader(event.leader, event.term);
      case "voteRefused":
        return this.votesRefused.add(event.reason);
      case "entriesRejected":
        return this.entriesRejected.add(event.reason);
      case "snapshotTaken":
      case "snapshotFailed":
      case "snapshotInstalled":
      case "snapshotRefused":
      case "sendsSnapshot":
        return this.snapshots.add(SNAPSHOT_EVENTS[event.kind]);
    }
  }

  #noteLeader(leader: number, term: number): void {
    if (leader === 0) return;
    this.leaderChanges++;
    const nowMs = this.#options.now();
    // The first leader that a node hears of ends no gap.
    if (this.#leader !== 0 && this.#ledMs !== undefined) {
      this.recent.noteGap(nowMs - this.#ledMs, leader, term);
    }
    this.#leader = leader;
    this.#ledMs = nowMs;
  }
}

const SNAPSHOT_EVENTS = {
  snapshotTaken: "created",
  snapshotFailed: "failed",
  snapshotInstalled: "installed",
  snapshotRefused: "rejected",
  sendsSnapshot: "sent",
} as const;

/** Reasons name nodes and terms, and each new text would be a new series. */
function withoutNumbers(reason: string): string {
  return reason.replace(/ \d+/g, "");
}

export function kindOf(type: string): RequestKind {
  switch (type) {
    case "PutRequest":
    case "PutManyRequest":
    case "DeleteRequest":
    case "SubmitRequest":
      return "write";
    case "GetRequest":
    case "DataRequest":
    case "QueryRequest":
      return "read";
    default:
      return "other";
  }
}

/** Where a server's log stands. */
interface LogEnds {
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

/**
 * Finds out how long a leader's entries take to be committed, from nothing but the ends of its log after each turn.
 */
class CommitWatch {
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
