/**
 * A node's counters and histograms. They are updated once per event loop iteration or batch, to avoid
 * per-request overhead.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  countRequests,
  Fifo,
  type PeerMessage,
} from "../../../packraft/mod.ts";
import type { ReplicaEvent, ReplicaObserver } from "../../replica/mod.ts";
import { Histogram } from "./histogram.ts";
import { LabeledCounter } from "./labeled_counter.ts";
import { RecentMetrics } from "./recent.ts";

export type RequestKind = "read" | "write" | "other";

export interface NodeMetricsOptions {
  readonly now: () => number;
  /** Unix time in milliseconds. */
  readonly wallNow: () => number;
}

/** One timed request, which represents all requests of its kind from the same event loop iteration. */
export interface RequestTiming {
  readonly kind: RequestKind;
  readonly startMs: number;
  count: number;
}

export interface TimedRequester {
  timed: RequestTiming | undefined;
  /**
   * Set for the HTTP APIs. Their writes may be forwarded or attempted twice, and their reads never reach the replica, so
   * the service of the node that the client called records their latency.
   */
  readonly isTimedByService?: boolean;
}

export class NodeMetrics implements ReplicaObserver<TimedRequester> {
  /** Time from an iteration's first input to its end, during which the event loop is blocked. */
  readonly iterations = new Histogram();
  /** Time from a write's arrival to the iteration that proposes it. */
  readonly queue = new Histogram();
  readonly commits = new Histogram();
  readonly fsyncs = new Histogram();
  readonly applies = new Histogram();
  /**
   * Each request counts once, at the node that served the client, so these also give the request rates. Requests that
   * arrive together on the client port are recorded with the latency of the first.
   */
  readonly latencies: Readonly<Record<RequestKind, Histogram>> = {
    read: new Histogram(),
    write: new Histogram(),
    other: new Histogram(),
  };
  readonly elections = new LabeledCounter();
  readonly votesRejected = new LabeledCounter();
  readonly entriesRejected = new LabeledCounter();
  readonly requestsFailed = new LabeledCounter();
  readonly snapshots = new LabeledCounter();
  /** Includes elections won by this node. */
  leaderChanges = 0;
  readonly recent: RecentMetrics;
  readonly #options: NodeMetricsOptions;
  readonly #commitTimer = new CommitTimer(this.commits);
  /** When this node last received a message from a leader or was the leader. */
  #leaderContactMs: number | undefined;
  #leader = 0;
  /** The start of the current iteration. */
  #startMs = 0;
  #timed: Partial<Record<RequestKind, RequestTiming>> = {};
  /** The arrival time of the oldest write that has not been proposed yet. */
  #queuedMs: number | undefined;
  #queuedCount = 0;
  #lastLogIndex = 0;

  constructor(options: NodeMetricsOptions) {
    this.#options = options;
    const latencies = { read: this.latencies.read, write: this.latencies.write };
    this.recent = new RecentMetrics({ latencies, commits: this.commits, wallMs: options.wallNow });
  }

  wallNow(): number {
    return this.#options.wallNow();
  }

  onAdvance(nowMs: number): void {
    this.#startMs = nowMs;
    this.#timed = {};
  }

  onMessage({ type }: Pick<PeerMessage, "type">): void {
    if (type === "AppendEntriesRequest") this.#leaderContactMs = this.#startMs;
  }

  onRequest(requester: TimedRequester, request: ClientRequest): void {
    const kind = classifyRequest(request.type);
    const count = countRequests(request);
    if (kind === "write") {
      this.#queuedMs ??= this.#startMs;
      this.#queuedCount += count;
    }
    if (requester.isTimedByService) return;
    const timed = this.#timed[kind];
    if (timed === undefined) this.#timed[kind] = requester.timed = { kind, startMs: this.#startMs, count };
    else timed.count += count;
  }

