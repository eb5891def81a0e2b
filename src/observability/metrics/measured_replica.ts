/**
 * The replica of a node that is watched: it does the same, and tells {@linkcode NodeMetrics} how long it took.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  type Entry,
  type PeerMessage,
  requestCountOf,
} from "../../../packraft/mod.ts";
import type { NodeId, Speaker } from "../../raft/mod.ts";
import { Replica, type ReplicaOptions, type ReplicaOutput } from "../../replica/mod.ts";
import { measuredStorage } from "./measured_storage.ts";
import { kindOf, type NodeMetrics, type RequestKind } from "./node_metrics.ts";

/** A request whose time is taken. It stands for all of its kind that came in the same turn. */
export interface Timed {
  readonly kind: RequestKind;
  readonly beganMs: number;
  count: number;
}

/** An asker, with a place for the time of its request. */
export interface TimedAsker {
  timed: Timed | undefined;
}

export class MeasuredReplica<Asker extends TimedAsker> extends Replica<Asker> {
  readonly #metrics: NodeMetrics;
  readonly #now: () => number;
  /** When the present turn began, and its first request of each kind. */
  #beganMs: number;
  #timed: Partial<Record<RequestKind, Timed>> = {};
  /** When the oldest write arrived that is not in the log yet, and how many such writes there are. */
  #queuedMs: number | undefined;
  #queuedCount = 0;
  #lastLogIndex = 0;

  constructor(
    metrics: NodeMetrics,
    now: () => number,
    options: ReplicaOptions,
    output: ReplicaOutput<Asker>,
    nowMs: number,
    steadyMs: number,
  ) {
    super(
      { ...options, storage: measuredStorage(options.storage, metrics.syncs, now) },
      {
        ...output,
        respond: (asker, responses) => {
          if (asker.timed !== undefined) this.#noteAnswer(asker.timed);
          noteRefusal(metrics, responses);
          output.respond(asker, responses);
        },
        tell: (event) => {
          metrics.tell(event);
          output.tell(event);
        },
      },
      nowMs,
      steadyMs,
    );
    this.#metrics = metrics;
    this.#now = now;
    this.#beganMs = nowMs;
  }

  override advance(nowMs: number, steadyMs?: number, wallMs?: number): void {
    this.#beganMs = nowMs;
    this.#timed = {};
    super.advance(nowMs, steadyMs, wallMs);
  }

  override receive(from: NodeId, message: PeerMessage, speaker?: Speaker): void {
    if (message.type === "AppendEntriesRequest") this.#metrics.heardLeader(this.#beganMs);
    super.receive(from, message, speaker);
  }

  override request(asker: Asker, request: ClientRequest): void {
    const kind = kindOf(request.type);
    const timed = this.#timed[kind];
    if (timed === undefined) {
      this.#timed[kind] = asker.timed = { kind, beganMs: this.#beganMs, count: requestCountOf(request) };
      if (kind === "write") this.#queuedMs ??= this.#beganMs;
    } else timed.count += requestCountOf(request);
    super.request(asker, request);
  }

  override flush(): void {
    super.flush();
    const view = this.view();
    this.#queuedCount += this.#timed.write?.count ?? 0;
    if (this.#queuedMs !== undefined && (view.role !== "leader" || view.lastLogIndex > this.#lastLogIndex)) {
      // What waits is proposed at the beginning of a flush, all of it or nothing.
      if (view.role === "leader") {
        this.#metrics.queue.add(this.#beganMs - this.#queuedMs, this.#queuedCount);
      }
      this.#queuedMs = undefined;
      this.#queuedCount = 0;
    }
    this.#lastLogIndex = view.lastLogIndex;
    this.#metrics.turned(this.#beganMs, this.#now(), view);
  }

  protected override applyAll(committed: readonly Entry[]): void {
    if (committed.length === 0) return;
    const beganMs = this.#now();
    super.applyAll(committed);
    this.#metrics.applies.add(this.#now() - beganMs);
  }

  #noteAnswer({ kind, beganMs, count }: Timed): void {
    this.#metrics.answers[kind].add(this.#now() - beganMs, count);
  }
}

function noteRefusal(metrics: NodeMetrics, responses: Iterable<ClientResponse>): void {
  if (!Array.isArray(responses)) return;
  const [first] = responses as readonly ClientResponse[];
  if (first?.type === "ErrorResponse") metrics.requestsRefused.add(first.code);
}
