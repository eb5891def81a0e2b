/**
 * Watches as server-sent events.
 *
 * An event's id is its version, or `VERSION-N` after the Nth change of a transaction that has more. Every node orders
 * the changes in the same way, so `Last-Event-ID` resumes on any node without a gap or a duplicate.
 *
 * Subscriptions have no backpressure. When the client falls behind, the watch therefore unsubscribes, and later resumes
 * from the node's history.
 *
 * @module
 */
import { formatVersionstamp, parseVersionstamp, type Watch } from "../../../packraft/mod.ts";
import { CompactedError, type WatchResponse } from "../../client/mod.ts";
import type { Sliced } from "../../encodings/mod.ts";
import { formatWithValue, jsonExcerpt, keyToLosslessJson, UsageError } from "../../formats/mod.ts";
import type { ClusterStore } from "../gateway/cluster_store.ts";
import { NotDoneError } from "../kv_connect/store.ts";
import type { Converter } from "../limits/slicing.ts";
import { errorReply } from "./errors.ts";
import { parseKey } from "./keys.ts";
import { parseBounds } from "./list.ts";
import type { EventStream, Operation } from "./operation.ts";
import type { ApiRequest } from "./request.ts";
import { ref } from "./schemas.ts";

/** The most data that is buffered while the client is not reading. It is part of a watch's fixed memory charge. */
const MAX_BUFFERED_BYTES = 8 * 1024;
/** The size of an event without its key and value. */
const EVENT_BYTES = 128;
/** A subscription retains its last response, so it is replaced after one with more value bytes than this. */
const MAX_RETAINED_BYTES = 96 * 1024;
const encoder = new TextEncoder();

const COMMON = {
  method: "GET",
  role: "read",
  response: { "text/event-stream": ref("EventData") },
  statuses: { 410: "The history has been compacted. List the keys again and watch after that version." },
} as const;
const PARAMETERS = ["db", "key_encoding", "after", "preview", "Last-Event-ID"] as const;

export const WATCH_OPERATIONS: readonly Operation[] = [{
  ...COMMON,
  id: "watchRange",
  path: "/v1/watch",
  summary: "Stream the changes to a range of keys",
  parameters: ["prefix", "start", "end", ...PARAMETERS],
  open: (request) => openWatch(request, { keys: [], ranges: [parseBounds(request)] }),
}, {
  ...COMMON,
  id: "watchKey",
  path: "/v1/watch/{key}",
  summary: "Stream the changes to a key",
  parameters: ["key", ...PARAMETERS],
  open: (request) => openWatch(request, { keys: [parseKey(request)], ranges: [] }),
}];

/** Everything before `version` has been delivered, and `count` of its own changes: Infinity for all. */
interface Position {
  readonly version: number;
  readonly count: number;
}

/** A change, or else a progress event. */
interface BufferedEvent {
  readonly position: Position;
  readonly change?: WatchResponse["events"][number]["changes"][number];
}

async function openWatch(
  request: ApiRequest,
  selector: Pick<Watch, "keys" | "ranges">,
): Promise<EventStream> {
  const { database, principal: { store } } = request;
  // EventSource reconnects with the original URL, so the header takes precedence.
  const id = request.header("last-event-id") || request.text("after");
  const after = id === undefined ? undefined : parseEventId(id);
  const version = await store.calls.version();
  if (after !== undefined && after.version > version) {
    throw new CompactedError(formatVersionstamp(after.version), formatVersionstamp(version));
  }
  const stream = new ChangeStream(
    store,
    request.converter,
    { database, ...selector },
    after ?? { version, count: Infinity },
    request.integer("preview"),
  );
  await stream.start();
  return stream;
}

function parseEventId(id: string): Position {
  const [, version, count = Infinity] = /^([0-9a-f]{16}0000)(?:-(\d{1,9}))?$/.exec(id) ?? [];
  if (version !== undefined) return { version: parseVersionstamp(version), count: Number(count) };
  throw new UsageError(`after and Last-Event-ID must be a version or an event id, got ${jsonExcerpt(id)}`);
}

function formatEventId({ version, count }: Position): string {
  return formatVersionstamp(version) + (count === Infinity ? "" : `-${count}`);
}

function countValueBytes({ events }: WatchResponse): number {
  return events.flatMap(({ changes }) => changes).reduce((sum, { value }) => sum + value.length, 0);
}

export class ChangeStream implements EventStream {
  readonly #store: Pick<ClusterStore, "subscribe">;
  readonly #converter: Converter;
  readonly #watch: Omit<Watch, "afterVersion">;
  readonly #previewLength: number | undefined;
  #buffered: BufferedEvent[];
  /** The size of the buffered changes. */
  #bufferedBytes = 0;
  #maxBufferedBytes = MAX_BUFFERED_BYTES;
  /** The position after the buffered events. */
  #position: Position;
  /** The positions before and after the last result of `read`. */
  #lastRead: { readonly start: Position; readonly end: Position };
  #subscription: AbortController | undefined;
  #failure: unknown;
  #isClosed = false;
  #wake = () => {};

