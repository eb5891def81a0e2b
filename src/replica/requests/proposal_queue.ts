/**
 * Holds writes on their way to the server: those that come while others are on their way are proposed together, as one
 * entry of the log.
 *
 * @module
 */
import { BatchWriter, ByteArena, pairBytesOf, requestCountOf } from "../../../packraft/mod.ts";
import { type OwnRequests, type Principal, writeSession } from "../../state_machine/mod.ts";
import type { Proposal, RaftServer } from "../../raft/mod.ts";
import type { Write } from "./request_context.ts";
import { Writes } from "./pending_writes.ts";

/** A batch of this many bytes need not wait for more. An entry holds no more, unless it is a single command. */
const FULL_BATCH_BYTES = 256 * 1024;

/**
 * Holds writes until they are proposed. Each batch costs a sync on every node and a message to and from every follower,
 * however many writes it carries. So while `maxUncommittedBatches` are on their way, all new writes go into one batch.
 * A lone writer never waits, and a client that writes very much fills batches anyway.
 */
export class ProposalQueue<Asker> {
  readonly #raft: RaftServer;
  readonly #maxUncommittedBatches: number;
  readonly #nextToken: () => number;
  /** Memory for the entries of the log. Each entry lives as long as any other in the same piece. */
  readonly #arena = new ByteArena();
  readonly #batch = new BatchWriter();
  #writes = new Writes<Asker>();
  /** Of the commands in `#batch`. */
  #weight = 0;
  #proposals: Proposal[] = [];
  #bytes = 0;
  #length = 0;
  /** By token: the writes that wait here, and those whose place in the log the server has not reported yet. */
  readonly #byToken = new Map<number, Writes<Asker>>();
  /** The last index of each batch that was proposed and is not committed, as far as is known. */
  readonly #batchEnds: number[] = [];

  constructor(raft: RaftServer, maxUncommittedBatches: number, nextToken: () => number) {
    this.#raft = raft;
    this.#maxUncommittedBatches = maxUncommittedBatches;
    this.#nextToken = nextToken;
  }

  /** How many writes wait here. */
  get length(): number {
    return this.#length;
  }

  /** Those that have no place in the log yet. */
  *[Symbol.iterator](): Generator<Writes<Asker>> {
    yield* this.#byToken.values();
    if (this.#writes.askers.length > 0) yield this.#writes;
  }

  /**
   * Adds the commands of a request. They go into one entry, so that all are committed, or none.
   *
   * @param maxCommands how many the entry may have with those of other requests; a heavy one counts for several
   */
  add(
    asker: Asker,
    request: Write,
    principal: Principal | undefined,
    own: OwnRequests | undefined,
    maxCommands: number,
  ): void {
    const count = requestCountOf(request);
    const batch = this.#batch;
    const weight = request.type === "SubmitRequest" ? own?.weightOf(request.command) ?? 1 : count;
    const isFull = this.#weight + weight > maxCommands;
    if (isFull || batch.length + bytesOf(request) > FULL_BATCH_BYTES) this.#closeBatch();
    for (let place = 0; place < count; place++) {
      const writer = batch.begin();
      writeSession(writer, request, principal, place);
      if (request.type === "SubmitRequest") writer.raw(request.command);
      else own?.writeCommand(writer, request, place);
      this.#bytes += batch.end();
    }
    this.#weight += weight;
    this.#length += count;
    this.#writes.add(asker, request.type, count);
  }

  /** Hands over what has come since the last time, if there is room for another batch. */
  propose(): void {
    if (this.#length === 0 || !this.#hasRoomForBatch()) return;
    this.#closeBatch();
    const proposals = this.#proposals;
    this.#proposals = [];
    this.#bytes = 0;
    this.#length = 0;
    this.#raft.step({ kind: "propose", proposals });
    if (this.#raft.isLeader) this.#batchEnds.push(this.#raft.lastLogIndex);
  }

  /** The server has said what became of this proposal: returns its askers, if it was one of these. */
  take(token: number): Writes<Asker> | undefined {
    const writes = this.#byToken.get(token);
    if (writes !== undefined) this.#byToken.delete(token);
    return writes;
  }

  /** Forgets what waits. */
  clear(): void {
    this.#closeBatch();
    this.#proposals = [];
    this.#byToken.clear();
    this.#bytes = 0;
    this.#length = 0;
  }

  /** Another leader now decides about the batches that were on their way. */
  forgetBatches(): void {
    this.#batchEnds.length = 0;
  }

  /** What is written from now on belongs to another entry. */
  #closeBatch(): void {
    if (this.#writes.askers.length === 0) return;
    const token = this.#nextToken();
    const { count, data } = this.#batch.take(this.#arena);
    this.#proposals.push(count === undefined ? { token, data } : { token, count, data });
    this.#byToken.set(token, this.#writes);
    this.#writes = new Writes();
    this.#weight = 0;
  }

  #hasRoomForBatch(): boolean {
    // A server that does not lead refuses at once.
    if (!this.#raft.isLeader || this.#bytes >= FULL_BATCH_BYTES) return true;
    while ((this.#batchEnds[0] ?? Infinity) <= this.#raft.commitIndex) this.#batchEnds.shift();
    return this.#batchEnds.length < this.#maxUncommittedBatches;
  }
}

/** About how long the commands of a request are. */
function bytesOf(request: Write): number {
  switch (request.type) {
    case "PutRequest":
      return request.key.length + request.value.length;
    case "PutManyRequest":
      return pairBytesOf(request);
    case "DeleteRequest":
      return request.key.length;
    case "SubmitRequest":
      return request.command.length;
  }
}
