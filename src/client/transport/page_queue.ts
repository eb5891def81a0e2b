/**
 * Holds the pages of a long answer until the reader takes them. The node does not wait for a slow reader, because it
 * would have to keep old data meanwhile. News never ends, so the queue holds only a limited amount: beyond that the
 * subscription fails, and the reader can begin another.
 *
 * @module
 */
import type { ClientResponse, ClientResponseOf } from "../../../packraft/mod.ts";
import { SlowConsumerError } from "../errors.ts";

/** One page of an answer. */
export type Page = ClientResponseOf<"DataResponse" | "QueryResponse" | "SubscribeResponse">;

export function isPage(response: ClientResponse): response is Page {
  return response.type === "DataResponse" || response.type === "QueryResponse" ||
    response.type === "SubscribeResponse";
}

/** Whether another page of the same answer follows. */
export function hasMore(page: Page): boolean {
  return page.type === "SubscribeResponse" ? !page.isOver : page.more;
}

type NewsPage = ClientResponseOf<"SubscribeResponse">;

/** A node ends a response at this size, or earlier if it has taken long. */
const RESPONSE_BYTES = 64 * 1024;

/**
 * One page for two that wait, if the first is only the beginning of a response or one of them has no news. A node may
 * send hundreds of such pages at once, and no loop could take them faster.
 */
function joined(last: NewsPage, page: NewsPage): NewsPage | undefined {
  if (page.isOver) return undefined;
  if (page.news.length === 0) return { ...last, toldUpTo: Math.max(last.toldUpTo, page.toldUpTo) };
  if (last.news.length === 0) return page;
  if (last.toldUpTo > 0 || last.news.reduce((sum, { length }) => sum + length, 0) >= RESPONSE_BYTES) {
    return undefined;
  }
  return { ...page, news: last.news.concat(page.news) };
}

export class PageQueue {
  readonly #maxPages: number;
  #pages: Page[] = [];
  #end: { readonly error?: unknown } | undefined;
  #isBegun = false;
  #wake: (() => void) | undefined;
  /** Called when the reader wants no more pages. */
  cancel: (() => void) | undefined;
  /** Called with the first page. */
  onBegun: ((page: Page) => void) | undefined;

  /** @param maxPages the answer is given up when more pages than this wait */
  constructor(maxPages = Infinity) {
    this.#maxPages = maxPages;
  }

  /** Whether a page has been handed out. No other answer can replace this one then. */
  get isBegun(): boolean {
    return this.#isBegun;
  }

  push(page: Page): void {
    if (!this.#isBegun) this.onBegun?.(page);
    this.#isBegun = true;
    if (this.#end !== undefined) return this.cancel?.(); // a retry succeeded after the reader had left
    const last = this.#pages.at(-1);
    const both = last?.type === "SubscribeResponse" && page.type === last.type
      ? joined(last, page)
      : undefined;
    if (both !== undefined) return void this.#pages.splice(-1, 1, both);
    if (this.#pages.length >= this.#maxPages) {
      const message = `the subscription has ended: ${this.#maxPages} responses wait for its loop; ` +
        "take them faster, or subscribe again from where the loop has got to";
      this.end({ error: new SlowConsumerError(message) });
      return this.cancel?.();
    }
    this.#pages.push(page);
    this.#wake?.();
  }

  /** Ends the queue: there are no more pages, or an error came. */
  end(end: { readonly error?: unknown }): void {
    this.#end ??= end;
    this.#wake?.();
  }

  async *walk(): AsyncGenerator<Page, void> {
    try {
      for (;;) {
        const pages = this.#pages;
        this.#pages = [];
        yield* pages;
        if (this.#pages.length > 0) continue;
        if (this.#end !== undefined) {
          if ("error" in this.#end) throw this.#end.error;
          return;
        }
        await new Promise<void>((resolve) => this.#wake = resolve);
      }
    } finally {
      this.cancel?.();
    }
  }
}
