/**
 * The watches of one etcd stream.
 *
 * A slow client must not make events pile up in memory. Each watch is therefore only a cursor into the undo
 * log, and the stream takes responses only while it can send them. Without a leader the cursors simply wait.
 *
 * The cursors advance independently, but a progress response speaks for all of them. If it reports revision
 * 500 while one watch has yet to send an event of 499, a client that reconnects misses that event. The
 * response is therefore a barrier: it waits until every watch has reached 500, and later events wait for it.
 *
 * @module
 */
import { ETCD_DATABASE } from "../../../packraft/mod.ts";
import { RejectedError, toUnsigned, toWatchedRange, type WatchRequest } from "../../calls/mod.ts";
import type { HistoryCursor, HistoryWatch } from "../../kv/mod.ts";
import { Watch, WatchSet } from "../../runtime/mod.ts";
import type { StoreService } from "../store_service.ts";
import { type BatchEvents, EventBatch, type EventSink } from "./event_batch.ts";

/** The watch id in a response that does not belong to a single watch. */
const NO_WATCH = -1n;
/** The target size of a watch response. A response ends with the revision that brings it to this size. */
const RESPONSE_BYTES = 32 * 1024;
/**
 * The most changes that a watch reads in one scheduler slice. Like the other per-slice limits, it is less
 * than a millisecond of work.
 */
const SLICE_EVENTS = 128;
const SLICE_BYTES = 256 * 1024;
const SLICE_WATCHES = 128;
/** The memory of a watch, excluding its cursor. */
const WATCH_BYTES = 384;

export interface WatchMessage<Event> extends BatchEvents<Event> {
  readonly watchId: bigint;
  readonly revision: number;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly cancelReason?: string;
  readonly compactRevision?: number;
}

export interface WatchSink<Event extends { readonly length: number }> extends EventSink<Event> {
  /** Asks for a call to `take`. It may run during an apply, so it must only schedule. */
  readonly wake: () => void;
  /**
   * Changes the memory charged for unsent events (`eventBytes`) or for the watches themselves (`watchBytes`).
   * Returns false, and charges nothing, if an increase does not fit.
   */
  tryCharge(eventBytes: number, watchBytes?: number): boolean;
  /** Whether memory is so low that a response should end with its current revision. */
  shouldFlush(): boolean;
}

interface CreateRequest extends WatchRequest {
  /** The id that the client has chosen for the watch. If it is 0 or omitted, an unused id is picked. */
  readonly watchId?: bigint;
  readonly progressNotify?: boolean;
  readonly fragment?: boolean;
}

/**
 * The watches of one etcd watch stream. Make one request at a time, because clients match responses by order.
 * A request's promise resolves once `take` has returned its response.
 */
export class WatchSession<Event extends { readonly length: number }> {
  readonly store: StoreService;
  readonly sink: WatchSink<Event>;
  readonly set: WatchSet<bigint, WatchMessage<Event>, EtcdWatch<Event>>;
  /** The watches whose next event must follow the pending progress response. */
  readonly held = new Set<EtcdWatch<Event>>();
  /**
   * The watches whose start revision may still be in the future. They are tracked so that a progress request
   * need not visit all watches.
   */
  readonly unstarted = new Set<EtcdWatch<Event>>();
  #reply: { message: WatchMessage<Event>; isBarrier: boolean; onTaken: () => void } | undefined;
  #nextId = 0n;
  #isClosed = false;

  constructor(store: StoreService, sink: WatchSink<Event>) {
    this.store = store;
    this.sink = sink;
    this.set = new WatchSet(store.reader.platform, sink.wake);
  }

  /** The newest revision that may be sent now. */
  get maxRevision(): number {
    return this.#reply?.message.revision ?? this.#revision;
  }

