/**
 * Handles writes: validates them, queues them for proposal, and responds when their entry is applied.
 *
 * @module
 */
import { type ClientResponse, type Entry, LEVEL } from "../../../packraft/mod.ts";
import type { WriteResult } from "../../state_machine/mod.ts";
import type { Accepted } from "../../raft/mod.ts";
import { requireRequestHandler, type Write } from "./request_context.ts";
import { checkFeatureLevel } from "./level_gate.ts";
import { ProposalQueue } from "./proposal_queue.ts";
import {
  badSession,
  checkWriteBlock,
  keysUnsupported,
  leadershipLost,
  membersResponse,
  rejectedWrite,
  shuttingDown,
  submitResponse,
  validatePuts,
} from "./responses.ts";
import {
  type AppliedWrite,
  type EntryWrites,
  type PendingRequestInfo,
  PendingWrites,
} from "./pending_writes.ts";
import type { ReplicaState } from "../state.ts";

export class WriteRequests<Requester> {
  readonly #state: ReplicaState<Requester>;
  readonly #proposals: ProposalQueue<Requester>;
  readonly #logged = new PendingWrites<Requester>();

  constructor(state: ReplicaState<Requester>) {
    this.#state = state;
    this.#proposals = new ProposalQueue(state.raft, state.options.maxUncommittedBatches, state.nextToken);
  }

  /** The number of pending commands. */
  get size(): number {
    return this.#proposals.length + this.#logged.size;
  }

  /** The oldest write in the log; index 0 if there is none. */
  get oldest(): PendingWrites<Requester>["oldest"] {
    return this.#logged.oldest;
  }

  /** Lists the pending writes: appended ones first, in log order, then queued ones. */
  *pending(): Generator<PendingRequestInfo<Requester>> {
    for (const { requester, index, sinceMs } of this.#logged) {
      yield { requester, waitingFor: `entry ${index} to be committed and applied`, sinceMs };
    }
    for (const { requesters } of this.#proposals) {
      for (const requester of requesters) {
        yield { requester, waitingFor: "its entry to be appended", sinceMs: undefined };
      }
    }
  }

  handle(requester: Requester, request: Write, overload: ClientResponse | undefined): void {
    const rejection = this.#validate(request) ?? overload;
    const { store, throttle, output } = this.#state;
    if (rejection !== undefined) return this.#state.respond(requester, [rejection]);
    this.#proposals.add(
      requester,
      request.after === undefined || this.#keepsOrder ? request : { ...request, after: undefined },
      output.principal?.(requester),
      store.nativeRequests,
      throttle.count,
    );
  }

  /**
   * Whether a write may be logged as ordered. The feature levels of a custom state machine do not tell
   * whether all members can decode that. The level need not be committed: a write that follows it in the log
   * is applied only after it.
   */
  get #keepsOrder(): boolean {
    const { store, raft } = this.#state;
    return store.nativeRequests !== undefined &&
      (raft.configuration.levels?.length ?? 0) >= LEVEL.orderedWrites;
  }

  propose(): void {
    this.#proposals.propose();
  }

  /** See {@linkcode ProposalQueue.findDueMs}. */
  findDueMs(): number {
    return this.#proposals.findDueMs();
  }

  /** Removes and returns the writes of an accepted or rejected proposal, if it came from this handler. */
  take(token: number): EntryWrites<Requester> | undefined {
    return this.#proposals.take(token);
  }

  /** Tracks appended writes until their entry is applied. */
  accepted(writes: EntryWrites<Requester>, { index, term }: Accepted, nowMs: number): void {
    writes.index = index;
    writes.term = term;
    writes.sinceMs = nowMs;
    this.#logged.add(writes);
  }

  applied(entry: Entry, index: number, result: WriteResult | undefined): void {
    const tookEffect = result?.kind === "done" && this.#checkQuotaResult(result.result) === undefined;
    const write = this.#logged.take(index, tookEffect ? result.index : 0);
    if (write !== undefined) {
      this.#state.respond(write.requester, [this.#buildResponse(entry, write, result)]);
    }
  }

  #checkQuotaResult(result: Uint8Array): ClientResponse | undefined {
    return this.#state.store.nativeRequests?.checkQuotaResult(result);
  }

  /** Fails the pending writes up to `index` with an unknown outcome. */
  failUpTo(index: number): void {
    for (const requester of this.#logged.takeUpTo(index)) {
      this.#state.respond(requester, [leadershipLost()]);
    }
  }

  /**
   * Fails the writes that are in the log but not applied. The next leader may commit or overwrite their
   * entries, so their clients must retry there.
   */
  onLeadershipLost(): void {
    this.failUpTo(Infinity);
    this.#proposals.clearInFlight();
  }

  /** Fails all pending writes. */
  stop(): void {
    for (const { requesters } of [...this.#proposals]) {
      for (const requester of requesters) this.#state.respond(requester, [shuttingDown("notDone")]);
    }
    for (const requester of this.#logged.takeUpTo(Infinity)) {
      this.#state.respond(requester, [shuttingDown("unknown")]);
    }
    this.#proposals.clear();
  }

  #validate(request: Write): ClientResponse | undefined {
    const { store, raft, writeBlock } = this.#state;
    if (request.type !== "SubmitRequest" && store.nativeRequests === undefined) {
      return keysUnsupported(store.machine.name);
    }
    // `acknowledgedUpTo` lets the cluster forget the results of the client's earlier writes, so it must be
    // below this write's `sequence` (which rules out sequence 0). If a write that broke this rule were
    // logged, whether it is applied would depend on how much of the client's session is still retained.
    if (Math.max(request.acknowledgedUpTo, request.after ?? 0) >= request.sequence) {
      return badSession(request);
    }
    return (request.type === "PutManyRequest" ? validatePuts(request) : undefined) ??
      (request.type === "SubmitRequest" ? checkFeatureLevel(request.command, store, raft) : undefined) ??
      (raft.isLeader ? checkWriteBlock(writeBlock) : undefined);
  }

  /**
   * Builds the response to a write whose index has been applied. Checks the term, because another leader's
   * entry may have replaced the proposed one. Bug 10 of the original systems reported such a lost write as
   * successful.
   */
  #buildResponse(
    entry: Entry,
    { type, term, resultIndexes }: AppliedWrite<Requester>,
    result: WriteResult | undefined,
  ): ClientResponse {
    const { raft, options: { clusterId }, store } = this.#state;
    if (term !== entry.term) return leadershipLost();
    if (entry.kind === "configuration") return membersResponse(clusterId, raft.view());
    if (result === undefined) return leadershipLost();
    // A PutManyResponse reports a failed put as index 0, and the client resends that put alone to get the
    // error. If the client's session was evicted or the puts came too early, return that error directly
    // instead. During the extra round trip, an unordered client's later writes could overtake these puts.
    const isAllRejected = (result.kind === "stale" || result.kind === "early") &&
      resultIndexes.every((index) => index === 0);
    if (type === "PutManyRequest" && !isAllRejected) {
      return { type: "PutManyResponse", indexes: resultIndexes };
    }
    if (result.kind !== "done") return rejectedWrite(result);
    const overQuota = this.#checkQuotaResult(result.result);
    if (overQuota !== undefined) return overQuota;
    return type === "PutRequest" || type === "DeleteRequest"
      ? requireRequestHandler(store).createWriteResponse(type, result.index, result.result)
      : submitResponse(result.index, result.result);
  }
}
