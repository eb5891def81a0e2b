/**
 * Gives each request of a client to the part that answers it, and tells that part what the server has made of it.
 * Questions about this node are answered at once.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ClientResponseOf, MachineField } from "../../../packraft/mod.ts";
import {
  type Accepted,
  formatRoleReason,
  type RaftEvent,
  type RaftServer,
  type Refused,
} from "../../raft/mod.ts";
import type { RequestDesk } from "./request_context.ts";
import { ClusterRequests } from "./cluster_requests.ts";
import { buildStatus, findingsOf } from "./status.ts";
import { newsFor, NewsStream } from "./watch_stream.ts";
import { ReadRequests } from "./read_requests.ts";
import {
  busy,
  hello,
  type HostFacts,
  noConsole,
  notLeader,
  otherMachine,
  refusalOf,
  rejoining,
  shuttingDown,
} from "./responses.ts";
import type { WaitingRequest } from "./pending_writes.ts";
import { WriteRequests } from "./write_requests.ts";

/** Long enough for a normal election, so that a leader change alone does not disconnect watchers. */
const HANDOVER_ELECTION_TIMEOUTS = 3;

export interface RequestsOptions<Asker> extends Omit<RequestDesk<Asker>, "nextToken" | "refusalOfMore"> {
  /** The most that may be under way; more are refused as `busy`. */
  readonly maxPending: number;
  /** With this many under way, the next batch gathers writes until one of them is committed. */
  readonly maxUncommittedBatches: number;
  readonly hasRoomForAnswers: () => boolean;
  readonly isTurnLong: () => boolean;
  readonly hostFacts: () => HostFacts;
  readonly warnings: () => readonly string[];
  readonly requestSnapshot: (asker: Asker) => void;
  readonly subscribed: (asker: Asker, news: NewsStream) => void;
}

export class Requests<Asker> {
  readonly writes: WriteRequests<Asker>;
  readonly reads: ReadRequests<Asker>;
  readonly cluster: ClusterRequests<Asker>;
  readonly #options: RequestsOptions<Asker>;
  readonly #raft: RaftServer;
  /** Why this node has its role, and since when. Times are the server's, since reports compare them with its others. */
  #roleReason = formatRoleReason("started");
  #roleSinceMs: number;
  #nextToken = 1;
  readonly #streams = new Set<NewsStream>();
  #wasIsolated = false;
  #isStopping = false;

  constructor(options: RequestsOptions<Asker>) {
    this.#options = options;
    this.#raft = options.raft;
    this.#roleSinceMs = this.#raft.nowMs;
    const desk = {
      ...options,
      nextToken: () => this.#nextToken++,
      refusalOfMore: () => this.#refusalOfMore(),
    };
    this.writes = new WriteRequests(desk, options.maxUncommittedBatches);
    this.reads = new ReadRequests(desk, options.hasRoomForAnswers, options.isTurnLong);
    this.cluster = new ClusterRequests(desk);
  }

