/**
 * Follows writes through the nodes, for tools that show such traces: what the leader did, and what each follower did for it.
 *
 * Only a node that somebody traces has this replica. The others do not pay for it.
 *
 * @module
 */
import {
  type ClientRequest,
  encodeTraceParent,
  type Entry,
  type PeerEnvelope,
  type PeerMessage,
  type TraceParent,
  traceParentIn,
} from "../../../packraft/mod.ts";
import { lastIndexOf, type NodeId, type Speaker } from "../../raft/mod.ts";
import type { ReplicaOptions, ReplicaOutput } from "../../replica/mod.ts";
import type { DurableStorage } from "../../storage/mod.ts";
import { MeasuredReplica, type TimedAsker } from "./measured_replica.ts";
import { StorageWithSync } from "./measured_storage.ts";
import { kindOf, type NodeMetrics } from "./node_metrics.ts";

/** A step of a trace that has begun. */
export interface Span extends TraceParent {
  end(): void;
}

export interface Tracer {
  /** Begins a step; without a parent also a trace. */
  begin(name: string, attributes: Readonly<Record<string, string | number>>, parent?: TraceParent): Span;
}

/** The headers of the message that is being sent. */
export interface Outgoing {
  headers: Uint8Array | undefined;
}

export interface Tracing {
  readonly tracer: Tracer;
  readonly outgoing: Outgoing;
}

/** A follower that is further behind than so many batches gets their writes without a trace. */
const KEPT_TRACES = 64;

export class TracedReplica<Asker extends TimedAsker> extends MeasuredReplica<Asker> {
  readonly #tracer: Tracer;
  readonly #node: NodeId;
  readonly #requests = new Map<Asker, Span>();
  /** The first of the writes that are not in the log yet: it stands for all that travel with it. */
  #write: Span | undefined;
  /** The traces of the last batches, the oldest first, for followers that get them late. */
  readonly #logged: { readonly index: number; readonly write: Span }[] = [];
  /** What this node does for a leader in the present turn. */
  #following: Span | undefined;
  #endOfLog = 0;

  constructor(
    { tracer, outgoing }: Tracing,
    metrics: NodeMetrics,
    now: () => number,
    options: ReplicaOptions,
    output: ReplicaOutput<Asker>,
    nowMs: number,
    steadyMs: number,
  ) {
    const { storage } = options;
    super(
      metrics,
      now,
      { ...options, storage: new StorageWithSync(storage, () => this.#sync(storage)) },
      {
        ...output,
        send: (to, message) => {
          const write = message.type === "AppendEntriesRequest" ? this.#writeIn(message.entries) : undefined;
          outgoing.headers = write && encodeTraceParent(write);
          output.send(to, message);
          outgoing.headers = undefined;
        },
        respond: (asker, responses) => {
          this.#requests.get(asker)?.end();
          this.#requests.delete(asker);
          output.respond(asker, responses);
        },
      },
      nowMs,
      steadyMs,
    );
    this.#tracer = tracer;
    this.#node = options.raft.id;
  }

  override request(asker: Asker, request: ClientRequest): void {
    if (kindOf(request.type) === "write") {
      const span = this.#begin("drafty write");
      this.#requests.set(asker, span);
      this.#write ??= span;
    }
    super.request(asker, request);
  }

  override receive(from: NodeId, message: PeerMessage, speaker: Speaker & Partial<PeerEnvelope> = {}): void {
    const parent = speaker.headers && traceParentIn(speaker.headers);
    if (parent !== undefined) this.#following ??= this.#begin("drafty follow", parent);
    super.receive(from, message, speaker);
  }

  override flush(): void {
    super.flush();
    const { role, lastLogIndex } = this.view();
    if (role !== "leader") {
      this.#write = undefined;
      this.#logged.length = 0;
    } else if (lastLogIndex > this.#endOfLog && this.#write !== undefined) {
      if (this.#logged.push({ index: lastLogIndex, write: this.#write }) > KEPT_TRACES) this.#logged.shift();
      this.#write = undefined;
    }
    this.#endOfLog = lastLogIndex;
    this.#following?.end();
    this.#following = undefined;
  }

  /** The first traced write among these entries. */
  #writeIn(entries: readonly Entry[]): Span | undefined {
    const [first, last] = [entries[0], entries.at(-1)];
    if (first === undefined || last === undefined) return undefined;
    const upTo = lastIndexOf(last);
    const logged = this.#logged.find(({ index }) => index >= first.index && index <= upTo);
    return logged?.write ?? (upTo > this.#endOfLog ? this.#write : undefined);
  }

  #sync(storage: DurableStorage): void {
    const parent = this.#write ?? this.#following;
    const span = parent && this.#begin("drafty sync", parent);
    storage.sync();
    span?.end();
  }

  #begin(name: string, parent?: TraceParent): Span {
    return this.#tracer.begin(name, { "drafty.node": this.#node }, parent);
  }
}
