/**
 * The watches of one etcd stream. Each is a cursor into the undo log, and the stream takes responses only while it can
 * send them. Without a leader the cursors simply wait.
 *
 * @module
 */
import { ETCD_DATABASE, Fifo } from "../../../packraft/mod.ts";
import { RejectedError, toUnsigned, toWatchedRange, type WatchRequest } from "../../calls/mod.ts";
import type { HistoryWatch, HistoryWatcher } from "../../kv/mod.ts";
import type { StoreService } from "../store_service.ts";
import { type BatchEvents, EventBatch, type EventSink } from "./event_batch.ts";

/** The id in a response that is not for one watch. */
const NO_WATCH = -1n;
/** A response ends with the revision that reaches this size. */
const RESPONSE_BYTES = 32 * 1024;
/** Each is less than a millisecond of work. */
const SLICE_EVENTS = 128;
const SLICE_BYTES = 256 * 1024;
const SLICE_WATCHES = 128;
/** The memory of a watch, excluding its cursor. */
const WATCH_BYTES = 384;
/** With `progressNotify`, a watch is notified at the second tick without a response. */
const TICK_MS = 2_500;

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
  /** Accounts for unsent events, or for watches. Returns false, and charges nothing, if an increase does not fit. */
  tryCharge(eventBytes: number, watchBytes?: number): boolean;
}

interface CreateRequest extends WatchRequest {
  /** 0 picks an unused one. */
  readonly watchId?: bigint;
  readonly progressNotify?: boolean;
  readonly fragment?: boolean;
}

interface Watch {
  readonly id: bigint;
  /** Without the keys, which would retain the whole message. */
  readonly request: Omit<CreateRequest, "key">;
  readonly cursor: HistoryWatcher;
  /** If it is in neither queue, it has caught up. */
  isQueued: boolean;
  idleTicks: number;
}

/** Make one request at a time: clients match responses by order. A request resolves once its response has been taken. */
export class WatchSession<Event extends { readonly length: number }> {
  readonly #store: StoreService;
  readonly #sink: WatchSink<Event>;
  readonly #watches = new Map<bigint, Watch>();
  /** The watches that may have something to send, in round-robin order. */
  readonly #ready = new Fifo<Watch>();
  /** Those whose next event must follow the pending progress response. */
  readonly #held: Watch[] = [];
  #reply: { message: WatchMessage<Event>; isBarrier: boolean; onTaken: () => void } | undefined;
  /** The unfinished response of the first ready watch. */
  #batch: EventBatch<Event> | undefined;
  #nextId = 0n;
  #cancelTick: (() => void) | undefined;
  #isClosed = false;

  constructor(store: StoreService, sink: WatchSink<Event>) {
    this.#store = store;
    this.#sink = sink;
  }