  constructor(
    store: Pick<ClusterStore, "subscribe">,
    converter: Converter,
    watch: Omit<Watch, "afterVersion">,
    position: Position,
    previewLength?: number,
  ) {
    this.#store = store;
    this.#converter = converter;
    this.#watch = watch;
    this.#previewLength = previewLength;
    this.#position = position;
    this.#lastRead = { start: position, end: position };
    // Gives the client an id to resume from even if nothing changes.
    this.#buffered = [{ position }];
  }

  /** Waits until the node accepts the watch, so that a rejection can still be an HTTP status. */
  async start(): Promise<void> {
    await this.#nextResponse();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async read(isRetry: boolean): Promise<Uint8Array<ArrayBuffer>> {
    const start = isRetry ? this.#lastRead.start : this.#lastRead.end;
    if (isRetry) this.#rewind(start);
    await this.#fill(Infinity, () => this.#buffered.length > 0);
    const sizeBytes = this.#bufferedBytes;
    if (sizeBytes <= MAX_BUFFERED_BYTES) return this.#take(start);
    const backlog = this.#converter.watchBacklog;
    // Thousands of watches must not each hold a large value while they wait.
    if (backlog.hasWaiters || sizeBytes > backlog.available) this.#rewind(start);
    return backlog.run(Math.min(sizeBytes, backlog.capacity), async () => {
      await this.#fill(sizeBytes, () => this.#bufferedBytes > 0);
      return this.#take(start);
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#wake();
  }

  #rewind(position: Position): void {
    this.#unsubscribe();
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#position = position;
  }

  async #fill(maxBytes: number, isDone: () => boolean): Promise<void> {
    this.#maxBufferedBytes = maxBytes;
    while (!isDone() && !this.#isClosed) await this.#nextResponse();
    this.#maxBufferedBytes = MAX_BUFFERED_BYTES;
  }

  #take(start: Position): Promise<Uint8Array<ArrayBuffer>> {
    const sizeBytes = this.#bufferedBytes;
    this.#bufferedBytes = 0;
    this.#lastRead = { start, end: this.#position };
    return this.#converter.run(sizeBytes, this.#format(this.#buffered.splice(0)));
  }

  *#format(events: readonly BufferedEvent[]): Sliced<Uint8Array<ArrayBuffer>> {
    let text = "";
    for (const { position, change } of events) {
      let data = "{}";
      if (change === undefined) text += "event: progress\n";
      else {
        const key = keyToLosslessJson(this.#watch.database, change.key);
        const fields = { kind: change.kind, key, version: formatVersionstamp(position.version) };
        data = yield* formatWithValue(fields, change, change.kind === "set" ? this.#previewLength : 0);
      }
      text += `id: ${formatEventId(position)}\ndata: ${data}\n\n`;
      yield;
    }
    if (text === "" && this.#failure !== undefined) {
      text = `event: error\ndata: ${new TextDecoder().decode(errorReply(this.#failure).body)}\n`;
      this.#failure = undefined;
    }
    return encoder.encode(text);
  }

  #nextResponse(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (this.#subscription === undefined) void this.#follow();
    });
  }

  #unsubscribe(): void {
    this.#subscription?.abort();
    this.#subscription = undefined;
  }

  async #follow(): Promise<void> {
    const { signal } = this.#subscription = new AbortController();
    const { version, count } = this.#position;
    // 0 would mean "from now on". The first log entry changes no key.
    const afterVersion = Math.max(1, count === Infinity ? version : version - 1);
    const received = { count: 0 };
    try {
      for await (const response of this.#store.subscribe({ ...this.#watch, afterVersion }, signal)) {
        if (signal.aborted) return;
        const before = this.#position;
        this.#buffer(response, received);
        if (this.#position !== before && countValueBytes(response) > MAX_RETAINED_BYTES) this.#unsubscribe();
        this.#wake();
      }
    } catch (error) {
      if (signal.aborted) return;
      // The client library's message has advice for its own API.
      this.#failure = error instanceof NotDoneError
        ? new NotDoneError("this node cannot serve the watch now; resume it on any node with Last-Event-ID")
        : error;
    }
    if (!signal.aborted) this.close();
  }

  /** @param received counts the subscription's changes of the current version */
  #buffer({ events, progressVersion }: WatchResponse, received: { count: number }): void {
    for (const { version, changes, more, compactedVersion } of events) {
      if (compactedVersion > 0) throw new CompactedError(formatVersionstamp(compactedVersion));
      for (const change of changes) {
        received.count++;
        if (version === this.#position.version && received.count <= this.#position.count) continue;
        const position = { version, count: !more && change === changes.at(-1) ? Infinity : received.count };
        const { key, value } = change;
        const sizeBytes = this.#bufferedBytes + EVENT_BYTES + key.length + value.length;
        if (sizeBytes > this.#maxBufferedBytes) return this.#unsubscribe();
        // What may stay buffered is copied, because a view would retain the whole response.
        const kept = sizeBytes > MAX_BUFFERED_BYTES
          ? change
          : { ...change, key: key.slice(), value: value.slice() };
        this.#buffered.push({ position, change: kept });
        this.#bufferedBytes = sizeBytes;
        this.#position = position;
      }
      if (!more) received.count = 0;
    }
    if (progressVersion < this.#position.version) return;
    this.#position = { version: progressVersion, count: Infinity };
    // The node reports progress every few seconds, which also keeps proxies from closing an idle stream.
    if (this.#buffered.length === 0) this.#buffered.push({ position: this.#position });
  }
}
