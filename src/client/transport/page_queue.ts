/**
 * Buffers the pages of a streamed response. By default there is no backpressure, which would force the
 * node to retain old data. Subscriptions are endless, so their queue is bounded and overflow fails the
 * subscription.
 *
 * @module
 */
import type { ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import { SlowConsumerError } from "../../calls/mod.ts";

export type Page = ClientResponseOf<"QueryResponse" | "SubscribeResponse">;

export function isPage(response: ClientResponse): response is Page {
  return response.type === "QueryResponse" ||
    response.type === "SubscribeResponse";
}

export function hasMore(page: Page): boolean {
  return page.type === "SubscribeResponse" ? !page.done : page.more;
}

type EventPage = ClientResponseOf<"SubscribeResponse">;

/**
 * The size at which a node splits a subscription's events into another response. It splits earlier if its
 * time budget runs out.
 */
const RESPONSE_BYTES = 64 * 1024;

/**
 * Merges two consecutive subscription pages if the first is a small partial response or either has no events.
 * Otherwise returns undefined. A node can send hundreds of such pages in a burst, which would overflow the
 * queue however fast the consumer is.
 */
function mergePages(last: EventPage, page: EventPage): EventPage | undefined {
  if (page.done) return undefined;
  if (page.events.length === 0) {
    return { ...last, progressVersion: Math.max(last.progressVersion, page.progressVersion) };
  }
  if (last.events.length === 0) return page;
  if (
    last.progressVersion > 0 || last.events.reduce((sum, { length }) => sum + length, 0) >= RESPONSE_BYTES
  ) {
    return undefined;
  }
  return { ...page, events: last.events.concat(page.events) };
}

export class PageQueue {
  readonly #maxPages: number;
  readonly maxBytes: number;
  /** The size of the query results that have not been taken. */
  bufferedBytes = 0;
  #pages: Page[] = [];
  /**
   * The pages that the consumer is working through, in reverse order. They no longer count towards
   * `#maxPages`.
   */
  #taken: Page[] = [];
  #end: { readonly error?: unknown } | undefined;
  #hasStarted = false;
  #wake: (() => void) | undefined;
  /** How long a query waits for a silent node after its first page. Default: one attempt timeout. */
  maxSilenceMs: number | undefined;
  /** Cancels the request that feeds this queue. Called when the consumer stops, or falls too far behind. */
  cancel: (() => void) | undefined;
  /** Called with the first page. */
  onFirstPage: ((page: Page) => void) | undefined;
  /** The connection that feeds this queue. */
  source: { setPaused(isPaused: boolean): void; reportProgress(): void } | undefined;
  /** Called when `bufferedBytes` has changed. */
  onResize: (() => void) | undefined;

  /**
   * @param maxPages the stream fails when more pages than this are buffered
   * @param maxBytes a `ReadAheadBudget` pauses reading while more bytes of query results are buffered
   */
  constructor(maxPages = Infinity, maxBytes = Infinity) {
    this.#maxPages = maxPages;
    this.maxBytes = maxBytes;
  }

  /** Whether a page has arrived. From then on, the request can no longer be retried. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  push(page: Page): void {
    if (!this.#hasStarted) this.onFirstPage?.(page);
    this.#hasStarted = true;
    if (this.#end !== undefined) return this.cancel?.(); // a retry succeeded after the consumer stopped
    const last = this.#pages.at(-1);
    const merged = last?.type === "SubscribeResponse" && page.type === last.type
      ? mergePages(last, page)
      : undefined;
    if (merged !== undefined) return void this.#pages.splice(-1, 1, merged);
    if (this.#pages.length >= this.#maxPages) {
      const message = `subscription cancelled: ${this.#maxPages} responses are unconsumed; ` +
        "consume them faster, or resubscribe from the last processed event";
      this.end({ error: new SlowConsumerError(message) });
      return this.cancel?.();
    }
    this.#pages.push(page);
    this.#count(page, 1);
    this.#wake?.();
  }

  /** Ends the stream, optionally with an error. Buffered pages are still delivered. */
  end(end: { readonly error?: unknown }): void {
    this.#end ??= end;
    this.#wake?.();
  }

  /** Removes the next page. After the last one, throws the error that ended the stream, if any. */
  take(): Page | "pending" | "ended" {
    if (this.#taken.length === 0 && this.#pages.length > 0) {
      [this.#taken, this.#pages] = [this.#pages.reverse(), this.#taken];
    }
    const page = this.#taken.pop();
    if (page !== undefined) {
      this.#count(page, -1);
      return page;
    }
    if (this.#end === undefined) return "pending";
    if ("error" in this.#end) throw this.#end.error;
    return "ended";
  }

  #count(page: Page, sign: 1 | -1): void {
    if (page.type !== "QueryResponse") return;
    for (const { length } of page.results) this.bufferedBytes += sign * length;
    this.onResize?.();
  }

  /** Resolves when a page arrives or the stream ends. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#wake = resolve);
  }
}
