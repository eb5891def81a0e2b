/**
 * Splits a large response into lazily built pages.
 *
 * Nothing may reference a page after yielding it, or each slow reader would pin a megabyte. A suspended
 * generator retains its variables and the last value of each `for of` and `yield*`, so every generator on the
 * response path must use the form `yield make()`.
 *
 * @module
 */
import { MAX_QUERY_RESULT_BYTES } from "../../packraft/mod.ts";
import { describeType } from "./errors.ts";

/**
 * The largest response that is built immediately. Larger responses are built only when they can be sent;
 * otherwise thousands could pile up in memory.
 */
export const MAX_SMALL_RESPONSE_BYTES = 4 * 1024;
/** Target payload per message, well below the frame size limit. */
const PAGE_BYTES = 256 * 1024;
/**
 * The limit on items in one response. Small items cost CPU time too: a page of 60,000 stalled a leader long
 * enough to depose it.
 */
export const MAX_PAGE_ITEMS = 2_048;
/** Upper bound on the encoding overhead per item. */
const ITEM_BYTES = 8;

/**
 * A sentinel query result, compared by identity, that lets the node yield during a long scan without matches.
 * Skipping a million expired keys would otherwise block it for a third of a second.
 */
export const PAUSE: Uint8Array<ArrayBuffer> = new Uint8Array();

/**
 * Returns the length of a query result or event, or throws if it cannot be sent. `what` names it in the
 * error.
 */
export function checkedLength(bytes: Uint8Array, what: string): number {
  if (!(bytes instanceof Uint8Array)) {
    throw new TypeError(`${what} must be a Uint8Array, got ${describeType(bytes)}`);
  }
  if (bytes.length <= MAX_QUERY_RESULT_BYTES) return bytes.length;
  throw new RangeError(`${what} is too large: ${bytes.length} B, limit ${MAX_QUERY_RESULT_BYTES} B`);
}

export interface Paging<Item, Page> {
  /** Called when the first page is pulled. */
  items(): Iterable<Item>;
  /** The size of an item in bytes, or undefined for a pause: a marker that ends the page and is not sent. */
  sizeOf(item: Item): number | undefined;
  /** @param more whether another page follows */
  createPage(items: readonly Item[], more: boolean): Page;
  /** Builds the final page if another callback throws. If omitted, the error propagates. */
  createErrorPage?(error: unknown): Page;
}

/**
 * Yields at least one page. A pause ends the current page, even an empty one. A full page is yielded before
 * the next item is pulled, so that no item is held for a slow reader; the last page may therefore be empty.
 */
export function* paginate<Item, Page>(paging: Paging<Item, Page>): Generator<Page> {
  let source: Iterator<Item> | undefined;
  let more = true;
  const nextPage = (): Page => {
    source ??= paging.items()[Symbol.iterator]();
    const page: Item[] = [];
    for (let pageBytes = 0; pageBytes <= PAGE_BYTES && page.length < MAX_PAGE_ITEMS;) {
      const { done, value } = source.next();
      more = done !== true;
      const bytes = more ? paging.sizeOf(value) : undefined;
      if (bytes === undefined) break;
      page.push(value);
      pageBytes += bytes + ITEM_BYTES;
    }
    return paging.createPage(page, more);
  };
  try {
    try {
      while (more) yield nextPage();
    } finally {
      if (more) source?.return?.();
    }
  } catch (error) {
    if (paging.createErrorPage === undefined) throw error;
    yield paging.createErrorPage(error);
  }
}
