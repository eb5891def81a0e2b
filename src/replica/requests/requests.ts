/**
 * Routes client requests, and the Raft core's decisions about them, to the write, read and cluster handlers.
 * Requests about this node get an immediate response.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, MachineField } from "../../../packraft/mod.ts";
import type { Accepted, Rejected } from "../../raft/mod.ts";
import { ClusterRequests } from "./cluster_requests.ts";
import { openWatchStream, WatchStream } from "./watch_stream.ts";
import { ReadRequests } from "./read_requests.ts";
import {
  behindBecauseOfDisk,
  busy,
  hello,
  machineMismatch,
  noConsole,
  notLeader,
  rejectionResponse,
  rejoining,
  shuttingDown,
} from "./responses.ts";
import type { PendingRequestInfo } from "./pending_writes.ts";
import { WriteRequests } from "./write_requests.ts";
import type { ReplicaState } from "../state.ts";

/**
 * How stale a leaderless node's state may get, in election timeouts, before it ends its watches so that their
 * clients switch nodes. It is long enough for a normal election, so that a leader change alone does not
 * disconnect watchers.
 */
const HANDOVER_ELECTION_TIMEOUTS = 3;

export class Requests<Requester> {
  readonly writes: WriteRequests<Requester>;
  readonly reads: ReadRequests<Requester>;
  readonly cluster: ClusterRequests<Requester>;
  readonly #state: ReplicaState<Requester>;
  readonly #streams = new Set<WatchStream>();
  #observerCount = 0;
  #wasIsolated = false;

  constructor(state: ReplicaState<Requester>) {
    this.#state = state;
    this.writes = new WriteRequests(state);
    this.reads = new ReadRequests(state);
    this.cluster = new ClusterRequests(state);
  }

