/**
 * Distributed tracing of writes across the leader and its followers. This observer exists only when tracing
 * is enabled, so other nodes have no overhead.
 *
 * @module
 */
import {
  type ClientRequest,
  decodeTraceParent,
  encodeTraceParent,
  type Entry,
  type PeerMessage,
  type TraceParent,
} from "../../../packraft/mod.ts";
import { lastIndexOf, type NodeId, type RaftView } from "../../raft/mod.ts";
import type { ReplicaObserver } from "../../replica/mod.ts";
import { classifyRequest } from "./node_metrics.ts";

export interface Span extends TraceParent {
  end(): void;
}

export interface Tracer {
  /** Without a parent, the span starts a new trace. */
  startSpan(name: string, attributes: Readonly<Record<string, string | number>>, parent?: TraceParent): Span;
}

/**
 * The number of recent batches whose trace context a leader keeps. A follower that lags by more batches
 * receives the older ones without trace context.
 */
const MAX_RETAINED_TRACES = 64;

export class WriteTracer implements ReplicaObserver<object> {
  readonly #tracer: Tracer;
  readonly #node: NodeId;
  readonly #requests = new Map<object, Span>();
  /** The span of the first write not yet in the log, which represents its whole batch. */
  #write: Span | undefined;
  /** The spans of recent batches, oldest first, for lagging followers. */
  readonly #logged: { readonly index: number; readonly write: Span }[] = [];
  /** The span that covers a follower's handling of traced entries, until they are durable. */
  #followerSpan: Span | undefined;
  #lastLogIndex = 0;
  /** The traced write that is waiting for an fsync. */
  #unsynced: Span | undefined;

  constructor(tracer: Tracer, node: NodeId) {
    this.#tracer = tracer;
    this.#node = node;
  }

  /** The trace context for the envelope of an AppendEntriesRequest. */
  encodeHeaders(entries: readonly Entry[]): Uint8Array | undefined {
    const write = this.#findWriteSpan(entries);
    return write && encodeTraceParent(write);
  }

  onRequest(requester: object, request: ClientRequest): void {
    if (classifyRequest(request.type) === "write") {
      const span = this.#startSpan("drafty write");
      this.#requests.set(requester, span);
      this.#write ??= span;
    }
  }

  onResponse(requester: object): void {
    this.#requests.get(requester)?.end();
    this.#requests.delete(requester);
  }

  onMessage(_message: PeerMessage, headers: Uint8Array | undefined): void {
    const parent = headers && decodeTraceParent(headers);
    if (parent !== undefined) this.#followerSpan ??= this.#startSpan("drafty follow", parent);
  }

  onFlushed({ role, lastLogIndex, log }: RaftView): void {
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
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return undefined;
    const upTo = lastIndexOf(last);
    const logged = this.#logged.find(({ index }) => index >= first.index && index <= upTo);
    return logged?.write ?? (upTo > this.#lastLogIndex ? this.#write : undefined);
  }

  onFsync(): () => void {
    const followerSpan = this.#followerSpan;
    const parent = this.#unsynced ?? followerSpan;
    this.#followerSpan = this.#unsynced = undefined;
    const span = parent && this.#startSpan("drafty fsync", parent);
    return () => {
      span?.end();
      followerSpan?.end();
    };
  }

  #startSpan(name: string, parent?: TraceParent): Span {
    return this.#tracer.startSpan(name, { "drafty.node": this.#node }, parent);
  }
}
