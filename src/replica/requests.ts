/**
 * What clients ask, from the request to the answer: which wait for the server, which for an entry, and what each is told.
 *
 * @module
 */
import {
  ByteArena,
  type ClientRequestOf,
  type ClientResponse,
  type ClientResponseOf,
  type Entry,
} from "../../packraft/mod.ts";
import { type OwnRequests, type Read, type ReplicatedState, type WriteResult } from "../machine/mod.ts";
import type { Accepted, MemberChange, RaftEvent, RaftServer, Refused, Transferred } from "../raft/mod.ts";
import {
  type Asked,
  asWrites,
  type ForServer,
  type ReplicaRequest,
  WHAT_IS_AWAITED,
  type Write,
} from "./asked.ts";
import { explanationOf } from "./explanation.ts";
import { refusalOfCommand } from "./level_gate.ts";
import { newsFor, NewsStream } from "./news_stream.ts";
import { ProposalQueue } from "./proposal_queue.ts";
import { answersTo } from "./query_answers.ts";
import { ReadQueue } from "./read_queue.ts";
import {
  type Age,
  ageOf,
  badSession,
  busy,
  CURRENT,
  hello,
  type HostFacts,
  leadershipLost,
  noConsole,
  noSpace,
  notLeader,
  refusalOf,
  refusalOfPuts,
  refusedWrite,
  rejoining,
  seenAt,
  shuttingDown,
  statusOf,
  unknownToMachine,
} from "./responses.ts";
import { type AppliedWrite, LoggedWrites, type WaitingRequest } from "./waiting_writes.ts";

/** Each may bring 4 KiB. Thousands that have waited for the same round would hold up the loop. */
const MAX_READS_PER_FLUSH = 1_024;

export interface RequestsOptions<Asker> {
  readonly raft: RaftServer;
  readonly store: ReplicatedState;
  readonly clusterId: string;
  /** The most that may be under way; more are refused as `busy`. */
  readonly maxPending: number;
  /** With this many under way, the next batch gathers writes until one of them is committed. */
  readonly maxUncommittedBatches: number;
  readonly isDiskFull: () => boolean;
  readonly hasRoomForAnswers: () => boolean;
  readonly hostFacts: () => HostFacts;
  readonly requestSnapshot: (asker: Asker) => void;
  readonly answer: (asker: Asker, responses: Iterable<ClientResponse>) => void;
  readonly subscribed: (asker: Asker, news: NewsStream) => void;
}

export class Requests<Asker> {
  readonly #options: RequestsOptions<Asker>;
  readonly #raft: RaftServer;
  readonly #store: ReplicatedState;
  readonly #asked = new Map<number, Asked<Asker>>();
  readonly #proposals: ProposalQueue<Asker>;
  readonly #writes = new LoggedWrites<Asker>();
  readonly #reads: ReadQueue<Asker>;
  /** Memory for reads that wait: the next request overwrites the bytes of the one before. */
  readonly #questions = new ByteArena();
  readonly #handingOver = new Map<number, (failure: string | undefined) => void>();
  /** Why this node has its role, and since when. */
  #roleReason = "it has just started";
  #roleSinceMs: number;
  #readsLeft = MAX_READS_PER_FLUSH;
  #nextToken = 1;
  #isStopping = false;

  constructor(options: RequestsOptions<Asker>, nowMs: number) {
    this.#options = options;
    this.#raft = options.raft;
    this.#store = options.store;
    const { raft, maxUncommittedBatches } = options;
    const nextToken = () => this.#nextToken++;
    this.#proposals = new ProposalQueue(raft, maxUncommittedBatches, nextToken);
    this.#reads = new ReadQueue(raft, nextToken);
    this.#roleSinceMs = nowMs;
  }

