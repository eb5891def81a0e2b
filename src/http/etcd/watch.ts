/**
 * The Watch service, which multiplexes watches onto a stream.
 *
 * Subscriptions have no backpressure. A watch therefore unsubscribes while its client is behind or memory is short, and
 * resumes from the database's history.
 *
 * @module
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import {
  FailedPreconditionError,
  type history,
  pause,
  RejectedError,
  type RevisionWatch,
} from "../../client/mod.ts";
import { HttpError } from "../http_error.ts";
import * as pb from "./etcd_pb.ts";
import { toKeyValue } from "./kv.ts";
import { type Call, defineMethod } from "./method.ts";
import { estimateBytes, groupBySize, mapInSlices } from "./slices.ts";
import type { MessageStream } from "./stream.ts";

type Stream = MessageStream<typeof pb.WatchRequestSchema, typeof pb.WatchResponseSchema>;
type Events = readonly history.RevisionEvent[];

/** The id in a response that is not for one watch. */
const NO_WATCH = -1n;
const MAX_QUEUED_BYTES = 512 * 1024;
const MEMORY_RETRY_MS = 500;
/** The minimum idle time before a notification for `progress_notify`. */
const PROGRESS_INTERVAL_MS = 4_000;

export const WATCH = defineMethod({
  name: "Watch/Watch",
  paths: ["watch"],
  input: pb.WatchRequestSchema,
  output: pb.WatchResponseSchema,
  serve: (stream, call) => new WatchSession(stream, call).run(),
});

interface Watch {
  readonly id: bigint;
  readonly request: pb.WatchCreateRequest;
  source: RevisionWatch;
  /** All of its events up to this revision have been queued. */
  revision: number;
  lastSentMs: number;
  /** The charge for a revision that has arrived in part. */
  partialBytes: number;
}

/** A pending progress response. No later event is sent until every watch has reached its revision. */
interface Barrier {
  readonly revision: number;
  readonly lagging: Set<Watch>;
  readonly passed: PromiseWithResolvers<void>;
}

class WatchSession {
  readonly #stream: Stream;
  readonly #call: Call;
  readonly #platform;
  readonly #watches = new Map<bigint, Watch>();
  #nextId = 0n;
  /** The highest revision in any response. */
  #sentRevision = 0;
  #barrier: Barrier | undefined;

  constructor(stream: Stream, call: Call) {
    this.#stream = stream;
    this.#call = call;
    this.#platform = call.principal.store.calls.platform;
  }

  /** Handles one request at a time, because clients match creations to their responses by order. */
  async run(): Promise<void> {
    for await (const { createRequest, cancelRequest, progressRequest } of this.#stream.readRequests()) {
      if (createRequest) await this.#create(createRequest);
      else if (cancelRequest) await this.#cancel(cancelRequest.watchId);
      else if (progressRequest) await this.#requestProgress();
    }
  }

