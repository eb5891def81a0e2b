/**
 * Handles reads. Stale reads are served immediately; linearizable reads wait until the Raft core confirms
 * that the local state is current. Both wait while a command is partly applied.
 *
 * @module
 */
import { ByteArena, type ClientResponse } from "../../../packraft/mod.ts";
import type { Read } from "../../state_machine/mod.ts";
import { requireRequestHandler, WAIT_DESCRIPTIONS } from "./request_context.ts";
import { respondToBackup, respondToQuery } from "./query_responses.ts";
import { ReadQueue } from "./read_queue.ts";
import {
  type Age,
  behindBecauseOfDisk,
  createReadMetadata,
  CURRENT,
  keysUnsupported,
  rejoining,
  shuttingDown,
  staleReadAge,
} from "./responses.ts";
import type { PendingRequestInfo } from "./pending_writes.ts";
import type { ReplicaState } from "../state.ts";

export class ReadRequests<Requester> {
  readonly #state: ReplicaState<Requester>;
  readonly #queue: ReadQueue<Requester>;
  /**
   * Holds the keys of pending gets, because request buffers are reused. Queries are allocated separately,
   * since the state machine retains them until a slow client has read all results.
   */
  readonly #keys = new ByteArena();

  constructor(state: ReplicaState<Requester>) {
    this.#state = state;
    this.#queue = new ReadQueue(state.raft, state.nextToken);
  }

  get size(): number {
    return this.#queue.size;
  }

  /** Whether any reads are only waiting for the next flush. */
  get hasReadable(): boolean {
    return this.#queue.hasReadable;
  }

  *pending(): Generator<PendingRequestInfo<Requester>> {
    for (const { requesters } of this.#queue) {
      for (const requester of requesters) {
        yield { requester, waitingFor: WAIT_DESCRIPTIONS.MembersRequest, sinceMs: undefined };
      }
    }
  }

  handle(requester: Requester, request: Read, overload: ClientResponse | undefined): void {
    const { store, respond, serving } = this.#state;
    if (request.type !== "QueryRequest" && store.nativeRequests === undefined) {
      return respond(requester, [keysUnsupported(store.machine.name)]);
    }
    // Reject reads while a disk fault keeps this follower behind. Reads in "leader" mode continue, because
    // they are redirected to the leader anyway.
    if (request.mode !== "leader" && serving.cannotServe) return respond(requester, [behindBecauseOfDisk()]);
    if (request.mode === "stale" && !store.slicer.isPaused) {
      // This get is served immediately, so its key needs no copy. `#copy` packs keys into shared chunks of
      // memory. Short-lived keys there would spread the keys of queued gets over many chunks, none of which
      // could then be freed.
      return this.#serveStale(requester, request.type === "GetRequest" ? request : this.#copy(request));
    }
    if (overload !== undefined) respond(requester, [overload]);
    else if (request.mode === "stale") this.#queue.addReadable(requester, this.#copy(request));
    else this.#queue.add(requester, this.#copy(request));
  }

  /** Submits new reads to the Raft core and serves confirmed ones. */
  beginFlush(): void {
    this.#queue.submit();
    this.#serveReadable();
  }

  /**
   * Serves the reads that the Raft core has confirmed. Returns false if the confirmation is for another
   * handler.
   */
  readable(token: number): boolean {
    if (!this.#queue.markReadable(token)) return false;
    this.#serveReadable();
    return true;
  }

  /** Removes the reads that the Raft core rejected and returns their requesters, if any. */
  take(token: number): readonly Requester[] | undefined {
    return this.#queue.take(token)?.requesters;
  }

  stop(): void {
    this.failAll(shuttingDown("notDone"));
  }

  failAll(response: ClientResponse): void {
    for (const { requester } of [...this.pending()]) this.#state.respond(requester, [response]);
    this.#queue.clear();
  }

  #copy(read: Read): Read {
    if (read.type === "BackupRequest") return read;
    return read.type === "GetRequest"
      ? { type: read.type, key: this.#keys.copy(read.key), mode: read.mode, database: read.database }
      : { type: read.type, query: read.query.slice(), mode: read.mode };
  }

  #serveReadable(): void {
    if (this.#state.store.slicer.isPaused) return;
    // Serve the reads in groups, and stop when the time slice is used up. One heartbeat round can confirm
    // thousands of reads.
    do {
      const run = this.#queue.takeReadable();
      if (run === undefined) return;
      this.#state.store.nativeRequests?.prefetch?.(run.reads);
      run.reads.forEach((read, position) => {
        const requester = run.requesters[position] as Requester;
        if (read.mode === "stale") this.#serveStale(requester, read);
        else this.#serve(requester, read, currentAge);
      });
    } while (this.#queue.hasReadable && this.#state.hasTime());
  }

  /**
   * Serves a read from the local state, however stale, unless the node is rejoining. A rejoining node may
   * have lost data; with an empty disk, it would report every key as missing.
   */
  #serveStale(requester: Requester, read: Read): void {
    const { raft, respond } = this.#state;
    if (raft.view().role === "rejoining") respond(requester, [rejoining(raft.view())]);
    else this.#serve(requester, read, () => staleReadAge(raft.view()));
  }

  /**
   * Responds to a read from the local state. A lazily built response reads a later state, which is equally
   * valid.
   */
  #serve(requester: Requester, read: Read, ageNow: () => Age): void {
    const { store, respond } = this.#state;
    const readMetadata = () => createReadMetadata(store.versionAt(store.lastApplied), ageNow());
    if (read.type === "BackupRequest") {
      return respond(requester, respondToBackup(this.#state, readMetadata));
    }
    respond(
      requester,
      read.type === "QueryRequest"
        ? respondToQuery(read.query, store.machine, readMetadata)
        : requireRequestHandler(store).serveRead(read, readMetadata),
    );
  }
}

function currentAge(): Age {
  return CURRENT;
}