  /** @throws ClientError in which case the caller may `reject` the watch */
  async create(request: CreateRequest): Promise<void> {
    const { replica } = this.#store;
    if (request.watchId && this.#watches.has(request.watchId)) {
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
    this.#store.authorize("watch", { database: ETCD_DATABASE, keys: [], ranges: [spec], afterVersion: 0 });
    // Only a watch without a revision depends on what is current. As in etcd, neither kind needs a quorum.
    const options = { stale: Boolean(request.startRevision), orLocal: true };
    await replica.read(options, () => this.#isClosed ? undefined : this.#add(request, spec));
  }

  #add(request: CreateRequest, spec: HistoryWatch): Promise<void> {
    const { replica } = this.#store;
    if (!request.startRevision) spec = { ...spec, afterRevision: this.#revision };
    const cursor = replica.machine.watchHistory(spec, () => this.#enqueue(watch));
    if (!this.#sink.tryCharge(0, WATCH_BYTES + cursor.sizeBytes)) {
      cursor.close();
      throw new RejectedError("too many watches", "overloaded");
    }
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    const id = request.watchId || this.#nextId++;
    const { startRevision, noPut, noDelete, progressNotify, fragment } = request;
    const options = { startRevision, noPut, noDelete, progressNotify, fragment };
    const watch: Watch = { id, request: options, cursor, isQueued: false, idleTicks: 0 };
    this.#watches.set(id, watch);
    replica.node.watchCount++;
    replica.node.countObservers(1);
    this.#enqueue(watch);
    if (request.progressNotify) this.#cancelTick ??= replica.platform.after(TICK_MS, this.#tick);
    return this.#send({ watchId: id, created: true });
  }

  reject(cancelReason: string): Promise<void> {
    this.#store.authorize("historyStatus", { database: ETCD_DATABASE }); // the response reveals the revision
    return this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  async cancel(watchId: bigint): Promise<void> {
    if (this.#remove(watchId)) await this.#send({ watchId, canceled: true });
  }

  /** Clients resume every watch from the response's revision, so it must match exactly what they have received. */
  async requestProgress(): Promise<void> {
    this.#store.authorize("historyStatus", { database: ETCD_DATABASE });
    await this.#store.replica.read({ orLocal: true }, () => {
      // As in etcd, there is no response while a watch starts in the future.
      if (this.#watches.values().some((watch) => !hasStarted(watch, this.#revision))) return;
      return this.#send({ watchId: NO_WATCH }, true);
    });
  }

  /** Does a slice of work. "paused" asks for another call; after undefined, the sink will be woken. */
  take(): WatchMessage<Event> | "paused" | undefined {
    const { slicer } = this.#store.replica.node.store;
    if (slicer.isPaused) return void slicer.whenFinished(this.#sink.wake);
    const reply = this.#reply;
    const watch = this.#ready.first;
    if (reply !== undefined && !(reply.isBarrier && watch !== undefined)) {
      this.#reply = undefined;
      for (const held of this.#held.splice(0)) this.#ready.push(held);
      reply.onTaken();
      return reply.message;
    }
    if (watch === undefined) return undefined;
    if (!watch.cursor.done) {
      return this.#read(watch, reply?.message.revision ?? this.#revision);
    }
    this.#discardBatch();
    return "paused";
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    this.#batch?.discard();
    void this.#removeAll();
    this.#reply?.onTaken();
  }

  /** A stream can have hundreds of thousands of watches. */
  async #removeAll(): Promise<void> {
    const ids = this.#watches.keys();
    const removeSome = () => ids.take(SLICE_WATCHES).forEach((id) => this.#remove(id));
    while (this.#watches.size > 0) await this.#store.replica.runSlice("bulk", removeSome);
  }

  get #revision(): number {
    return this.#store.replica.machine.etcdRevision;
  }

  #read(watch: Watch, maxRevision: number): WatchMessage<Event> | "paused" {
    const { id: watchId, cursor, request } = watch;
    for (let count = 0, sliceBytes = 0; count < SLICE_EVENTS && sliceBytes < SLICE_BYTES; count++) {
      const change = cursor.peek();
      if (change === "paused") break;
      if (change === "idle") return this.#finishBatch(watch, maxRevision);
      if (change === "compacted") {
        this.#remove(watchId);
        return { watchId, revision: 0, canceled: true, compactRevision: cursor.oldestRevision };
      }
      const { revision } = change;
      if (revision > maxRevision) return this.#finishBatch(watch, maxRevision, this.#held);
      const batch = this.#batch ??= new EventBatch(this.#store, this.#sink, cursor, request);
      if (revision > batch.lastRevision && batch.sizeBytes >= RESPONSE_BYTES) {
        return this.#finishBatch(watch, batch.lastRevision, this.#ready);
      }
      sliceBytes += batch.add(change);
      cursor.advance(change);
    }
    this.#batch?.retain();
    return "paused";
  }

  /** @param queue where the watch continues, unless it has caught up */
  #finishBatch(
    watch: Watch,
    revision: number,
    queue?: { push(watch: Watch): void },
  ): WatchMessage<Event> | "paused" {
    const content = this.#batch?.finish();
    this.#batch = undefined;
    this.#ready.shift();
    queue?.push(watch);
    watch.isQueued = queue !== undefined;
    if (content === undefined && (watch.idleTicks < 2 || !hasStarted(watch, revision))) return "paused";
    watch.idleTicks = 0;
    return { watchId: watch.id, revision, events: content?.events, streamed: content?.streamed };
  }

  #discardBatch(): void {
    this.#batch?.discard();
    this.#batch = undefined;
    this.#ready.shift();
  }

  #send(fields: Omit<WatchMessage<Event>, "revision">, isBarrier = false): Promise<void> {
    return new Promise((onTaken) => {
      this.#reply = { message: { revision: this.#revision, ...fields }, isBarrier, onTaken };
      this.#sink.wake();
    });
  }

  #enqueue(watch: Watch): void {
    if (watch.isQueued) return;
    watch.isQueued = true;
    this.#ready.push(watch);
    this.#sink.wake();
  }

  #remove(id: bigint): boolean {
    const { node } = this.#store.replica;
    const cursor = this.#watches.get(id)?.cursor;
    if (cursor === undefined) return false;
    cursor.close();
    this.#watches.delete(id);
    node.watchCount--;
    node.countObservers(-1);
    this.#sink.tryCharge(0, -WATCH_BYTES - cursor.sizeBytes);
    return true;
  }

  readonly #tick = (): void => {
    this.#cancelTick = this.#store.replica.platform.after(TICK_MS, this.#tick);
    for (const watch of this.#watches.values()) {
      if (watch.request.progressNotify && ++watch.idleTicks >= 2) this.#enqueue(watch);
    }
  };
}

function hasStarted({ request }: Watch, revision: number): boolean {
  return (request.startRevision ?? 0) <= revision + 1;
}
