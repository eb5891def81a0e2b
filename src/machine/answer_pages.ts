/**
 * A long answer in parts, made one at a time as they are wanted.
 *
 * @module
 */

/** A longer answer is made only when it can be sent. Else thousands of them could be in memory at once. */
export const MAX_SHORT_ANSWER_BYTES = 4 * 1024;
/** About how many bytes of items one message carries: well under the longest frame. */
const PAGE_BYTES = 256 * 1024;
/** What an item takes beside its bytes, at most; so that a page has no more items than a message may have. */
const ITEM_BYTES = 8;

/**
 * Stands among the answers of a state machine where it has looked for a while and found nothing. The node then does other
 * things before the search goes on: a million expired pairs would stop it for a third of a second. Only its identity
 * tells it from an empty answer.
 */
export const PAUSE: Uint8Array<ArrayBuffer> = new Uint8Array();

export interface AnswerPage<Item> {
  /** Whether another page follows. */
  readonly more: boolean;
  readonly items: readonly Item[];
}

/**
 * At least one page, with nothing in it if there is nothing. A pause ends a page early, and one without items follows if
 * there is another pause right after it. A full page leaves before the next item is taken, so that no item waits for a
 * slow reader. The last page may then be empty.
 *
 * @param bytesOf the size of an item; undefined for a pause
 */
export function* inPages<Item>(
  items: Iterable<Item>,
  bytesOf: (item: Item) => number | undefined,
): Generator<AnswerPage<Item>> {
  let page: Item[] = [];
  let pageBytes = 0;
  for (const item of items) {
    const bytes = bytesOf(item);
    if (bytes !== undefined) {
      page.push(item);
      pageBytes += bytes + ITEM_BYTES;
      if (pageBytes <= PAGE_BYTES) continue;
    }
    yield { more: true, items: page };
    page = [];
    pageBytes = 0;
  }
  yield { more: false, items: page };
}