  async #create(request: pb.WatchCreateRequest): Promise<void> {
    const { key, rangeEnd, prevKv, filters } = request;
    const startRevision = Number(request.startRevision);
    if (request.watchId !== 0n && this.#watches.has(request.watchId)) {
      return this.#reject("mvcc: duplicate watch ID provided on the WatchStream");
    }
    let source: RevisionWatch;
    try {
      source = await this.#call.history.watch({
        key,
        rangeEnd,
        startRevision,
        prevKv,
        noPut: filters.includes(pb.WatchCreateRequest_Filter.NOPUT),
        noDelete: filters.includes(pb.WatchCreateRequest_Filter.NODELETE),
        failAtLimit: true,
        onPartialRevision: (sizeBytes) => this.#chargePartial(watch, sizeBytes),
      }, this.#call.options);
      this.#stream.charge(0, 1);
    } catch (error) {
      if (error instanceof RejectedError && error.reason === "emptyRange") {
        return this.#reject("mvcc: watcher range is empty");
      }
      const { status, message } = this.#stream.report(error);
      // Clients reconnect after a failed stream, but do not retry a rejected watch.
      if (status === "Unavailable") throw error;
      return this.#reject(`rpc error: code = ${status} desc = ${message}`);
    }
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    const id = request.watchId || this.#nextId++;
    const revision = startRevision === 0 ? source.createdRevision : Math.max(0, startRevision - 1);
    const watch: Watch = { id, request, source, revision, lastSentMs: this.#platform.now(), partialBytes: 0 };
    this.#watches.set(id, watch);
    this.#reply(source.createdRevision, { watchId: id, created: true });
    this.#follow(watch).catch((error) => this.#stream.end(error));
  }

  async #reject(cancelReason: string): Promise<void> {
    this.#reply(await this.#readLocalRevision(), {
      watchId: NO_WATCH,
      created: true,
      canceled: true,
      cancelReason,
    });
  }

  async #cancel(watchId: bigint, cancelReason = ""): Promise<void> {
    const watch = this.#watches.get(watchId);
    if (watch === undefined) return;
    this.#remove(watch);
    this.#reply(await this.#readLocalRevision(), { watchId, canceled: true, cancelReason });
  }

  async #readLocalRevision(): Promise<number> {
    return (await this.#call.history.status({ stale: true }))?.revision ?? 0;
  }

  /** Clients resume every watch from the response's revision, so it must match exactly what they have received. */
  async #requestProgress(): Promise<void> {
    const { history, options } = this.#call;
    const revision = Math.max((await history.status(options))?.revision ?? 0, this.#sentRevision);
    const watches = [...this.#watches.values()];
    // As in etcd, there is no response while a watch starts in the future.
    if (watches.some(({ request }) => request.startRevision > revision + 1)) return;
    const lagging = new Set(watches.filter((watch) => watch.revision < revision));
    if (lagging.size === 0) return this.#reply(revision, { watchId: NO_WATCH });
    this.#barrier = { revision, lagging, passed: Promise.withResolvers() };
    for (const { source } of lagging) source.requestProgress();
    await this.#barrier.passed.promise;
  }

  #passBarrier(watch: Watch): void {
    const barrier = this.#barrier;
    if (!barrier?.lagging.delete(watch) || barrier.lagging.size > 0) return;
    this.#barrier = undefined;
    this.#reply(barrier.revision, { watchId: NO_WATCH });
    barrier.passed.resolve();
  }

  async #follow(watch: Watch): Promise<void> {
    const stream = this.#stream;
    const isActive = () =>
      this.#watches.get(watch.id) === watch && !stream.signal.aborted &&
      !this.#call.principal.store.calls.closed.aborted;
    while (isActive()) {
      try {
        await this.#forward(watch);
      } catch (error) {
        if (error instanceof FailedPreconditionError) {
          return await this.#cancel(
            watch.id,
            stream.report(new HttpError("overloaded", error.message)).message,
          );
        }
        if (!(error instanceof HttpError)) throw error;
        stream.report(error);
        await pause(this.#platform, MEMORY_RETRY_MS * (1 + this.#platform.random()), stream.signal);
      }
      await stream.until(() => stream.queuedBytes < MAX_QUEUED_BYTES / 2 || !isActive());
      if (this.#barrier?.lagging.has(watch) === false) await this.#barrier.passed.promise;
      watch.source = watch.source.resumeAfter(watch.revision);
    }
  }

  /** Queues events until the watch ends or must pause. */
  async #forward(watch: Watch): Promise<void> {
    try {
      for await (const batch of watch.source) {
        if (this.#watches.get(watch.id) !== watch) return;
        if (batch.compactRevision !== undefined) {
          this.#reply(0, {
            watchId: watch.id,
            canceled: true,
            compactRevision: BigInt(batch.compactRevision),
          });
          return this.#remove(watch);
        }
        const maxRevision = this.#barrier?.revision ?? Infinity;
        const revision = Math.min(batch.revision, maxRevision);
        const events = batch.events.filter(({ kv }) => kv.modRevision <= maxRevision);
        if (events.length > 0) this.#sendEvents(watch, revision, events);
        else this.#notifyIfIdle(watch, revision);
        watch.revision = Math.max(watch.revision, revision);
        if (watch.revision >= maxRevision) this.#passBarrier(watch);
        // This report was already on its way when progress was requested.
        else if (this.#barrier !== undefined && events.length === 0) watch.source.requestProgress();
        if (events.length < batch.events.length || this.#stream.queuedBytes > MAX_QUEUED_BYTES) return;
      }
    } finally {
      this.#chargePartial(watch, 0);
    }
  }

  #sendEvents(watch: Watch, revision: number, all: Events): void {
    const groups = watch.request.fragment ? [...groupBySize(all, MAX_VALUE_BYTES)] : [all];
    const sizes = groups.map((events) => estimateBytes(events));
    this.#stream.charge(sizes.reduce((sum, sizeBytes) => sum + sizeBytes));
    const header = this.#createHeader(revision);
    for (const [index, events] of groups.entries()) {
      this.#stream.send(async () => ({
        header,
        watchId: watch.id,
        fragment: index < groups.length - 1,
        events: await mapInSlices(this.#call.connection, events, toEvent),
      }), sizes[index] ?? 0);
    }
    watch.lastSentMs = this.#platform.now();
  }

  #notifyIfIdle(watch: Watch, revision: number): void {
    if (!watch.request.progressNotify || revision < watch.revision) return;
    const nowMs = this.#platform.now();
    if (nowMs < watch.lastSentMs + PROGRESS_INTERVAL_MS) return;
    watch.lastSentMs = nowMs;
    this.#reply(revision, { watchId: watch.id });
  }

  #chargePartial(watch: Watch, sizeBytes: number): void {
    this.#stream.charge(sizeBytes - watch.partialBytes);
    watch.partialBytes = sizeBytes;
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watch.id);
    watch.source.close();
    this.#stream.charge(0, -1);
    this.#passBarrier(watch);
  }

  #reply(revision: number, fields: Partial<Omit<pb.WatchResponse, "$typeName" | "$unknown">>): void {
    this.#stream.reply(() => ({ header: this.#createHeader(revision), ...fields }));
  }

  #createHeader(revision: number): pb.ResponseHeader {
    this.#sentRevision = Math.max(this.#sentRevision, revision);
    return this.#call.member.createHeader(revision);
  }
}

function toEvent({ kind, kv, prevKv }: history.RevisionEvent): MessageInitShape<typeof pb.EventSchema> {
  const type = kind === "set" ? pb.Event_Type.PUT : pb.Event_Type.DELETE;
  return { type, kv: toKeyValue(kv), prevKv: prevKv && toKeyValue(prevKv) };
}
