/**
 * Writes, from the request to the answer. Each is checked, waits for its place in the log, and then waits until its
 * entry is applied.
 *
 * @module
 */
import type { ClientResponse, Entry } from "../../../packraft/mod.ts";
import type { WriteResult } from "../../state_machine/mod.ts";
import type { Accepted } from "../../raft/mod.ts";
import { ownRequestsOf, type RequestDesk, type Write } from "./request_context.ts";
import { refusalOfCommand } from "./level_gate.ts";
import { ProposalQueue } from "./proposal_queue.ts";
import {
  badSession,
  cannotWrite,
  leadershipLost,
  membersOf,
  refusalOfPuts,
  refusedWrite,
  shuttingDown,
  submitResponse,
  unknownToMachine,
} from "./responses.ts";
import { type AppliedWrite, LoggedWrites, type WaitingRequest, type Writes } from "./pending_writes.ts";

export class WriteRequests<Asker> {
  readonly #desk: RequestDesk<Asker>;
  readonly #proposals: ProposalQueue<Asker>;
  readonly #logged = new LoggedWrites<Asker>();

  constructor(desk: RequestDesk<Asker>, maxUncommittedBatches: number) {
    this.#desk = desk;
    this.#proposals = new ProposalQueue(desk.raft, maxUncommittedBatches, desk.nextToken);
  }

  /** How many commands wait. */
  get size(): number {
    return this.#proposals.length + this.#logged.size;
  }

  /** The one that waits for the lowest entry; index 0 if none does. */
  get oldest(): LoggedWrites<Asker>["oldest"] {
    return this.#logged.oldest;
  }

  /** Those in the log first, in its order. */
  *waiting(): Generator<WaitingRequest<Asker>> {
    for (const { asker, index, sinceMs } of this.#logged) {
      yield { asker, what: `entry ${index} to be committed and applied`, sinceMs };
    }
    for (const { askers } of this.#proposals) {
      for (const asker of askers) yield { asker, what: "its place in the log", sinceMs: undefined };
    }
  }

  handle(asker: Asker, request: Write): void {
    const refusal = this.#refusalOf(request) ?? this.#desk.refusalOfMore();
    const { store, pace, principal } = this.#desk;
    if (refusal !== undefined) return this.#desk.respond(asker, [refusal]);
    this.#proposals.add(asker, request, principal(asker), store.ownRequests, pace.count);
  }

  /** Proposes what has come since the last time, together, unless it has to wait for company. */
  propose(): void {
    this.#proposals.propose();
  }

  /** The server has said what became of a proposal: returns the writes that wait for it, if it was one of these. */
  take(token: number): Writes<Asker> | undefined {
    return this.#proposals.take(token);
  }

  /** These writes are in the log, and wait for their entry to be applied. */
  accepted(writes: Writes<Asker>, { index, term }: Accepted, nowMs: number): void {
    writes.index = index;
    writes.term = term;
    writes.sinceMs = nowMs;
    this.#logged.add(writes);
  }

  applied(entry: Entry, index: number, result: WriteResult | undefined): void {
    const write = this.#logged.take(index, result?.kind === "done" ? result.index : 0);
    if (write !== undefined) this.#desk.respond(write.asker, [this.#outcomeOf(entry, write, result)]);
  }

  /** This node no longer knows what the entries up to `index` were for. */
  loseUpTo(index: number): void {
    for (const asker of this.#logged.takeUpTo(index)) this.#desk.respond(asker, [leadershipLost()]);
  }

  /** The next leader may commit what is in the log here, or replace it. These clients have to ask there. */
  loseLeadership(): void {
    this.loseUpTo(Infinity);
    this.#proposals.forgetBatches();
  }

  /** Answers all that wait, because the node stops. */
  stop(): void {
    for (const { askers } of [...this.#proposals]) {
      for (const asker of askers) this.#desk.respond(asker, [shuttingDown("notDone")]);
    }
    for (const asker of this.#logged.takeUpTo(Infinity)) this.#desk.respond(asker, [shuttingDown("unknown")]);
    this.#proposals.clear();
  }

  #refusalOf(request: Write): ClientResponse | undefined {
    const { store, raft, writeObstacle } = this.#desk;
    if (request.type !== "SubmitRequest" && store.ownRequests === undefined) {
      return unknownToMachine(store.machine.name);
    }
    // This refuses sequence 0 too. Otherwise what is left of the session would decide whether the write is applied.
    if (request.answeredUpTo >= request.sequence) return badSession(request);
    return (request.type === "PutManyRequest" ? refusalOfPuts(request) : undefined) ??
      (request.type === "SubmitRequest" ? refusalOfCommand(request.command, store, raft) : undefined) ??
      (raft.isLeader ? cannotWrite(writeObstacle()) : undefined);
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
    const { raft, clusterId, store } = this.#desk;
    if (term !== entry.term) return leadershipLost();
    if (entry.kind === "configuration") return membersOf(clusterId, raft.view());
    if (result === undefined) return leadershipLost();
    // A forgotten client must hear so at once: if its puts had to ask one by one, its next writes would overtake them.
    const isForgotten = result.kind === "stale" && doneAt.every((index) => index === 0);
    if (type === "PutManyRequest" && !isForgotten) return { type: "PutManyResponse", indexes: doneAt };
    if (result.kind !== "done") return refusedWrite(result);
    return type === "PutRequest" || type === "DeleteRequest"
      ? ownRequestsOf(store).responseTo(type, result.index, result.result)
      : submitResponse(result.index, result.result);
  }
}
