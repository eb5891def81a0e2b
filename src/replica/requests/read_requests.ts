/**
 * Reads, from the request to the answer. A stale read is answered at once. Every other one waits until the server is
 * sure that the state here is current.
 *
 * @module
 */
import { ByteArena } from "../../../packraft/mod.ts";
import type { Read } from "../../state_machine/mod.ts";
import { ownRequestsOf, type RequestDesk, WHAT_IS_AWAITED } from "./request_context.ts";
import { answersTo } from "./query_responses.ts";
import { ReadQueue } from "./read_queue.ts";
import { type Age, ageOf, CURRENT, rejoining, seenAt, shuttingDown, unknownToMachine } from "./responses.ts";
import type { WaitingRequest } from "./pending_writes.ts";

/** Thousands may have waited for the same round, and would hold up the loop even if their answers are short. */
const MAX_READS_PER_FLUSH = 1_024;

export class ReadRequests<Asker> {
  readonly #desk: RequestDesk<Asker>;
  readonly #hasRoomForAnswers: () => boolean;
  readonly #isTurnLong: () => boolean;
  readonly #queue: ReadQueue<Asker>;
  /**
   * Memory for gets that wait: the next request overwrites the bytes of the one before. Questions get their own, because a
   * machine keeps them until a slow reader has all answers.
   */
  readonly #keys = new ByteArena();
  #leftInFlush = MAX_READS_PER_FLUSH;

  constructor(desk: RequestDesk<Asker>, hasRoomForAnswers: () => boolean, isTurnLong: () => boolean) {
    this.#desk = desk;
    this.#hasRoomForAnswers = hasRoomForAnswers;
    this.#isTurnLong = isTurnLong;
    this.#queue = new ReadQueue(desk.raft, desk.nextToken);
  }

  /** How many wait. */
  get size(): number {
    return this.#queue.size;
  }

  /** Whether some wait for nothing but the next flush. */
  get hasReadable(): boolean {
    return this.#queue.hasReadable;
  }

  *waiting(): Generator<WaitingRequest<Asker>> {
    for (const { askers } of this.#queue) {
      for (const asker of askers) yield { asker, what: WHAT_IS_AWAITED.MembersRequest, sinceMs: undefined };
    }
  }

  handle(asker: Asker, request: Read): void {
    const { store, respond, refusalOfMore } = this.#desk;
    if (request.type !== "QueryRequest" && store.ownRequests === undefined) {
      return respond(asker, [unknownToMachine(store.machine.name)]);
    }
    if (request.mode === "stale") return this.#answerStale(asker, this.#copyOf(request));
    const refusal = refusalOfMore();
    if (refusal === undefined) this.#queue.add(asker, this.#copyOf(request));
    else respond(asker, [refusal]);
  }

  /** Asks the server for those that have come since the last time, and answers more of those that it has allowed. */
  beginFlush(): void {
    this.#queue.ask();
    this.#leftInFlush = MAX_READS_PER_FLUSH;
    this.#answerReadable();
  }

  /** The server allows the reads of this token. Returns whether it stands for any. */
  readable(token: number): boolean {
    if (!this.#queue.noteReadable(token)) return false;
    this.#answerReadable();
    return true;
  }

  /** The server has refused a token: returns the askers that wait for it, if it stands for reads. */
  take(token: number): readonly Asker[] | undefined {
    return this.#queue.take(token)?.askers;
  }

  /** Answers all that wait, because the node stops. */
  stop(): void {
    for (const { asker } of [...this.waiting()]) this.#desk.respond(asker, [shuttingDown("notDone")]);
    this.#queue.clear();
  }

  #copyOf(read: Read): Read {
    // A stale get does not wait. Many of their keys between those that do would let each of these keep a whole buffer.
    if (read.type === "DataRequest" || (read.type === "GetRequest" && read.mode === "stale")) return read;
    return read.type === "GetRequest"
      ? { type: read.type, key: this.#keys.copy(read.key), mode: read.mode }
      : { type: read.type, question: read.question.slice(), mode: read.mode };
  }

  #answerReadable(): void {
    while (this.#queue.hasReadable && this.#leftInFlush > 0 && this.#hasRoomForAnswers()) {
      const run = this.#queue.takeReadable();
      if (run === undefined) return;
      this.#leftInFlush -= run.reads.length;
      this.#desk.store.ownRequests?.prepare?.(run.reads);
      run.reads.forEach((read, place) => this.#answerFromHere(run.askers[place] as Asker, read, isCurrent));
      // Bytes do not show all the work: an answer that turns out long is dropped, and made later.
      if (this.#queue.hasReadable && this.#isTurnLong()) this.#leftInFlush = 0;
    }
  }

  /** A state that may have lost something answers nothing: an empty disk knows of no key. */
  #answerStale(asker: Asker, read: Read): void {
    const { raft, respond } = this.#desk;
    if (raft.view().role === "rejoining") respond(asker, [rejoining(raft.view())]);
    else this.#answerFromHere(asker, read, () => ageOf(raft.view()));
  }

  /** Answers from the state machine as it is, or as it will be when there is room for the answer: that is as right. */
  #answerFromHere(asker: Asker, read: Read, ageNow: () => Age): void {
    const { store, respond } = this.#desk;
    const seen = () => seenAt(store.versionAt(store.lastApplied), ageNow());
    respond(
      asker,
      read.type === "QueryRequest"
        ? answersTo(read.question, store.machine, seen)
        : ownRequestsOf(store).answerTo(read, seen),
    );
  }
}

function isCurrent(): Age {
  return CURRENT;
}
