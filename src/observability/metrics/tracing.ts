/**
 * Distributed tracing of writes across the leader and its followers. This subclass is used only when tracing
 * is enabled, so other nodes have no overhead.
 *
 * @module
 */
import {
  type ClientRequest,
  decodeTraceParent,
  encodeTraceParent,
  type Entry,
  type PeerEnvelope,
  type PeerMessage,
  type TraceParent,
} from "../../../packraft/mod.ts";
import { lastIndexOf, type NodeId, type SenderInfo } from "../../raft/mod.ts";
import type { ReplicaOptions, ReplicaOutput } from "../../replica/mod.ts";
import type { DiskTask, DurableStorage } from "../../storage/mod.ts";
import { MeasuredReplica, type TimedRequester } from "./measured_replica.ts";
import { StorageWithSync } from "./measured_storage.ts";
import { classifyRequest, type NodeMetrics } from "./node_metrics.ts";

export interface Span extends TraceParent {
  end(): void;
}

export interface Tracer {
  /** Without a parent, the span starts a new trace. */
  startSpan(name: string, attributes: Readonly<Record<string, string | number>>, parent?: TraceParent): Span;
}

/** Passes the trace headers of the message being sent to the transport. */
export interface Outgoing {
  headers: Uint8Array | undefined;
}

export interface Tracing {
  readonly tracer: Tracer;
  readonly outgoing: Outgoing;
}

/** A follower that lags by more batches than this receives them without trace context. */
const MAX_RETAINED_TRACES = 64;

export class TracedReplica<Requester extends TimedRequester> extends MeasuredReplica<Requester> {
  readonly #tracer: Tracer;
  readonly #node: NodeId;
  readonly #requests = new Map<Requester, Span>();
  /** The span of the first write not yet in the log, which represents its whole batch. */
  #write: Span | undefined;
  /** The spans of recent batches, oldest first, for lagging followers. */
  readonly #logged: { readonly index: number; readonly write: Span }[] = [];
  /** Covers a follower's work in the current iteration. */
  #followerSpan: Span | undefined;
  #lastLogIndex = 0;
  /** The traced write that is waiting for an fsync. */
  #unsynced: Span | undefined;

  constructor(
    { tracer, outgoing }: Tracing,
    metrics: NodeMetrics,
    now: () => number,
    options: ReplicaOptions,
    output: ReplicaOutput<Requester>,
    nowMs: number,
    monotonicMs: number,
  ) {
    const { storage } = options;
    super(
      metrics,
      now,
      { ...options, storage: new StorageWithSync(storage, () => this.#sync(storage)) },
      {
        ...output,
        send: (to, message) => {
          const write = message.type === "AppendEntriesRequest"
            ? this.#findWriteSpan(message.entries)
            : undefined;
          outgoing.headers = write && encodeTraceParent(write);
          output.send(to, message);
          outgoing.headers = undefined;
        },
        respond: (requester, responses) => {
          this.#requests.get(requester)?.end();
          this.#requests.delete(requester);
          output.respond(requester, responses);
        },
      },
      nowMs,
      monotonicMs,
    );
    this.#tracer = tracer;
    this.#node = options.raft.id;
  }

  override request(requester: Requester, request: ClientRequest): void {
    if (classifyRequest(request.type) === "write") {
      const span = this.#startSpan("drafty write");
      this.#requests.set(requester, span);
      this.#write ??= span;
    }
    super.request(requester, request);
  }

  override receive(
    from: NodeId,
    message: PeerMessage,
    speaker: SenderInfo & Partial<PeerEnvelope> = {},
  ): void {
    const parent = speaker.headers && decodeTraceParent(speaker.headers);
    if (parent !== undefined) this.#followerSpan ??= this.#startSpan("drafty follow", parent);
    super.receive(from, message, speaker);
  }

  override flush(): void {
    super.flush();
    const { role, lastLogIndex, log } = this.view();
    if (role !== "leader") {
      this.#write = undefined;
      this.#logged.length = 0;
    } else if (lastLogIndex > this.#lastLogIndex && this.#write !== undefined) {
      if (this.#logged.push({ index: lastLogIndex, write: this.#write }) > MAX_RETAINED_TRACES) {
        this.#logged.shift();
      }
      this.#unsynced ??= this.#write;
      this.#write = undefined;
    }
    this.#lastLogIndex = lastLogIndex;
    if (log.durableIndex >= lastLogIndex) {
      this.#followerSpan?.end();
      this.#followerSpan = this.#unsynced = undefined;
    }
  }

  /** The first traced write among these entries. */
  #findWriteSpan(entries: readonly Entry[]): Span | undefined {
    const [first, last] = [entries[0], entries.at(-1)];
    if (first === undefined || last === undefined) return undefined;
    const upTo = lastIndexOf(last);
    const logged = this.#logged.find(({ index }) => index >= first.index && index <= upTo);
    return logged?.write ?? (upTo > this.#lastLogIndex ? this.#write : undefined);
  }

  *#sync(storage: DurableStorage): DiskTask {
    const followerSpan = this.#followerSpan;
    const parent = this.#unsynced ?? followerSpan;
    this.#followerSpan = this.#unsynced = undefined;
    const span = parent && this.#startSpan("drafty fsync", parent);
    yield* storage.sync();
    span?.end();
    followerSpan?.end();
  }

  #startSpan(name: string, parent?: TraceParent): Span {
    return this.#tracer.startSpan(name, { "drafty.node": this.#node }, parent);
  }
}
