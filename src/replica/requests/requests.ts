/**
 * Routes client requests, and the Raft core's decisions about them, to the write, read and cluster handlers.
 * Requests about this node get an immediate response.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf, MachineField } from "../../../packraft/mod.ts";
import {
  type Accepted,
  createRoleReason,
  type RaftEvent,
  type RaftServer,
  type Rejected,
} from "../../raft/mod.ts";
import type { RequestContext } from "./request_context.ts";
import { ClusterRequests } from "./cluster_requests.ts";
import { buildStatus, leaderWarnings, type Timings } from "./status.ts";
import { openWatchStream, WatchStream } from "./watch_stream.ts";
import { ReadRequests } from "./read_requests.ts";
import {
  behindBecauseOfDisk,
  busy,
  hello,
  type HostInfo,
  machineMismatch,
  noConsole,
  notLeader,
  rejectionResponse,
  rejoining,
  shuttingDown,
} from "./responses.ts";
import type { PendingRequestInfo } from "./pending_writes.ts";
import { WriteRequests } from "./write_requests.ts";

/** Long enough for a normal election, so that a leader change alone does not disconnect watchers. */
const HANDOVER_ELECTION_TIMEOUTS = 3;

export interface RequestsOptions<Requester>
  extends Omit<RequestContext<Requester>, "nextToken" | "checkAdmission"> {
  /** Requests beyond this limit are rejected as `busy`. */
  readonly maxPending: number;
  /** With this many batches in flight, new writes accumulate until one commits. */
  readonly maxUncommittedBatches: number;
  readonly hasTime: () => boolean;
  readonly hostInfo: () => HostInfo;
  readonly timings: () => Timings;
  readonly warnings: () => readonly string[];
  readonly requestSnapshot: (requester: Requester) => void;
  readonly subscribed: (requester: Requester, stream: WatchStream) => void;
}

export class Requests<Requester> {
  readonly writes: WriteRequests<Requester>;
  readonly reads: ReadRequests<Requester>;
  readonly cluster: ClusterRequests<Requester>;
  readonly #options: RequestsOptions<Requester>;
  readonly #raft: RaftServer;
  /**
   * The reason for the last role change. Its time uses Raft's clock, like the other times in status reports.
   */
  #roleReason = createRoleReason("started");
  #roleSinceMs: number;
  #nextToken = 1;
  readonly #streams = new Set<WatchStream>();
  #observerCount = 0;
  #wasIsolated = false;
  #isStopping = false;

  constructor(options: RequestsOptions<Requester>) {
    this.#options = options;
    this.#raft = options.raft;
    this.#roleSinceMs = this.#raft.nowMs;
    const context = {
      ...options,
      nextToken: () => this.#nextToken++,
      checkAdmission: () => this.#checkAdmission(),
    };
    this.writes = new WriteRequests(context, options.maxUncommittedBatches);
    this.reads = new ReadRequests(context, options.hasTime);
    this.cluster = new ClusterRequests(context);
  }

