/**
 * Watches as server-sent events.
 *
 * An event's id is its version, or `VERSION-N` after the Nth change of a transaction that has more. Every node orders
 * the changes in the same way, so `Last-Event-ID` resumes on any node without a gap or a duplicate.
 *
 * @module
 */
import {
  compareBytes,
  crc32,
  formatVersionstamp,
  parseVersionstamp,
  type Watch,
} from "../../../packraft/mod.ts";
import { aheadError, CompactedError, Entry, findWatchStart, type WatchChange } from "../../calls/mod.ts";
import type { Sliced } from "../../formats/deno_kv/mod.ts";
import { formatChangeJson, jsonExcerpt, UsageError } from "../../formats/mod.ts";
import type { StoreService, WatchCursor } from "../../service/mod.ts";
import { type Converter, SMALL_INPUT_BYTES } from "../http/limits/slicing.ts";
import { errorReply } from "./errors.ts";
import { parseKey } from "./keys.ts";
import { parseBounds } from "./list.ts";
import type { EventStream, Operation } from "./operation.ts";
import type { ApiRequest } from "./request.ts";
import { ref } from "./schemas.ts";
import { HISTORY_STATUSES } from "./history.ts";

/** Progress events also keep proxies from closing an idle stream. */
const PROGRESS_MS = 4_000;
/** The size of an event without its key and value. */
const EVENT_BYTES = 128;
const encoder = new TextEncoder();

const COMMON = {
  method: "GET",
  role: "read",
  response: { "text/event-stream": ref("EventData") },
  statuses: {
    ...HISTORY_STATUSES,
    410: "The changes have been compacted. List the keys again and watch after that version.",
  },
} as const;
const PARAMETERS = ["db", "key_encoding", "after", "previous", "preview", "Last-Event-ID"] as const;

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
interface StreamEvent {
  readonly position: Position;
  readonly change?: WatchChange;
}

async function openWatch(
  request: ApiRequest,
  selector: Pick<Watch, "keys" | "ranges">,
): Promise<EventStream> {
  const { database, principal: { store } } = request;
  const text = request.text("after");
  const revision = /^\d{1,15}$/.test(text ?? "") ? Math.max(1, Number(text)) : undefined;
  const watch = {
    database,
    ...selector,
    minRevision: revision && revision + 1,
    previous: request.flag("previous"),
  };
  // EventSource reconnects with the original URL, so the header takes precedence.
  const id = request.header("last-event-id") || (revision ? undefined : text);
  const after = id === undefined ? undefined : parseEventId(id);
  const version = revision || watch.previous
    ? await findWatchStart(store, watch, after ? {} : { revision })
    : await store.version();
  if (after !== undefined && after.version > version) throw aheadError(after.version, version);
  const stream = new ChangeStream(
    store,
    request.converter,
    watch,
    after ?? { version, count: Infinity },
    request.integer("preview"),
  );
  await stream.start();
  return stream;
}

function parseEventId(id: string): Position {
  const [, version, count = Infinity] = /^([0-9a-f]{16}0000)(?:-(\d{1,9}))?$/.exec(id) ?? [];
  if (version !== undefined) return { version: parseVersionstamp(version), count: Number(count) };
  throw new UsageError(
    `after must be a version, a revision or an event id, and Last-Event-ID an event id; got ${
      jsonExcerpt(id)
    }`,
  );
}

function formatEventId({ version, count }: Position): string {
  return formatVersionstamp(version) + (count === Infinity ? "" : `-${count}`);
}

export class ChangeStream implements EventStream {
  readonly #store: Pick<StoreService, "watch">;
  readonly #converter: Converter;
  readonly #watch: Omit<Watch, "afterVersion">;
  readonly #previewLength: number | undefined;
  /** Undefined once the stream is closed. */
  #cursor: WatchCursor | undefined;
  /** The positions before and after the last result of `read`. */
  #lastStart: Position | undefined;
  #position: Position;
  /** How many changes of its current version the cursor has returned. */
  #changeCount = 0;
  /** What the cursor's next change replaced. */
  #previous: WatchChange["previous"];

  constructor(
    store: Pick<StoreService, "watch">,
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
    this.#cursor = this.#open();
  }

  /** Tries the cursor, so that a rejection can still be an HTTP status. */
  async start(): Promise<void> {
    const start = this.#position;
    await this.#take();
    this.#rewind(start);
  }