  /** A request of a client, to be answered to the same asker. Its bytes may be written to after this call. */
  handle(asker: Asker, request: ClientRequest): void {
    switch (request.type) {
      case "PingRequest": {
        const { id, role, leader } = this.#raft.view();
        return this.#options.respond(asker, [{ type: "PingResponse", node: id, role, leader }]);
      }
      case "HelloRequest":
        return this.#options.respond(asker, [
          hello(this.#options.clusterId, this.#raft.view().id, this.#raft.committedConfiguration),
        ]);
      case "SnapshotRequest":
        if (this.#isStopping) return this.#options.respond(asker, [shuttingDown("notDone")]);
        return this.#options.requestSnapshot(asker);
      case "StatusRequest":
        return this.#options.respond(asker, [this.status()]);
      case "ConsoleRequest":
        return this.#options.respond(asker, [noConsole()]); // a node that has one answers these itself
      case "SubscribeRequest":
        if (this.#refusesMachine(asker, request)) return;
        return this.#subscribe(asker, request.question.slice());
      case "UnsubscribeRequest":
        return this.#options.respond(asker, [{ type: "UnsubscribeResponse" }]); // a node with subscriptions handles it itself
      case "PutRequest":
      case "PutManyRequest":
      case "DeleteRequest":
        return this.writes.handle(asker, request);
      case "SubmitRequest":
        if (this.#refusesMachine(asker, request)) return;
        return this.writes.handle(asker, request);
      case "QueryRequest":
        if (this.#refusesMachine(asker, request)) return;
        return this.reads.handle(asker, request);
      case "GetRequest":
      case "DataRequest":
        return this.reads.handle(asker, request);
      case "MembersRequest":
      case "ChangeMembersRequest":
      case "TransferRequest":
        return this.cluster.handle(asker, request);
    }
  }

  /** The status report, without the activity lists, which the node adds. */
  status(): ClientResponseOf<"StatusResponse"> {
    const { store, clusterId, hostFacts } = this.#options;
    const host = hostFacts();
    return buildStatus(this.#raft.view(), {
      store,
      clusterId,
      host,
      roleReason: this.#roleReason,
      roleSinceMs: this.#roleSinceMs,
      writeObstacle: this.#options.writeObstacle(),
      warnings: [
        ...host.warnings,
        ...this.#options.warnings(),
        ...findingsOf(this.#raft, store),
      ],
      oldestWrite: this.writes.oldest,
      waitingWrites: this.writes.size,
    });
  }

  /** Who waits for an answer, and what for: writes first, in the order of the log. */
  *waiting(): Generator<WaitingRequest<Asker>> {
    for (const part of [this.writes, this.reads, this.cluster]) yield* part.waiting();
  }

  /** Wakes idle subscriptions when the node becomes isolated, so that they fail and their clients switch nodes. */
  handOverWatchersIfIsolated(): void {
    const isIsolated = this.#streams.size > 0 && this.#isIsolated();
    if (isIsolated && !this.#wasIsolated) this.#streams.forEach((stream) => stream.wake());
    this.#wasIsolated = isIsolated;
  }

  /** Refuses new requests from now on and tells those under way that their outcome will not be known here. */
  stop(): void {
    this.#isStopping = true;
    for (const part of [this.writes, this.reads, this.cluster]) part.stop();
  }

  // ---------------------------------------------------------------------- what the server has made of them

  accepted(accepted: Accepted): void {
    const writes = this.writes.take(accepted.token) ?? this.cluster.takeAsWrites(accepted.token);
    if (writes !== undefined) this.writes.accepted(writes, accepted, this.#raft.nowMs);
  }

  refused(refused: Refused): void {
    const { token } = refused;
    const askers = this.writes.take(token)?.askers ?? this.reads.take(token) ??
      this.cluster.takeRefused(refused);
    const view = this.#raft.view();
    const response = refusalOf(refused) ?? notLeader(view, this.#raft.addressOf(view.leader));
    for (const asker of askers) this.#options.respond(asker, [response]);
  }

  readable(token: number): void {
    if (!this.reads.readable(token)) this.cluster.readable(token);
  }

  noteRole({ from, reason }: Extract<RaftEvent, { kind: "role" }>): void {
    this.#roleReason = reason;
    this.#roleSinceMs = this.#raft.nowMs;
    if (from === "leader") this.writes.loseLeadership();
  }

  // -------------------------------------------------------------------------------------------- within

  /** Shows the state as it is here: a client that has to be sure of earlier writes reads first. */
  #subscribe(asker: Asker, question: Uint8Array): void {
    if (this.#isStopping) return this.#options.respond(asker, [shuttingDown("notDone")]);
    if (this.#raft.view().role === "rejoining") {
      return this.#options.respond(asker, [rejoining(this.#raft.view())]);
    }
    const news = newsFor(this.#options.store, question, () => this.#isIsolated());
    if (!(news instanceof NewsStream)) return this.#options.respond(asker, [news]);
    if (this.#streams.add(news).size === 1) this.#raft.step({ kind: "watched", isWatched: true });
    news.onOver = () => {
      this.#streams.delete(news);
      if (this.#streams.size === 0) this.#raft.step({ kind: "watched", isWatched: false });
    };
    this.#options.subscribed(asker, news);
  }

  /** A node that lags but still has a leader gets more time: it may be working through a burst of writes. */
  #isIsolated(): boolean {
    const { isOutOfTouch, leader, ageMs = Infinity, electionTimeoutMs } = this.#raft.view();
    return isOutOfTouch || (leader === 0 && ageMs > HANDOVER_ELECTION_TIMEOUTS * electionTimeoutMs);
  }

  /** Refuses bytes that are meant for another state machine: this one would take them for its own. */
  #refusesMachine(asker: Asker, { machine: wanted }: MachineField): boolean {
    const { name } = this.#options.store.machine;
    if (wanted === undefined || wanted === name) return false;
    this.#options.respond(asker, [otherMachine(name, wanted)]);
    return true;
  }

  #refusalOfMore(): ClientResponse | undefined {
    if (this.#isStopping) return shuttingDown("notDone");
    const { maxPending } = this.#options;
    return this.writes.size + this.reads.size + this.cluster.size >= maxPending
      ? busy(maxPending)
      : undefined;
  }
}
