/**
 * `watch`: a streaming response that sends the state of a set of keys whenever it changes.
 *
 * Each frame is a consistent view of all the keys and is built only after the previous one was consumed. A
 * slow client therefore skips only values that were already overwritten.
 *
 * @module
 */
import { CompactedError } from "../../calls/mod.ts";
import {
  EventCache,
  SMALL_RESPONSE_BYTES,
  type StoreService,
  type StoreWatch,
  type WatchEncoder,
} from "../../service/mod.ts";
import type { HttpCaller } from "../http/gateway/callers.ts";
import type { Output } from "../http/limits/output.ts";
import { badRequest, type ConnectionHandle, type HttpRequest, MAX_STREAMS } from "../../net/http/mod.ts";
import { isFromProxy } from "../http/authenticator.ts";
import { checkWatch } from "./limits.ts";
import { decodeWatch, encodeWatchFrame, FRAME_LENGTH_BYTES } from "./messages.ts";

/**
 * The estimated memory per watched key, excluding the key's bytes. Those are charged four times: for one copy
 * in this module, one in the cursor, and two in the watch's name, which is in hex.
 */
const KEY_BYTES = 512;

/** Keepalive interval. */
const PING_MS = 5_000;
/**
 * The most watches on one connection, which leaves some HTTP/2 streams free for other calls. Deno's client
 * uses one connection, and if all its streams were watches, every other call would hang silently. Proxies are
 * exempt because they open more connections.
 */
const MAX_WATCHES_PER_CONNECTION = MAX_STREAMS - 48;
/** An empty frame, used as a keepalive. */
const PING = new Uint8Array(FRAME_LENGTH_BYTES);

/** All of Deno KV's watches on this node. */
export class Watches {
  readonly #frames: EventCache<Uint8Array>;
  readonly #countsByConnection = new WeakMap<ConnectionHandle, number>();

  constructor(nowMs: () => number) {
    this.#frames = new EventCache(nowMs);
  }

  /** Starts a watch and returns its response body, whose first frame is the current state. */
  async open(
    { store, streams }: HttpCaller,
    database: string,
    message: Uint8Array,
    request: HttpRequest,
    output: Output,
  ): Promise<AsyncIterable<Uint8Array>> {
    const { connection, headers } = request;
    // Copy the keys: a view would retain the request, which may be padded to 2 MB, for the watch's lifetime.
    const keys = checkWatch(decodeWatch(message)).keys.map(({ key }) => key.slice());
    if (
      !isFromProxy(headers) && (this.#countsByConnection.get(connection) ?? 0) >= MAX_WATCHES_PER_CONNECTION
    ) {
      throw badRequest(
        `Too many watches on one connection (max ${MAX_WATCHES_PER_CONNECTION}); open another Kv for more`,
      );
    }
    let body: WatchBody | undefined = undefined;
    const keyBytes = keys.reduce((sum, { length }) => sum + KEY_BYTES + 4 * length, 0);
    streams.open(request, output, () => body?.end(), keyBytes);
    this.#count(connection, 1);
    request.onClose(() => this.#count(connection, -1));
    body = new WatchBody(store, database, keys, output, this.#frames);
    request.onClose(() => body.end());
    // Confirm a quorum before the response starts, so that a failure gets an HTTP error status, after which
    // clients back off.
    await store.version();
    return output.stream(() => body.nextFrame());
  }

  #count(connection: ConnectionHandle, delta: number): void {
    this.#countsByConnection.set(connection, (this.#countsByConnection.get(connection) ?? 0) + delta);
  }
}

/**
 * The response body of one client's watch. It uses the store's changes only as a signal to read the watched
 * keys again. The watch fails on a partitioned node, so that the client can reconnect to another.
 */
class WatchBody implements WatchEncoder<Uint8Array | number> {
  readonly #name: string;
  #watch: StoreWatch<Uint8Array | number>;
  /**
   * The versions of the watched keys in the last frame, joined with commas. If they are unchanged, so are the
   * values.
   */
  #versions: string | undefined;

  constructor(
    readonly store: StoreService,
    readonly database: string,
    readonly keys: readonly Uint8Array[],
    readonly output: Output,
    readonly frames: EventCache<Uint8Array>,
  ) {
    this.#name = [database, ...keys.map((key) => key.toHex())].join();
    this.#watch = this.#open();
  }

  /** Ends the body cleanly so that clients reopen the watch. Some treat an aborted body as an error. */
  end(): void {
    this.#watch.close();
  }

  /**
   * Waits for the next frame, and resolves to undefined once the watch has ended. If it rejects, the response
   * just ends; the client then reopens the watch and receives the error at that point.
   */
  async nextFrame(): Promise<Uint8Array | undefined> {
    for (;;) {
      try {
        const frame = await this.#watch.next();
        if (typeof frame !== "number") return frame;
        await this.output.acquireEvents(frame);
        this.#watch.markReady();
      } catch (error) {
        // If the client was so slow that its changes were compacted, restart the watch. The client needs only
        // the current state of its keys, not every change.
        if (!(error instanceof CompactedError) || this.#watch.isRemoved) throw error;
        this.#watch.close();
        this.#watch = this.#open();
      }
    }
  }

  /**
   * Builds the next frame from the current state of the watched keys. Returns the frame's size instead if it
   * must wait for memory, and undefined if there is nothing to send.
   */
  finish(
    _changeCount: number,
    _progressVersion: number,
    isProgressDue: boolean,
  ): Uint8Array | number | undefined {
    const { store: { machine }, output: { allowedBytes }, frames } = this;
    const entries = this.keys.map((key) => machine.view(this.database, key));
    const versions = entries.map((entry) => entry?.version ?? 0).join();
    // If no key has changed, send a ping when one is due, or when memory was reserved for a large frame that
    // is no longer needed. Only sending a frame releases that memory.
    if (versions === this.#versions) {
      return isProgressDue || allowedBytes > SMALL_RESPONSE_BYTES ? PING : undefined;
    }
    const sizeBytes = entries.reduce(
      (sum, entry) => sum + (entry ? entry.key.length + entry.value.length : 0),
      0,
    );
    if (sizeBytes > allowedBytes) return sizeBytes;
    this.#versions = versions;
    const id = `${versions} ${this.#name}`;
    return frames.get(id) ?? frames.add(id, encodeWatchFrame(entries));
  }

  #open(): StoreWatch<Uint8Array | number> {
    return this.store.watch(
      { database: this.database, keys: this.keys, ranges: [], afterVersion: 0 },
      this,
      PING_MS,
    );
  }
}
