/**
 * `snapshot_read`: reads several ranges as they are at one moment.
 *
 * @module
 */
import type { Range } from "../../../packraft/mod.ts";
import { endOfScope, type Identity } from "../../auth/mod.ts";
import { tupleIn } from "../../encodings/mod.ts";
import type { ReadRange } from "./datapath_pb.ts";
import { checkRead } from "./limits.ts";
import { decodedRead, encodeReadOutput } from "./messages.ts";
import type { ConnectStore } from "./store.ts";

/** As both bounds of a range, this selects no key. */
const NOTHING = new Uint8Array([0]);
/** No tuple begins with this byte. */
const AFTER_ALL_KEYS = 0xff;

/** Answers a `snapshot_read` with this body. */
export async function answerRead(
  store: ConnectStore,
  identity: Identity,
  space: string,
  body: Uint8Array,
  isAgain: boolean,
): Promise<Uint8Array<ArrayBuffer>> {
  const { ranges } = checkRead(decodedRead(body));
  // A request without ranges does not wait for the store.
  if (ranges.length === 0) return encodeReadOutput([]);
  return encodeReadOutput(
    await store.read(
      { space, ranges: ranges.map((range) => rangeOf(inScope(range, identity, space))) },
      isAgain,
    ),
  );
}

/** npm's client asks for one key as the first from there to the end of the database. No token with a prefix has that. */
function inScope(range: ReadRange, identity: Identity, space: string): ReadRange {
  const { start, end, limit, reverse } = range;
  if (limit !== 1 || reverse || end.length !== 1 || end[0] !== AFTER_ALL_KEYS) return range;
  const scopeEnd = endOfScope(identity, space, start);
  if (scopeEnd === undefined || scopeEnd.length === 0) return range;
  // A list goes on right after a key, and that is no tuple. It must be refused, and not end where the scope does.
  return tupleIn(start) === undefined ? range : { ...range, end: scopeEnd };
}

function rangeOf({ start, end, limit, reverse }: ReadRange): Range {
  // In Deno KV an empty end comes before every key. In the store it would mean that the range has no end.
  const [from, before] = end.length === 0 ? [NOTHING, NOTHING] : [start, end];
  return { from, before, limit, reverse, select: "pairs" };
}