  /** A request of a client, to be answered to the same asker. Its bytes may be written to after this call. */
  handle(asker: Asker, request: ReplicaRequest): void {
    switch (request.type) {
      case "PingRequest": {
        const { id, role, leader } = this.#raft.view();
        return this.#answer(asker, { type: "PingResponse", node: id, role, leader });
      }
      case "HelloRequest":
        return this.#answer(
          asker,
          hello(this.#options.clusterId, this.#raft.view().id, this.#raft.committedConfiguration),
        );
      case "StatusRequest":
        return this.#answer(asker, {
          ...statusOf(this.#raft.view(), this.#store, this.#options.hostFacts()),
          ...this.#cluster,
        });
      case "SnapshotRequest":
        if (this.#isStopping) return this.#answer(asker, shuttingDown("notDone"));
        return this.#options.requestSnapshot(asker);
      case "ExplainRequest":
        return this.#answer(asker, this.explanation());
      case "ConsoleRequest":
        return this.#answer(asker, noConsole()); // a node that has one answers these itself
      case "SubscribeRequest":
        return this.#subscribe(asker, request.question.slice());
      case "UnsubscribeRequest":
        return this.#answer(asker, { type: "UnsubscribeResponse" }); // a node with subscriptions handles it itself
      case "PutRequest":
      case "PutManyRequest":
      case "DeleteRequest":
      case "SubmitRequest":
        return this.#takeWrite(asker, request);
      case "GetRequest":
        return this.#takeRead(asker, {
          type: "GetRequest",
          key: this.#questions.copy(request.key),
          mode: request.mode,
        });
      case "QueryRequest":
        return this.#takeRead(asker, {
          type: "QueryRequest",
          question: this.#questions.copy(request.question),
          mode: request.mode,
        });
      case "DataRequest":
        return this.#takeRead(asker, request);
      case "MembersRequest":
      case "ChangeMembersRequest":
      case "TransferRequest":
        return this.#ask(asker, request);
    }
  }

  /** What this node knows, and why it does what it does. */
  explanation(): ClientResponseOf<"ExplainResponse"> {
    return explanationOf(this.#raft.view(), {
      roleReason: this.#roleReason,
      roleSinceMs: this.#roleSinceMs,
      isDiskFull: this.#options.isDiskFull(),
      warnings: this.#options.hostFacts().warnings,
      oldestWrite: this.#writes.oldest,
      waitingWrites: this.#writes.size + this.#proposals.length,
    });
  }

  /** The requests that wait for an answer, and what they wait for: writes first, in the order of the log. */
  *waiting(): Generator<WaitingRequest<Asker>> {
    for (const { asker, index, sinceMs } of this.#writes) {
      yield { asker, what: `entry ${index} to be committed and applied`, sinceMs };
    }
    for (const { askers } of this.#proposals) {
      for (const asker of askers) yield { asker, what: "its place in the log", sinceMs: undefined };
    }
    for (const { askers } of this.#reads) {
      for (const asker of askers) yield { asker, what: WHAT_IS_AWAITED.MembersRequest, sinceMs: undefined };
    }
    for (const { asker, type } of this.#asked.values()) {
      const what = WHAT_IS_AWAITED[type];
      yield { asker, what, sinceMs: undefined };
    }
  }

  /** `to` is to lead, or for 0 whichever node is best. */
  handOver(ended: (failure: string | undefined) => void, to = 0): void {
    if (this.#raft.view().role !== "leader") return ended(undefined);
    const token = this.#nextToken++;
    this.#handingOver.set(token, ended);
    this.#raft.step({ kind: "transfer", token, to });
  }

  /** Refuses new requests from now on and tells those under way that their outcome will not be known here. */
  stop(): void {
    this.#isStopping = true;
    for (const { askers } of [...this.#proposals, ...this.#reads]) {
      for (const asker of askers) this.#answer(asker, shuttingDown("notDone"));
    }
    for (const { asker, type } of this.#asked.values()) {
      // The successor may have been told to stand.
      this.#answer(asker, shuttingDown(type === "TransferRequest" ? "unknown" : "notDone"));
    }
    for (const asker of this.#writes.takeUpTo(Infinity)) this.#answer(asker, shuttingDown("unknown"));
    this.#asked.clear();
    this.#reads.clear();
    this.#proposals.clear();
  }

  /** Proposes what has come since the last time, together, unless it has to wait for company; and goes on with reads. */
  beginFlush(): void {
    this.#proposals.propose();
    this.#reads.ask();
    this.#readsLeft = MAX_READS_PER_FLUSH;
    this.#answerReads();
  }

  /** Whether reads wait for nothing but the next flush. */
  get hasReadable(): boolean {
    return this.#reads.hasReadable;
  }

  // ------------------------------------------------------------------------------- what became of them

  /** They are in the log, and wait for their entries to be applied. */
  accepted({ token, index, term }: Accepted, nowMs: number): void {
    const writes = this.#proposals.take(token) ?? asWrites(this.#forget(token));
    if (writes === undefined) return;
    writes.index = index;
    writes.term = term;
    writes.sinceMs = nowMs;
    this.#writes.add(writes);
  }

  applied(entry: Entry, index: number, result: WriteResult | undefined): void {
    const write = this.#writes.take(index, result?.kind === "done" ? result.index : 0);
    if (write !== undefined) this.#answer(write.asker, this.#outcomeOf(entry, write, result));
  }

  refused(refused: Refused): void {
    const { token, reason, detail } = refused;
    const handingOver = this.#handingOver.get(token);
    this.#handingOver.delete(token);
    handingOver?.(detail ?? reason);
    const waiting = this.#proposals.take(token) ?? this.#reads.take(token) ?? asWrites(this.#forget(token));
    if (waiting === undefined) return;
    const response = refusalOf(refused) ?? this.#notLeader();
    for (const asker of waiting.askers) this.#answer(asker, response);
  }

  transferred({ token, leader }: Transferred): void {
    const handingOver = this.#handingOver.get(token);
    this.#handingOver.delete(token);
    handingOver?.(undefined);
    const asked = this.#forget(token);
    if (asked !== undefined) this.#answer(asked.asker, { type: "TransferResponse", leader });
  }

  readable(token: number): void {
    if (this.#reads.noteReadable(token)) return this.#answerReads();
    const asked = this.#forget(token);
    if (asked?.type === "MembersRequest") this.#answer(asked.asker, this.#members());
  }

  /** This node no longer knows what the entries up to `index` were for. */
  loseUpTo(index: number): void {
    for (const asker of this.#writes.takeUpTo(index)) this.#answer(asker, leadershipLost());
  }

  noteRole({ from, reason }: Extract<RaftEvent, { kind: "role" }>, nowMs: number): void {
    this.#roleReason = reason;
    this.#roleSinceMs = nowMs;
    // The next leader may commit or replace what this one had in its log: these clients have to ask there.
    if (from !== "leader") return;
    this.loseUpTo(Infinity);
    this.#proposals.forgetBatches();
  }

  // -------------------------------------------------------------------------------------------- within

  /** Shows the state as it is here: a client that has to be sure of earlier writes reads first. */
  #subscribe(asker: Asker, question: Uint8Array): void {
    if (this.#isStopping) return this.#answer(asker, shuttingDown("notDone"));
    if (this.#raft.view().role === "rejoining") return this.#answer(asker, rejoining());
    const news = newsFor(this.#store, question);
    if (news instanceof NewsStream) this.#options.subscribed(asker, news);
    else this.#answer(asker, news);
  }

  #takeWrite(asker: Asker, request: Write): void {
    if (request.type !== "SubmitRequest" && this.#store.ownRequests === undefined) {
      return this.#answer(asker, unknownToMachine(this.#store.machine.name));
    }
    // This refuses sequence 0 too. Otherwise what is left of the session would decide whether the write is applied.
    if (request.answeredUpTo >= request.sequence) return this.#answer(asker, badSession(request));
    const refusal = request.type === "PutManyRequest" ? refusalOfPuts(request) : undefined;
    if (refusal !== undefined) return this.#answer(asker, refusal);
    if (request.type === "SubmitRequest") {
      const tooNew = refusalOfCommand(request.command, this.#store, this.#raft);
      if (tooNew !== undefined) return this.#answer(asker, tooNew);
    }
    if (this.#options.isDiskFull() && this.#raft.view().role === "leader") {
      return this.#answer(asker, noSpace());
    }
    if (this.#mayAsk(asker)) this.#proposals.add(asker, request, this.#store.ownRequests);
  }

  #takeRead(asker: Asker, request: Read): void {
    if (request.type !== "QueryRequest" && this.#store.ownRequests === undefined) {
      return this.#answer(asker, unknownToMachine(this.#store.machine.name));
    }
    if (request.mode === "stale") this.#answerStale(asker, request);
    else if (this.#mayAsk(asker)) this.#reads.add(asker, request);
  }

  /** Whether there is room for one more request. If not, it has its answer. */
  #mayAsk(asker: Asker): boolean {
    const { maxPending } = this.#options;
    const waitingCount = this.#asked.size + this.#reads.size + this.#proposals.length + this.#writes.size;
    const isBusy = waitingCount >= maxPending;
    if (this.#isStopping || isBusy) {
      this.#answer(asker, this.#isStopping ? shuttingDown("notDone") : busy(maxPending));
    }
    return !this.#isStopping && !isBusy;
  }

  #ask(asker: Asker, request: ForServer): void {
    if (!this.#mayAsk(asker)) return;
    const token = this.#nextToken++;
    this.#asked.set(token, { asker, type: request.type });
    switch (request.type) {
      case "MembersRequest":
        this.#raft.step({ kind: "read", token });
        break;
      case "ChangeMembersRequest":
        this.#raft.step({ kind: "changeMembers", token, change: changeOf(request) });
        break;
      case "TransferRequest":
        this.#raft.step({ kind: "transfer", token, to: request.to });
        break;
    }
  }

  #answerReads(): void {
    while (this.#readsLeft > 0 && this.#options.hasRoomForAnswers()) {
      const run = this.#reads.takeReadable();
      if (run === undefined) return;
      this.#readsLeft -= run.reads.length;
      this.#store.ownRequests?.prepare?.(run.reads);
      run.reads.forEach((read, place) => this.#answerFromHere(run.askers[place] as Asker, read, isCurrent));
    }
  }

  /** A state that may have lost something answers nothing: an empty disk knows of no key. */
  #answerStale(asker: Asker, request: Read): void {
    const view = this.#raft.view();
    if (view.role === "rejoining") return this.#answer(asker, rejoining());
    this.#answerFromHere(asker, request, () => ageOf(this.#raft.view()));
  }

  /** Answers from the state machine as it is, or as it will be when there is room for the answer: both are correct. */
  #answerFromHere(asker: Asker, read: Read, ageNow: () => Age): void {
    const seen = () => seenAt(this.#store.lastApplied, ageNow());
    const answer = read.type === "QueryRequest"
      ? answersTo(read.question, this.#store.machine, seen)
      : this.#own.answerTo(read, seen);
    this.#options.answer(asker, answer);
  }

  /** If the machine has none, such a request was refused earlier. */
  get #own(): OwnRequests {
    const { ownRequests, machine } = this.#store;
    if (ownRequests === undefined) {
      throw new Error(`a request that "${machine.name}" does not know was taken`);
    }
    return ownRequests;
  }

  get #cluster(): { readonly clusterId: string; readonly clusterUid: string } {
    return {
      clusterId: this.#options.clusterId,
      clusterUid: this.#raft.committedConfiguration.clusterUid,
    };
  }

  #members(): ClientResponse {
    const { committedConfiguration, leader } = this.#raft.view();
    return { type: "MembersResponse", leader, clusterId: this.#options.clusterId, ...committedConfiguration };
  }

  /**
   * The answer to what was proposed with a term at the place of this entry. Another entry may have taken that place: its
   * result is not this write's answer (bug 10 of the originals answered a lost write with success).
   */
  #outcomeOf(
    entry: Entry,
    { type, term, doneAt }: AppliedWrite<Asker>,
    result: WriteResult | undefined,
  ): ClientResponse {
    if (term !== entry.term) return leadershipLost();
    if (entry.kind === "configuration") return this.#members();
    if (result === undefined) return leadershipLost();
    // A forgotten client must hear so at once: if its puts had to ask one by one, its next writes would overtake them.
    const isForgotten = result.kind === "stale" && doneAt.every((index) => index === 0);
    if (type === "PutManyRequest" && !isForgotten) return { type: "PutManyResponse", indexes: doneAt };
    if (result.kind !== "done") return refusedWrite(result);
    return type === "PutRequest" || type === "DeleteRequest"
      ? this.#own.responseTo(type, result.index, result.result)
      : { type: "SubmitResponse", index: result.index, result: result.result };
  }

  #answer(asker: Asker, response: ClientResponse): void {
    this.#options.answer(asker, [response]);
  }

  #notLeader(): ClientResponse {
    const { leader } = this.#raft.view();
    return notLeader(leader, this.#raft.addressOf(leader));
  }

  #forget(token: number): Asked<Asker> | undefined {
    const asked = this.#asked.get(token);
    this.#asked.delete(token);
    return asked;
  }
}

function isCurrent(): Age {
  return CURRENT;
}

function changeOf(request: ClientRequestOf<"ChangeMembersRequest">): MemberChange {
  const { change, id } = request;
  return change === "deregister" ? { kind: change, id } : { kind: change, id, address: request };
}
