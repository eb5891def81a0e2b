/**
 * `snapshot_read`: reads several ranges as they are at one moment.
 *
 * @module
 */
import type { Range } from "../../../packraft/mod.ts";
import { type RangeMessage, readMessageOf, readOutputOf } from "./hot_messages.ts";
import { checkRead } from "./limits.ts";
import { decodedRead } from "./messages.ts";
import type { ConnectStore } from "./store.ts";

/** As both bounds of a range, this selects no key. */
const NOTHING = new Uint8Array([0]);

/** Answers a `snapshot_read` with this body. */
export async function answerRead(
  store: ConnectStore,
  space: string,
  body: Uint8Array,
): Promise<Uint8Array<ArrayBuffer>> {
  const { ranges } = checkRead(readMessageOf(body) ?? decodedRead(body));
  // A request without ranges does not wait for the store.
  return readOutputOf(ranges.length === 0 ? [] : await store.read({ space, ranges: ranges.map(rangeOf) }));
}

function rangeOf({ start, end, limit, reverse }: RangeMessage): Range {
  // In Deno KV an empty end comes before every key. In the store it would mean that the range has no end.
  const [from, before] = end.length === 0 ? [NOTHING, NOTHING] : [start, end];
  return { from, before, limit, reverse, select: "pairs" };
}