  async read(isRetry: boolean): Promise<Uint8Array<ArrayBuffer>> {
    // The first event gives the client an id to resume from even if nothing changes.
    if (this.#lastStart === undefined) return this.#convert([{ position: this.#lastStart = this.#position }]);
    try {
      if (isRetry) this.#rewind(this.#lastStart);
      const previous = this.#position;
      // Within a version, moving back would skip all its earlier changes again.
      if (this.#changeCount > 0) {
        this.#lastStart = previous;
        return await this.#readInTurn();
      }
      return await this.#take().then((events) => {
        // While this watch was idle, changes to other keys may have pushed its previous position out of the watch buffer.
        const version = (events[0]?.position.version ?? 0) - 1;
        const start = this.#lastStart = version > previous.version ? { version, count: Infinity } : previous;
        if (countBytes(events) <= SMALL_INPUT_BYTES) return this.#convert(events);
        const release = this.#converter.watchBacklog.tryAcquire(1);
        return release ? this.#convert(events).finally(release) : this.#readLater(start);
      });
    } catch (error) {
      this.close();
      return encoder.encode(`event: error\ndata: ${new TextDecoder().decode(errorReply(error).body)}\n`);
    }
  }

  close(): void {
    this.#cursor?.close();
    this.#cursor = undefined;
  }

  /** Thousands of watches must not each hold a large value while they wait. */
  #readLater(start: Position): Promise<Uint8Array<ArrayBuffer>> {
    this.#rewind(start);
    return this.#readInTurn();
  }

  #readInTurn(): Promise<Uint8Array<ArrayBuffer>> {
    return this.#converter.watchBacklog.run(1, async () => this.#convert(await this.#take()));
  }

  #open(): WatchCursor {
    const { version, count } = this.#position;
    // 0 would mean "from now on". The first log entry changes no key.
    return this.#store.watch({
      ...this.#watch,
      afterVersion: Math.max(1, count === Infinity ? version : version - 1),
    });
  }

  #rewind(position: Position): void {
    this.#position = position;
    this.#changeCount = 0;
    this.#previous = undefined;
    this.#cursor?.close();
    this.#cursor &&= this.#open();
  }

  /** Resolves to no events only if the stream is closed. */
  async #take(): Promise<StreamEvent[]> {
    const taken: StreamEvent[] = [];
    while (taken.length === 0) {
      const response = await this.#cursor?.next(PROGRESS_MS);
      if (response === undefined) break;
      for (const { version, changes, more, compactedVersion, previous } of response.events) {
        if (compactedVersion > 0) {
          if (taken.length === 0) throw new CompactedError(formatVersionstamp(compactedVersion));
          this.#rewind(this.#position); // the next read fails
          return taken;
        }
        for (const change of changes) {
          if (++this.#changeCount <= this.#position.count && version === this.#position.version) continue;
          this.#position = {
            version,
            count: !more && change === changes.at(-1) ? Infinity : this.#changeCount,
          };
          taken.push({
            position: this.#position,
            change: this.#previous ? { ...change, previous: this.#previous } : change,
          });
        }
        this.#previous = previous?.[0];
        if (!more) this.#changeCount = 0;
      }
      if (response.progressVersion < this.#position.version) continue;
      this.#position = { version: response.progressVersion, count: Infinity };
      if (taken.length === 0) taken.push({ position: this.#position });
    }
    return taken;
  }

  #convert(events: readonly StreamEvent[]): Promise<Uint8Array<ArrayBuffer>> {
    return this.#converter.run(countBytes(events), this.#format(events));
  }

  *#format(events: readonly StreamEvent[]): Sliced<Uint8Array<ArrayBuffer>> {
    let text = "";
    for (const { position, change } of events) {
      const data = change === undefined ? "{}" : yield* this.#formatChange(position.version, change);
      text += `${change ? "" : "event: progress\n"}id: ${formatEventId(position)}\ndata: ${data}\n\n`;
      yield;
    }
    return encoder.encode(text);
  }

  *#formatChange(version: number, change: WatchChange): Sliced<string> {
    const { kind, key, value, encoding, modRevision, writeCount, previous } = change;
    const [{ database }, { events }] = [this.#watch, this.#converter];
    const previewLength = this.#previewLength;
    // One version can set a key twice, even to values with the same checksum.
    const id = [
      version,
      kind,
      key.toHex(),
      encoding,
      crc32(value),
      modRevision,
      writeCount,
      !previous,
      previewLength,
      database,
    ].join();
    const cached = events.get(id);
    if (cached !== undefined && compareBytes(cached.value, value) === 0) return cached.text;
    const text = yield* formatChangeJson(
      database,
      new Entry(change, database, version),
      change,
      previewLength,
    );
    return events.add(id, { text, value: value.slice(), length: text.length + value.length }).text;
  }
}

function countBytes(events: readonly StreamEvent[]): number {
  return events.reduce(
    (sum, { change }) =>
      sum +
      (change
        ? EVENT_BYTES + change.key.length + change.value.length + (change.previous?.value.length ?? 0)
        : 0),
    0,
  );
}