  onResponse({ timed }: TimedRequester, responses: Iterable<ClientResponse>): void {
    const first: ClientResponse | undefined = Array.isArray(responses) ? responses[0] : undefined;
    if (first?.type === "ErrorResponse") this.requestsFailed.add(first.code);
    if (timed === undefined) return;
    // A request that is served immediately, such as a stale read, cannot represent those that follow it.
    if (this.#timed[timed.kind] === timed) this.#timed[timed.kind] = undefined;
    // The client repeats a redirected request at the leader, where it counts.
    if (first?.type === "RedirectResponse") return;
    this.latencies[timed.kind].add(this.#options.now() - timed.startMs, timed.count);
  }

  onApplied(durationMs: number): void {
    this.applies.add(durationMs);
  }

  onFsync(): () => void {
    const startMs = this.#options.now();
    return () => this.fsyncs.add(this.#options.now() - startMs);
  }

  onFlushed(log: LogProgress): void {
    const startMs = this.#startMs;
    const endMs = this.#options.now();
    if (this.#queuedMs !== undefined && (log.role !== "leader" || log.lastLogIndex > this.#lastLogIndex)) {
      // A flush proposes either all queued writes or none.
      if (log.role === "leader") this.queue.add(startMs - this.#queuedMs, this.#queuedCount);
      this.#queuedMs = undefined;
      this.#queuedCount = 0;
    }
    this.#lastLogIndex = log.lastLogIndex;
    this.iterations.add(endMs - startMs);
    this.#commitTimer.recordIteration(startMs, endMs, log);
    if (log.role === "leader") this.#leaderContactMs = startMs;
    if (this.recent.isDue(endMs)) this.recent.roll(endMs);
  }

  onEvent(event: ReplicaEvent): void {
    switch (event.kind) {
      case "role":
        // A pre-vote and the vote that follows it count as one election.
        if (event.to === "preCandidate" || (event.to === "candidate" && event.from !== "preCandidate")) {
          this.elections.add(event.reason.code);
        }
        return;
      case "leader":
        return this.#recordLeaderContact(event.leader, event.term);
      case "voteRejected":
        return this.votesRejected.add(event.reason);
      case "entriesRejected":
        return this.entriesRejected.add(event.reason);
      case "snapshotTaken":
      case "snapshotFailed":
      case "snapshotInstalled":
      case "snapshotRejected":
      case "sendingSnapshot":
        return this.snapshots.add(SNAPSHOT_EVENTS[event.kind]);
      default:
        break; // the other events have no metric
    }
  }

  #recordLeaderContact(leader: number, term: number): void {
    if (leader === 0) return;
    this.leaderChanges++;
    const nowMs = this.#options.now();
    // The time before the first leader is not a gap.
    if (this.#leader !== 0 && this.#leaderContactMs !== undefined) {
      this.recent.recordGap(nowMs - this.#leaderContactMs, leader, term);
    }
    this.#leader = leader;
    this.#leaderContactMs = nowMs;
  }
}

const SNAPSHOT_EVENTS = {
  snapshotTaken: "created",
  snapshotFailed: "failed",
  snapshotInstalled: "installed",
  snapshotRejected: "rejected",
  sendingSnapshot: "sent",
} as const;

export function classifyRequest(type: string): RequestKind {
  switch (type) {
    case "PutRequest":
    case "PutManyRequest":
    case "DeleteRequest":
    case "SubmitRequest":
      return "write";
    case "GetRequest":
    case "QueryRequest":
      return "read";
    default:
      return "other";
  }
}

interface LogProgress {
  readonly role: string;
  readonly lastLogIndex: number;
  readonly commitIndex: number;
}

/** The entries appended in one iteration. */
interface Batch {
  readonly upTo: number;
  readonly count: number;
  readonly startMs: number;
}

/** Derives a leader's commit latency from its last index and commit index after each iteration. */
class CommitTimer {
  readonly #commits: Histogram;
  readonly #batches = new Fifo<Batch>();
  #lastLogIndex = 0;

  constructor(commits: Histogram) {
    this.#commits = commits;
  }

  /** The acknowledgement that commits an earlier batch arrived just before `startMs`. */
  recordIteration(startMs: number, endMs: number, { role, lastLogIndex, commitIndex }: LogProgress): void {
    if (role !== "leader") {
      while (this.#batches.shift() !== undefined);
    } else if (lastLogIndex > this.#lastLogIndex) {
      this.#batches.push({ upTo: lastLogIndex, count: lastLogIndex - this.#lastLogIndex, startMs });
    }
    this.#lastLogIndex = lastLogIndex;
    for (let batch = this.#batches.first; batch !== undefined; batch = this.#batches.first) {
      if (batch.upTo > commitIndex) return;
      const isSameIteration = batch.startMs === startMs;
      this.#commits.add((isSameIteration ? endMs : startMs) - batch.startMs, batch.count);
      this.#batches.shift();
    }
  }
}
