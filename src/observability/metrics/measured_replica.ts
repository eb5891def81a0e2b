/**
 * A replica that records its latencies in {@linkcode NodeMetrics}.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  countRequests,
  type Entry,
  type PeerMessage,
} from "../../../packraft/mod.ts";
import type { NodeId, SenderInfo } from "../../raft/mod.ts";
import { Replica, type ReplicaOptions, type ReplicaOutput } from "../../replica/mod.ts";
import { measuredStorage } from "./measured_storage.ts";
import { classifyRequest, type NodeMetrics, type RequestKind } from "./node_metrics.ts";

/** One timed request, which represents all requests of its kind from the same event loop iteration. */
export interface RequestTiming {
  readonly kind: RequestKind;
  readonly startMs: number;
  count: number;
}

export interface TimedRequester {
  timed: RequestTiming | undefined;
}

export class MeasuredReplica<Requester extends TimedRequester> extends Replica<Requester> {
  readonly #metrics: NodeMetrics;
  readonly #now: () => number;
  /** The start of the current iteration. */
  #startMs: number;
  #timed: Partial<Record<RequestKind, RequestTiming>> = {};
  /** The arrival time of the oldest write that has not been proposed yet. */
  #queuedMs: number | undefined;
  #queuedCount = 0;
  #lastLogIndex = 0;

  constructor(
    metrics: NodeMetrics,
    now: () => number,
    options: ReplicaOptions,
    output: ReplicaOutput<Requester>,
    nowMs: number,
    monotonicMs: number,
  ) {
    super(
      { ...options, storage: measuredStorage(options.storage, metrics.fsyncs, now) },
      {
        ...output,
        respond: (requester, responses) => {
          if (requester.timed !== undefined) this.#recordLatency(requester.timed);
          countError(metrics, responses);
          output.respond(requester, responses);
        },
        emit: (event) => {
          metrics.recordEvent(event);
          output.emit(event);
        },
      },
      nowMs,
      monotonicMs,
    );
    this.#metrics = metrics;
    this.#now = now;
    this.#startMs = nowMs;
  }

  override advance(nowMs: number, monotonicMs?: number, wallMs?: number): void {
    this.#startMs = nowMs;
    this.#timed = {};
    super.advance(nowMs, monotonicMs, wallMs);
  }

  override receive(from: NodeId, message: PeerMessage, speaker?: SenderInfo): void {
    if (message.type === "AppendEntriesRequest") this.#metrics.recordLeaderContact(this.#startMs);
    super.receive(from, message, speaker);
  }

  override request(requester: Requester, request: ClientRequest): void {
    const kind = classifyRequest(request.type);
    const timed = this.#timed[kind];
    if (timed === undefined) {
      this.#timed[kind] = requester.timed = { kind, startMs: this.#startMs, count: countRequests(request) };
      if (kind === "write") this.#queuedMs ??= this.#startMs;
    } else timed.count += countRequests(request);
    super.request(requester, request);
  }

  override flush(): void {
    super.flush();
    const view = this.view();
    this.#queuedCount += this.#timed.write?.count ?? 0;
    if (this.#queuedMs !== undefined && (view.role !== "leader" || view.lastLogIndex > this.#lastLogIndex)) {
      // A flush proposes either all queued writes or none.
      if (view.role === "leader") {
        this.#metrics.queue.add(this.#startMs - this.#queuedMs, this.#queuedCount);
      }
      this.#queuedMs = undefined;
      this.#queuedCount = 0;
    }
    this.#lastLogIndex = view.lastLogIndex;
    this.#metrics.recordIteration(this.#startMs, this.#now(), view);
  }

  protected override applySlice(entry: Entry): void {
    const startMs = this.#now();
    super.applySlice(entry);
    this.#metrics.applies.add(this.#now() - startMs);
  }

  #recordLatency({ kind, startMs, count }: RequestTiming): void {
    this.#metrics.latencies[kind].add(this.#now() - startMs, count);
  }
}

function countError(metrics: NodeMetrics, responses: Iterable<ClientResponse>): void {
  if (!Array.isArray(responses)) return;
  const [first] = responses as readonly ClientResponse[];
  if (first?.type === "ErrorResponse") metrics.requestsFailed.add(first.code);
}
