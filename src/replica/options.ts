/**
 * A replica's options and output callbacks.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, Entry, PeerMessage } from "../../packraft/mod.ts";
import type { Principal, ReplicatedState, WriteResult } from "../state_machine/mod.ts";
import type { LogPosition, NodeId, RaftOptions, RaftView } from "../raft/mod.ts";
import type { DurableStorage } from "../storage/mod.ts";
import type { ReplicaEvent } from "./events.ts";
import type { WatchStream } from "./requests/watch_stream.ts";
import type { HostInfo } from "./requests/responses.ts";
import type { DiskOutput } from "./disk_tasks.ts";

export interface ReplicaOptions<State extends ReplicatedState = ReplicatedState> {
  /**
   * The Raft core's options. Their `configuration` is the initial one, or a later one that is known to be
   * committed.
   */
  readonly raft: RaftOptions;
  readonly storage: DurableStorage;
  /** Reported to joining nodes so that they can verify the cluster. */
  readonly clusterId: string;
  /** The state machine and its replicated metadata, as restored from storage. */
  readonly store: State;
  /** Requests beyond this limit are rejected as `busy`. */
  readonly maxPendingRequests: number;
  /**
   * The limit on write batches in flight on a fast network. Writes that arrive meanwhile form the next batch.
   */
  readonly maxUncommittedBatches: number;
  /** A leader proposes nothing more while this many bytes of entries wait for its disk. */
  readonly maxUnwrittenBytes?: number;
  /** The memory for a follower's unapplied entries, given the size of its state (`backlog.ts`). */
  readonly getMaxUnappliedBytes?: (stateBytes: number) => number;
  /** The limit on commands proposed or applied as one batch. Defaults to 512. */
  readonly maxBatchCommands?: number;
  /** How long a batch, or a slice of a long command, should take to apply. Unlimited by default. */
  readonly applyStepMs?: number;
  /** The minimum log growth that triggers a snapshot. */
  readonly snapshotAfterBytes: number;
  /** This node's storage quota, if it has one. */
  readonly quotaBytes?: number | undefined;
  /** The payload size of one InstallSnapshot message. */
  readonly snapshotChunkBytes: number;
  /** Returns process and host information for status reports. */
  readonly hostInfo?: () => HostInfo;
}

/** Sees what a replica does, for metrics or tracing, and changes nothing. */
export interface ReplicaObserver<Requester> {
  /** Called at the start of an event loop iteration, which ends with `onFlushed`. */
  onAdvance?(nowMs: number): void;
  onMessage(message: PeerMessage, headers: Uint8Array | undefined): void;
  onRequest(requester: Requester, request: ClientRequest): void;
  /**
   * Called with the responses to a request before they are delivered. It must not iterate over lazy
   * responses, which would consume them.
   */
  onResponse(requester: Requester, responses: Iterable<ClientResponse>): void;
  onEvent?(event: ReplicaEvent): void;
  /** An entry, or a slice of one, was applied. */
  onApplied?(durationMs: number): void;
  /**
   * Called when an fsync of the log starts. The function that it returns is called when the fsync has
   * succeeded.
   */
  onFsync(): () => void;
  onFlushed(view: RaftView): void;
}

/**
 * The callbacks through which a replica sends messages, responds and reports events. The replica calls them
 * synchronously, so they must not re-enter it.
 */
export interface ReplicaOutput<Requester> extends DiskOutput {
  readonly observers?: readonly ReplicaObserver<Requester>[];
  send(to: NodeId, message: PeerMessage): void;
  /**
   * Delivers the result of a request: an array with one response, or a lazy iterable of pages. Encode or copy
   * each response immediately, because the next write may overwrite its bytes.
   *
   * In a node, `ClientListener.completeRequest` releases the request's memory budget, `ClientSession.respond`
   * encodes the response, and `Connection.flush` writes it to the socket.
   */
  readonly respond: (requester: Requester, responses: Iterable<ClientResponse>) => void;
  /**
   * Hands over a new subscription's stream, which either side may close. If this is absent, subscriptions
   * close immediately.
   */
  subscribed?(requester: Requester, stream: WatchStream): void;
  emit(event: ReplicaEvent): void;
  /** Whether the scheduler has time for another step. If not, `nextWakeMs` asks for another flush. */
  hasTime?(): boolean;
  /** The current time in milliseconds, which keeps advancing within an iteration. */
  now?(): number;
  /** The authenticated identity behind a request, which is logged with its commands. */
  principal?(requester: Requester): Principal | undefined;
  /** Called for each applied index of `entry`. Only commands have a result. */
  applied?(entry: Entry, index: number, result: WriteResult | undefined): void;
  /** Called before each flush while the log is replayed from disk after a restart. */
  replaying?(): void;
  /** Called after the store is restored from a peer's snapshot. */
  installed?(position: LogPosition): void;
}
