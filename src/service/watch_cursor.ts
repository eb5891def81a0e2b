/**
 * Watches by version. A cursor is a position in the node's watch buffer, so one that is not read buffers nothing.
 *
 * @module
 */
import { type ClientResponse, type Watch, WATCH_EVENTS } from "../../packraft/mod.ts";
import type { Identity } from "../auth/mod.ts";
import { clientClosed, decodeResult, encodeQuery, toClientError, type WatchResponse } from "../calls/mod.ts";
import type { WatchStream } from "../replica/mod.ts";
import type { LocalReplica } from "./local_replica.ts";

const CACHE_BYTES = 4 * 1024 * 1024;
const CACHE_ENTRY_BYTES = 256;
/** Watchers that keep up have their events by then. Older ones would only hold memory. */
const CACHE_LIFETIME_MS = 2_000;

export class WatchCursor {
  readonly #replica: LocalReplica;
  readonly #stream: WatchStream;
  #wake = () => {};

  constructor(replica: LocalReplica, identity: Identity, watch: Watch) {
    const result = replica.node.subscribe(identity, {
      type: "SubscribeRequest",
      query: encodeQuery("watch", watch),
    });
    if (result === undefined || "type" in result) throw toError(result);
    const { onClose } = this.#stream = result;
    this.#replica = replica;
    replica.node.watchCount++;
    result.onEvents = () => replica.paceWake(this.#wake);
    result.onClose = () => {
      onClose();
      replica.node.watchCount--;
      this.#wake();
    };
  }

  /**
   * Waits for events, or reports progress after `maxWaitMs`, or later on a node with very many watches. The first call
   * does not wait. Resolves to undefined once the cursor is closed, and rejects if the node is cut off from its cluster.
   */
  async next(maxWaitMs?: number): Promise<WatchResponse | undefined> {
    const stream = this.#stream;
    if (!stream.hasEvents && !stream.isClosed) {
      const cancelTimer = maxWaitMs === undefined
        ? undefined
        : this.#replica.platform.after(this.#replica.scaleKeepAliveMs(maxWaitMs), () => this.#wake());
      await new Promise<void>((wake) => this.#wake = wake);
      cancelTimer?.();
    }
    return this.#replica.runSlice("bulk", () => {
      if (stream.isClosed) return undefined;
      const response = stream.take();
      if (response.type !== "SubscribeResponse") throw toError(response);
      const events = response.events.map((event) => decodeResult(WATCH_EVENTS, event));
      return { events, progressVersion: response.progressVersion };
    });
  }

  close(): void {
    this.#stream.close();
  }
}

function toError(response: ClientResponse | undefined): Error {
  return response?.type === "ErrorResponse" ? toClientError(response) : clientClosed();
}

/** Recently encoded events, for the other watchers that get the same bytes. */
export class EventCache<Event extends { readonly length: number }> {
  readonly #events = new Map<number | string, Event>();
  readonly #nowMs: () => number;
  #sizeBytes = 0;
  #clearedMs = -Infinity;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get(id: number | string): Event | undefined {
    return this.#events.get(id);
  }

  add(id: number | string, event: Event): Event {
    const nowMs = this.#nowMs();
    if (this.#sizeBytes > CACHE_BYTES || nowMs - this.#clearedMs > CACHE_LIFETIME_MS) {
      this.#events.clear();
      this.#sizeBytes = 0;
      this.#clearedMs = nowMs;
    }
    this.#sizeBytes += CACHE_ENTRY_BYTES + `${id}`.length + event.length;
    this.#events.set(id, event);
    return event;
  }
}
