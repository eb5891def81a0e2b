/**
 * A long answer in parts, made one at a time as they are wanted.
 *
 * Between two parts, nothing here may refer to the last one: hundreds of slow readers would each keep a megabyte. A
 * generator that waits keeps its variables, and the last value of each `for of` and `yield*`. So all generators on the
 * way of an answer hand it over as `yield make()`.
 *
 * @module
 */
import { MAX_ANSWER_BYTES } from "../../packraft/mod.ts";
import { shownKind } from "./errors.ts";

/** A longer answer is made only when it can be sent. Else thousands of them could be in memory at once. */
export const MAX_SHORT_ANSWER_BYTES = 4 * 1024;
/** About how many bytes of items one message carries: well under the longest frame. */
const PAGE_BYTES = 256 * 1024;
/** How many items one message carries. Short ones take time too: 60,000 in one go have cost a leader its term. */
export const MAX_PAGE_ITEMS = 2_048;
/** What an item takes beside its bytes, at most. */
const ITEM_BYTES = 8;

/**
 * Stands among the answers of a state machine where it has looked for a while and found nothing. The node then does other
 * things before the search goes on: a million expired pairs would stop it for a third of a second. Only its identity
 * tells it from an empty answer.
 */
export const PAUSE: Uint8Array<ArrayBuffer> = new Uint8Array();

/** The length of an answer or a piece of news. Throws if a client cannot be sent it; the error calls it `what`. */
export function checkedLength(bytes: Uint8Array, what: string): number {
  if (!(bytes instanceof Uint8Array)) {
    throw new TypeError(`${what} is no Uint8Array, but ${shownKind(bytes)}`);
  }
  if (bytes.length <= MAX_ANSWER_BYTES) return bytes.length;
  throw new RangeError(`${what} has ${bytes.length} B; ${MAX_ANSWER_BYTES} are allowed`);
}

/** How items become pages. */
export interface Paging<Item, Page> {
  /** Called when the first page is wanted. */
  items(): Iterable<Item>;
  /** The size of an item; undefined for a pause. */
  bytesOf(item: Item): number | undefined;
  /** @param more whether another page follows */
  pageOf(items: readonly Item[], more: boolean): Page;
  /** The last page, if one of the above has thrown. Without it, the error goes to the caller. */
  failed?(error: unknown): Page;
}

/**
 * At least one page, with nothing in it if there is nothing. A pause ends a page early, and one without items follows if
 * there is another pause right after it. A full page leaves before the next item is taken, so that no item waits for a
 * slow reader. The last page may then be empty.
 */
export function* inPages<Item, Page>(paging: Paging<Item, Page>): Generator<Page> {
  let source: Iterator<Item> | undefined;
  let more = true;
  const nextPage = (): Page => {
    source ??= paging.items()[Symbol.iterator]();
    const page: Item[] = [];
    for (let pageBytes = 0; pageBytes <= PAGE_BYTES && page.length < MAX_PAGE_ITEMS;) {
      const { done, value } = source.next();
      more = done !== true;
      const bytes = more ? paging.bytesOf(value) : undefined;
      if (bytes === undefined) break;
      page.push(value);
      pageBytes += bytes + ITEM_BYTES;
    }
    return paging.pageOf(page, more);
  };
  try {
    try {
      while (more) yield nextPage();
    } finally {
      if (more) source?.return?.();
    }
  } catch (error) {
    if (paging.failed === undefined) throw error;
    yield paging.failed(error);
  }
}