  /** The caller may reuse the request's buffers after this returns. */
  handle(requester: Requester, request: ClientRequest): void {
    switch (request.type) {
      case "ForwardRequest": // the connection ends at this node
      case "PingRequest": {
        const { id, role, leader } = this.#raft.view();
        return this.#options.respond(requester, [{ type: "PingResponse", node: id, role, leader }]);
      }
      case "HelloRequest":
        return this.#options.respond(requester, [
          hello(this.#options.clusterId, this.#raft.view().id, this.#raft.committedConfiguration),
        ]);
      case "SnapshotRequest":
        if (this.#isStopping) return this.#options.respond(requester, [shuttingDown("notDone")]);
        return this.#options.requestSnapshot(requester);
      case "StatusRequest":
        return this.#options.respond(requester, [this.status()]);
      case "ConsoleRequest":
        return this.#options.respond(requester, [noConsole()]); // a node with a console intercepts these
      case "SubscribeRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.#subscribe(requester, request.query.slice());
      case "UnsubscribeRequest":
        return this.#options.respond(requester, [{ type: "UnsubscribeResponse" }]); // normally intercepted by the node
      case "PutRequest":
      case "PutManyRequest":
      case "DeleteRequest":
        return this.writes.handle(requester, request);
      case "SubmitRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.writes.handle(requester, request);
      case "QueryRequest":
        if (this.#rejectIfWrongMachine(requester, request)) return;
        return this.reads.handle(requester, request);
      case "GetRequest":
      case "DataRequest":
      case "BackupRequest":
        return this.reads.handle(requester, request);
      case "MembersRequest":
      case "ChangeMembersRequest":
      case "TransferRequest":
        return this.cluster.handle(requester, request);
    }
  }

  /** The status report, without the activity lists, which the node adds. */
  status(): ClientResponseOf<"StatusResponse"> {
    const { store, clusterId, hostInfo } = this.#options;
    const host = hostInfo();
    return buildStatus(this.#raft.view(), {
      store,
      clusterId,
      host,
      roleReason: this.#roleReason,
      roleSinceMs: this.#roleSinceMs,
      writeBlock: this.#options.writeBlock(),
      timings: this.#options.timings(),
      warnings: [
        ...host.warnings,
        ...this.#options.warnings(),
        ...leaderWarnings(this.#raft, store),
      ],
      oldestWrite: this.writes.oldest,
      waitingWrites: this.writes.size,
    });
  }

  /** Writes come first, in log order. */
  *pending(): Generator<PendingRequestInfo<Requester>> {
    for (const handler of [this.writes, this.reads, this.cluster]) yield* handler.pending();
  }

  /** Wakes idle subscriptions when the node becomes isolated, so that they fail and their clients switch nodes. */
  handOverWatchersIfIsolated(): void {
    const isIsolated = this.#streams.size > 0 && this.#isIsolated();
    if (isIsolated && !this.#wasIsolated) this.#streams.forEach((stream) => stream.wake());
    this.#wasIsolated = isIsolated;
  }

  countObservers(delta: 1 | -1): void {
    this.#raft.step({ kind: "watched", isWatched: (this.#observerCount += delta) > 0 });
  }

  /** Fails pending requests and rejects new ones. */
  stop(): void {
    this.#isStopping = true;
    for (const handler of [this.writes, this.reads, this.cluster]) handler.stop();
  }

  accepted(accepted: Accepted): void {
    const writes = this.writes.take(accepted.token) ?? this.cluster.takeAsWrites(accepted.token);
    if (writes !== undefined) this.writes.accepted(writes, accepted, this.#raft.nowMs);
  }

  rejected(rejected: Rejected): void {
    const { token } = rejected;
    const requesters = this.writes.take(token)?.requesters ?? this.reads.take(token) ??
      this.cluster.takeRejected(rejected);
    const view = this.#raft.view();
    const response = rejectionResponse(rejected) ?? notLeader(view, this.#raft.addressOf(view.leader));
    for (const requester of requesters) this.#options.respond(requester, [response]);
  }

  readable(token: number): void {
    if (!this.reads.readable(token)) this.cluster.readable(token);
  }

  onRoleChange({ from, reason }: Extract<RaftEvent, { kind: "role" }>): void {
    this.#roleReason = reason;
    this.#roleSinceMs = this.#raft.nowMs;
    if (from === "leader") this.writes.onLeadershipLost();
  }

  /**
   * Subscribes to the local state. A client that must observe earlier writes does a linearizable read first.
   */
  #subscribe(requester: Requester, query: Uint8Array): void {
    if (this.#isStopping) return this.#options.respond(requester, [shuttingDown("notDone")]);
    if (this.#raft.view().role === "rejoining") {
      return this.#options.respond(requester, [rejoining(this.#raft.view())]);
    }
    if (this.#options.cannotServe()) return this.#options.respond(requester, [behindBecauseOfDisk()]);
    const stream = openWatchStream(this.#options.store, query, () => this.#isIsolated());
    if (!(stream instanceof WatchStream)) return this.#options.respond(requester, [stream]);
    this.#streams.add(stream);
    this.countObservers(1);
    stream.onClose = () => {
      this.#streams.delete(stream);
      this.countObservers(-1);
    };
    this.#options.subscribed(requester, stream);
  }

  /** A node that lags but still has a leader gets more time: it may be working through a burst of writes. */
  #isIsolated(): boolean {
    const { isOutOfSync, leader, ageMs = Infinity, electionTimeoutMs } = this.#raft.view();
    return isOutOfSync || this.#options.cannotServe() ||
      (leader === 0 && ageMs > HANDOVER_ELECTION_TIMEOUTS * electionTimeoutMs);
  }

  /** Rejects a request meant for another state machine, whose bytes this one would misinterpret. */
  #rejectIfWrongMachine(requester: Requester, { machine: wanted }: MachineField): boolean {
    const { name } = this.#options.store.machine;
    if (wanted === undefined || wanted === name) return false;
    this.#options.respond(requester, [machineMismatch(name, wanted)]);
    return true;
  }

  #checkAdmission(): ClientResponse | undefined {
    if (this.#isStopping) return shuttingDown("notDone");
    const { maxPending } = this.#options;
    return this.writes.size + this.reads.size + this.cluster.size >= maxPending
      ? busy(maxPending)
      : undefined;
  }
}