  /**
   * Creates a watch and queues its "created" response.
   *
   * @throws ClientError in which case the caller may `reject` the watch
   */
  async create(request: CreateRequest): Promise<void> {
    const { reader } = this.store;
    if (request.watchId && this.set.watches.has(request.watchId)) {
      return this.reject("mvcc: duplicate watch ID provided on the WatchStream");
    }
    const { from, before } = toWatchedRange(request);
    const spec = {
      database: ETCD_DATABASE,
      from,
      before,
      afterRevision: toUnsigned((request.startRevision ?? 0) - 1),
      includePrevious: request.prevKv === true,
    };
    this.store.authorize("watch", { database: ETCD_DATABASE, keys: [], ranges: [spec], afterVersion: 0 });
    // As in etcd, a watch starts from this node's state, which a stale read brings up to the writes that the
    // node has acknowledged. That does not cover an earlier process's, so a node that has not caught up since
    // it started first learns the current revision, even if that must wait for a quorum.
    const options = request.startRevision
      ? { stale: true, orLocal: true }
      : { stale: reader.backend.view.ageMs !== undefined };
    await reader.read(options, () => this.#isClosed ? undefined : this.#add(request, spec));
  }

  #add(request: CreateRequest, spec: HistoryWatch): Promise<void> {
    const { reader } = this.store;
    if (!request.startRevision) spec = { ...spec, afterRevision: this.#revision };
    const cursor = reader.machine.watchHistory(spec, () => this.set.markReady(watch));
    if (!this.sink.tryCharge(0, WATCH_BYTES + cursor.source.sizeBytes)) {
      cursor.close();
      throw new RejectedError("too many watches", "overloaded");
    }
    while (this.set.watches.has(this.#nextId)) this.#nextId++;
    const id = request.watchId || this.#nextId++;
    const watch: EtcdWatch<Event> = new EtcdWatch(this, id, cursor, request);
    this.set.add(id, watch);
    if (!watch.hasStarted(this.#revision)) this.unstarted.add(watch);
    return this.#send({ watchId: id, created: true });
  }

  reject(cancelReason: string): Promise<void> {
    // Even a rejection needs authorization, because its header reveals the current revision.
    this.store.authorize("historyStatus", { database: ETCD_DATABASE });
    return this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  async cancel(watchId: bigint): Promise<void> {
    if (this.set.remove(watchId)) await this.#send({ watchId, canceled: true });
  }

  /**
   * Queues a progress response for the whole stream, unless a watch starts at a future revision. Clients
   * resume every watch from the response's revision, so that revision must match exactly the events that they
   * have received.
   */
  async requestProgress(): Promise<void> {
    this.store.authorize("historyStatus", { database: ETCD_DATABASE });
    await this.store.reader.read({ orLocal: true }, () => {
      // As in etcd, send no progress response while any watch has a start revision in the future.
      for (const watch of this.unstarted) {
        if (!watch.hasStarted(this.#revision)) return;
        this.unstarted.delete(watch);
      }
      return this.#send({ watchId: NO_WATCH }, true);
    });
  }

  /**
   * Returns the stream's next response. "paused" asks for another call; after undefined, the sink's `wake` is
   * called once there may be more. See `WatchSet.take`.
   */
  take(): WatchMessage<Event> | "paused" | undefined {
    const reply = this.#reply;
    if (reply === undefined || (reply.isBarrier && this.set.hasReady)) return this.set.take();
    this.#reply = undefined;
    for (const watch of this.held) this.set.markReady(watch);
    this.held.clear();
    reply.onTaken();
    return reply.message;
  }

  close(): void {
    this.#isClosed = true;
    void this.#removeAll();
    this.#reply?.onTaken();
  }

  /** Removes all watches, in scheduler slices, because a stream can have hundreds of thousands. */
  async #removeAll(): Promise<void> {
    const ids = this.set.watches.keys();
    const removeSome = () => ids.take(SLICE_WATCHES).forEach((id) => this.set.remove(id));
    while (this.set.watches.size > 0) await this.store.reader.runSlice("bulk", removeSome);
  }

  get #revision(): number {
    return this.store.reader.machine.etcdRevision;
  }

  #send(fields: Omit<WatchMessage<Event>, "revision">, isBarrier = false): Promise<void> {
    return new Promise((onTaken) => {
      this.#reply = { message: { revision: this.#revision, ...fields }, isBarrier, onTaken };
      this.sink.wake();
    });
  }
}

class EtcdWatch<Event extends { readonly length: number }> extends Watch<WatchMessage<Event>> {
  /**
   * The options of the request that created the watch. The keys are left out, because they would keep the
   * whole request message in memory.
   */
  readonly #request: Omit<CreateRequest, "key">;
  /** The unfinished response. */
  #batch: EventBatch<Event> | undefined;

  constructor(
    readonly session: WatchSession<Event>,
    readonly id: bigint,
    readonly cursor: HistoryCursor,
    { startRevision, noPut, noDelete, progressNotify = false, fragment }: CreateRequest,
  ) {
    super(progressNotify);
    this.#request = { startRevision, noPut, noDelete, fragment };
    this.#count(1);
  }

  hasStarted(revision: number): boolean {
    return (this.#request.startRevision ?? 0) <= revision + 1;
  }

  override read(isProgressDue: boolean): WatchMessage<Event> | undefined {
    const { id: watchId, cursor, session, session: { maxRevision } } = this;
    for (let count = 0, sliceBytes = 0; count < SLICE_EVENTS && sliceBytes < SLICE_BYTES; count++) {
      const change = cursor.peek();
      if (change === "paused") break;
      if (change === "compacted") {
        session.set.remove(watchId);
        return { watchId, revision: 0, canceled: true, compactRevision: cursor.source.oldestRevision };
      }
      if (change === "idle" || change.revision > maxRevision) {
        if (change !== "idle") session.held.add(this);
        return this.#finishBatch("idle", maxRevision, isProgressDue);
      }
      const batch = this.#batch ??= new EventBatch(session.store, session.sink, cursor.source, this.#request);
      const isFull = batch.sizeBytes >= RESPONSE_BYTES ||
        (batch.sizeBytes > 0 && session.sink.shouldFlush());
      if (change.revision > batch.lastRevision && isFull) {
        return this.#finishBatch("ready", batch.lastRevision, isProgressDue);
      }
      sliceBytes += batch.add(change);
      cursor.advance(change);
    }
    this.#batch?.retain();
    this.state = "reading";
  }

  override close(): void {
    this.#batch?.discard();
    this.cursor.close();
    this.session.unstarted.delete(this);
    this.#count(-1);
    this.session.sink.tryCharge(0, -WATCH_BYTES - this.cursor.source.sizeBytes);
  }

  #finishBatch(
    state: "idle" | "ready",
    revision: number,
    isProgressDue: boolean,
  ): WatchMessage<Event> | undefined {
    const content = this.#batch?.finish();
    this.#batch = undefined;
    this.state = state;
    if (content === undefined && !(isProgressDue && this.hasStarted(revision))) return undefined;
    return { watchId: this.id, revision, events: content?.events, streamed: content?.streamed };
  }

  #count(delta: 1 | -1): void {
    const { backend } = this.session.store.reader;
    backend.watchCount += delta;
    backend.countObservers(delta);
  }
}
