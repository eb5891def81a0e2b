/**
 * Iterates over a streamed response. The iterator is not an async generator, because each generator that a
 * watch event passes through costs several promises per event.
 *
 * @module
 */
import type { ClientRequest } from "../../../packraft/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import type { StreamedReadOptions } from "../../calls/mod.ts";
import { type Page, PageQueue } from "../transport/page_queue.ts";
import { ReadAheadBudget } from "../transport/read_ahead_budget.ts";
import type { CallLimits } from "./call_limits.ts";
import type { Caller } from "./caller.ts";

/** A subscription fails with `SlowConsumerError` above this many unconsumed responses. */
const MAX_BUFFERED_RESPONSES = 256;
/** Each client's budget, for its streams that have `maxBufferedBytes`. */
const budgets = new WeakMap<Caller, ReadAheadBudget>();

/** An async iterator over the pages of a streamed response. Only one `next()` may be pending at a time. */
export interface ResponseStream<Item> extends AsyncIterable<Item, void> {
  next(): Promise<IteratorResult<Item, void>>;
  return(): Promise<IteratorResult<Item, void>>;
}

/** The options of a streamed request. `serverIndex` selects which of the configured servers to try first. */
export type StreamOptions = Omit<StreamedReadOptions, "stale" | "onAge"> & {
  readonly serverIndex?: number;
};

/**
 * Iterates over the decoded pages of one streamed response. The first `next()` sends the request. `return()`
 * cancels it, even while a `next()` is pending.
 */
export class PageStream<Item> implements ResponseStream<Item> {
  readonly #caller: Caller;
  readonly #request: ClientRequest;
  readonly #options: StreamOptions | undefined;
  readonly #decode: (page: Page) => Item;
  readonly #queue: PageQueue;
  #limits: CallLimits | undefined;
  #removeListener: (() => void) | undefined;
  #leaveBudget: (() => void) | undefined;
  #isClosed = false;

  constructor(
    caller: Caller,
    request: ClientRequest,
    options: StreamOptions | undefined,
    decode: (page: Page) => Item,
  ) {
    this.#caller = caller;
    this.#request = request;
    this.#options = options;
    this.#decode = decode;
    const maxPages = request.type === "SubscribeRequest" ? MAX_BUFFERED_RESPONSES : Infinity;
    this.#queue = new PageQueue(maxPages, options?.maxBufferedBytes);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<Item, void>> {
    const mayBeIdle = this.#limits !== undefined && this.#request.type === "SubscribeRequest";
    const endWait = mayBeIdle ? undefined : this.#caller.waits?.start();
    try {
      while (!this.#isClosed) {
        const limits = this.#limits ??= this.#send();
        const page = this.#queue.take();
        if (page === "pending") await this.#queue.changed();
        else if (page === "ended") this.#close();
        else {
          // Check for an abort or a closed client on every page. Even if all pages have already arrived, the
          // consumer may take many seconds to get through them.
          this.#caller.throwIfCancelled(limits);
          endWait?.(true);
          return { done: false, value: this.#decode(page) };
        }
      }
      return { done: true, value: undefined };
    } catch (error) {
      this.#close();
      throw error;
    } finally {
      endWait?.(false);
    }
  }

  return(): Promise<IteratorResult<Item, void>> {
    this.#close();
    return Promise.resolve({ done: true, value: undefined });
  }

  #send(): CallLimits {
    const limits = this.#caller.limits(this.#options);
    this.#removeListener = onAbort(limits.signal, () => {
      this.#queue.end({ error: limits.signal?.reason });
      // Cancel now: the consumer may never call `next()` again, and the node would keep sending.
      this.#queue.cancel?.();
    });
    if (!this.#options?.restartable) this.#queue.maxSilenceMs = limits.timeoutMs;
    if (this.#queue.maxBytes < Infinity) this.#joinBudget();
    this.#caller.stream(this.#request, limits, this.#queue, this.#options?.serverIndex);
    return limits;
  }

  #joinBudget(): void {
    const budget = budgets.getOrInsertComputed(this.#caller, () => new ReadAheadBudget());
    this.#leaveBudget = budget.add(this.#queue);
    this.#queue.onResize = () => budget.update();
    this.#options?.onOpen?.(() => this.#queue.source?.reportProgress());
  }

  #close(): void {
    this.#isClosed = true;
    this.#removeListener?.();
    this.#queue.end({});
    this.#queue.cancel?.();
    this.#leaveBudget?.();
  }
}