  /** The caller may reuse the request's buffers after this returns. */
  handle(
    requester: Requester,
    request: Exclude<ClientRequest, { type: "StatusRequest" | "SnapshotRequest" }>,
  ): void {
    switch (request.type) {
      case "ForwardRequest": // addressed to this node itself, so it is handled like a ping
      case "PingRequest": {
        const { id, role, leader } = this.#state.raft.view();
        return this.#state.respond(requester, [{ type: "PingResponse", node: id, role, leader }]);
      }
      case "HelloRequest":
        return this.#state.respond(requester, [
          hello(
            this.#state.options.clusterId,
            this.#state.raft.view().id,
            this.#state.raft.committedConfiguration,
          ),
        ]);
      case "ConsentRequest": {
        const isAccepted = this.#state.raft.view().question?.id === request.questionId;
        if (isAccepted) this.#state.raft.step({ kind: "consent", id: request.questionId });
        return this.#state.respond(requester, [{ type: "ConsentResponse", isAccepted }]);
      }
      case "ConsoleRequest":
        // A node with a console handles these requests before they get here.
        return this.#state.respond(requester, [noConsole()]);
      case "SubscribeRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.#subscribe(requester, request.query.slice());
      case "UnsubscribeRequest":
        // Only acknowledge: the client listener has already closed the subscription.
        return this.#state.respond(requester, [{ type: "UnsubscribeResponse" }]);
      case "PutRequest":
      case "PutManyRequest":
      case "DeleteRequest":
        return this.writes.handle(requester, request, this.#checkAdmission());
      case "SubmitRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.writes.handle(requester, request, this.#checkAdmission());
      case "QueryRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.reads.handle(requester, request, this.#checkAdmission());
      case "GetRequest":
      case "BackupRequest":
        return this.reads.handle(requester, request, this.#checkAdmission());
      case "MembersRequest":
      case "ChangeMembersRequest":
      case "TransferRequest":
        return this.cluster.handle(requester, request, this.#checkAdmission());
      default:
        request satisfies never;
    }
  }

  /** Lists the pending requests. Writes come first, in log order. */
  *pending(): Generator<PendingRequestInfo<Requester>> {
    for (const handler of [this.writes, this.reads, this.cluster]) yield* handler.pending();
  }

  /**
   * Wakes idle subscriptions when the node becomes isolated, so that they fail and their clients switch
   * nodes.
   */
  handOverWatchersIfIsolated(): void {
    const isIsolated = this.#streams.size > 0 && this.#isIsolated();
    if (isIsolated && !this.#wasIsolated) this.#streams.forEach((stream) => stream.wake());
    this.#wasIsolated = isIsolated;
  }

  countObservers(delta: 1 | -1): void {
    this.#state.raft.step({ kind: "watched", isWatched: (this.#observerCount += delta) > 0 });
  }

  /** Fails pending requests. */
  stop(): void {
    for (const handler of [this.writes, this.reads, this.cluster]) handler.stop();
  }

  accepted(accepted: Accepted): void {
    const writes = this.writes.take(accepted.token) ?? this.cluster.takeAsWrites(accepted.token);
    if (writes !== undefined) this.writes.accepted(writes, accepted, this.#state.raft.nowMs);
  }

  rejected(rejected: Rejected): void {
    const { token } = rejected;
    const requesters = this.writes.take(token)?.requesters ?? this.reads.take(token) ??
      this.cluster.takeRejected(rejected);
    const view = this.#state.raft.view();
    const response = rejectionResponse(rejected) ?? notLeader(view, this.#state.raft.addressOf(view.leader));
    for (const requester of requesters) this.#state.respond(requester, [response]);
  }

  readable(token: number): void {
    if (!this.reads.readable(token)) this.cluster.readable(token);
  }

  /**
   * Subscribes to the local state. A client that must observe earlier writes does a linearizable read first.
   */
  #subscribe(requester: Requester, query: Uint8Array): void {
    if (this.#state.isStopping) return this.#state.respond(requester, [shuttingDown("notDone")]);
    if (this.#state.raft.view().role === "rejoining") {
      return this.#state.respond(requester, [rejoining(this.#state.raft.view())]);
    }
    if (this.#state.serving.cannotServe) return this.#state.respond(requester, [behindBecauseOfDisk()]);
    const stream = openWatchStream(this.#state.store, query, () => this.#isIsolated());
    if (!(stream instanceof WatchStream)) return this.#state.respond(requester, [stream]);
    this.#streams.add(stream);
    this.countObservers(1);
    stream.onClose = () => {
      this.#streams.delete(stream);
      this.countObservers(-1);
    };
    const { output, respond } = this.#state;
    if (output.subscribed === undefined) respond(requester, [stream.close()]);
    else output.subscribed(requester, stream);
  }

  /**
   * Whether this node's watchers should move to another node: it is out of sync, cannot serve, or has no
   * leader and stale state. A node that lags but still has a leader gets more time, because it may be working
   * through a burst of writes.
   */
  #isIsolated(): boolean {
    const { isOutOfSync, leader, ageMs = Infinity, electionTimeoutMs } = this.#state.raft.view();
    return isOutOfSync || this.#state.serving.cannotServe ||
      (leader === 0 && ageMs > HANDOVER_ELECTION_TIMEOUTS * electionTimeoutMs);
  }

  /** Rejects a request meant for another state machine, whose bytes this one would misinterpret. */
  #rejectIfWrongMachine(requester: Requester, { machine: wanted }: MachineField): boolean {
    const { name } = this.#state.store.machine;
    if (wanted === undefined || wanted === name) return false;
    this.#state.respond(requester, [machineMismatch(name, wanted)]);
    return true;
  }

  /**
   * Returns the rejection for a request that would have to wait, if the node is stopping or has too many
   * pending requests.
   */
  #checkAdmission(): ClientResponse | undefined {
    if (this.#state.isStopping) return shuttingDown("notDone");
    const maxPending = this.#state.options.maxPendingRequests;
    return this.writes.size + this.reads.size + this.cluster.size >= maxPending
      ? busy(maxPending)
      : undefined;
  }
}
