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

/**
 * The start time for measuring request latency, shared by all requests of one kind that arrived in the same
 * event loop iteration.
 */
export interface RequestTiming {
  readonly kind: RequestKind;
  readonly startMs: number;
  /** How many of the requests that share this timing have succeeded in the current event loop iteration. */
  servedCount: number;
}

export interface TimedRequester {
  timed: RequestTiming | undefined;
  /**
   * Whether the request's latency and outcome are recorded by the node that the client called, instead of by
   * the replica that handles it. Set for the HTTP APIs, whose writes may be forwarded or attempted twice, and
   * whose reads never reach the replica.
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
   * The latencies of successful requests, by kind. Each request counts once, at the node that served the
   * client, so these histograms also give the throughput.
   */
  readonly latencies: Readonly<Record<RequestKind, Histogram>> = {
    read: new Histogram(),
    write: new Histogram(),
    other: new Histogram(),
  };
  /**
   * The durations of failed requests. They are kept apart from `latencies` because without a quorum, clients
   * retry and are rejected quickly, which would look like a fast cluster.
   */
  readonly failures = new Histogram();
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
  /**
   * The timings of the requests that succeeded in this event loop iteration. Their latencies are recorded
   * when the iteration ends, which saves reading the clock for each response.
   */
  readonly #served: RequestTiming[] = [];
  /** The arrival time of the oldest write that has not been proposed yet. */
  #queuedMs: number | undefined;
  #queuedCount = 0;
  #lastLogIndex = 0;

  constructor(options: NodeMetricsOptions) {
    this.#options = options;
    const latencies = { read: this.latencies.read, write: this.latencies.write };
    const { commits, failures } = this;
    this.recent = new RecentMetrics({ latencies, commits, failures, wallMs: options.wallNow });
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
    if (kind === "write") {
      this.#queuedMs ??= this.#startMs;
      this.#queuedCount += countRequests(request);
    }
    if (requester.isTimedByService) return;
    this.#timed[kind] ??= { kind, startMs: this.#startMs, servedCount: 0 };
    requester.timed = this.#timed[kind];
  }

  onResponse({ timed }: TimedRequester, responses: Iterable<ClientResponse>): void {
    if (timed === undefined) return;
    const first: ClientResponse | undefined = Array.isArray(responses) ? responses[0] : undefined;
    if (first?.type === "ErrorResponse") {
      return this.recordFailure(first.code, this.#options.now() - timed.startMs);
    }
    const count = countServed(first);
    if (count === 0) return;
    if (timed.servedCount === 0) this.#served.push(timed);
    timed.servedCount += count;
  }

  /** Records a request of any API whose client gets an error. `code` must not come from input. */
  recordFailure(code: string, durationMs: number): void {
    this.requestsFailed.add(code);
    this.failures.add(durationMs);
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
    for (let timed = this.#served.pop(); timed !== undefined; timed = this.#served.pop()) {
      this.latencies[timed.kind].add(endMs - timed.startMs, timed.servedCount);
      timed.servedCount = 0;
    }
    if (this.#queuedMs !== undefined && (log.role !== "leader" || log.lastLogIndex > this.#lastLogIndex)) {
      // On a leader, a longer log means that this flush proposed the queued writes. A flush proposes all of
      // them or none, so record the queueing time for all.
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
    // Record how long the node was without a leader, except for the time before its first leader.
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

/**
 * The number of requests that a response counts as served. A redirect does not count, nor does a batched put
 * that had no effect: the client sends those again, and they are counted then.
 */
function countServed(response: ClientResponse | undefined): number {
  if (response?.type === "RedirectResponse") return 0;
  if (response?.type !== "PutManyResponse") return 1;
  return response.indexes.reduce((count, index) => index > 0 ? count + 1 : count, 0);
}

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

  /**
   * Records the entries that a leader appended in one event loop iteration, and the latency of those now
   * committed. A batch from an earlier iteration counts as committed at `startMs`, because the
   * acknowledgement that commits it arrived just before.
   */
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
