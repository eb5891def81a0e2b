/**
 * `snapshot_read`: reads several ranges at a single point in time.
 *
 * @module
 */
import type { Range } from "../../../packraft/mod.ts";
import { findScopeEnd, type Identity } from "../../auth/mod.ts";
import { tryDecodeTupleKey } from "../../formats/deno_kv/mod.ts";
import type { ResponsePermit, StoreService } from "../../service/mod.ts";
import type { ReadRange } from "./datapath_pb.ts";
import { checkRead } from "./limits.ts";
import { decodeRead, encodeReadOutput, encodeReadOutputInSlices, ENTRIES_PER_SLICE } from "./messages.ts";
import type { ConnectionHandle } from "../../net/http/mod.ts";

/** Used as both bounds to form an empty range. */
const EMPTY_RANGE_BOUND = new Uint8Array([0]);
/** No tuple begins with this byte. */
const AFTER_ALL_KEYS = 0xff;

export async function handleRead(
  store: StoreService,
  identity: Identity,
  database: string,
  body: Uint8Array,
  permit: ResponsePermit,
  connection: ConnectionHandle,
): Promise<Uint8Array<ArrayBuffer>> {
  const { ranges } = checkRead(decodeRead(body));
  if (ranges.length === 0) return encodeReadOutput([]);
  const read = {
    database,
    ranges: ranges.map((range) => toStoreRange(clampToScope(range, identity, database))),
  };
  const options = { stale: false, permit };
  const { ranges: results } = await store.read(read, options);
  const entryCount = results.reduce((sum, { entries }) => sum + entries.length, 0);
  return entryCount <= ENTRIES_PER_SLICE
    ? encodeReadOutput(results)
    : encodeReadOutputInSlices(results, connection);
}

/**
 * The npm client implements get as a limit-1 range up to the end of the database, which exceeds any prefix
 * scope.
 */
function clampToScope(range: ReadRange, identity: Identity, database: string): ReadRange {
  const { start, end, limit, reverse } = range;
  if (limit !== 1 || reverse || end.length !== 1 || end[0] !== AFTER_ALL_KEYS) return range;
  const scopeEnd = findScopeEnd(identity, database, start);
  if (scopeEnd === undefined || scopeEnd.length === 0) return range;
  // A list cursor is a key's successor, not a valid tuple. Such a read must be rejected, not silently
  // truncated.
  return tryDecodeTupleKey(start) === undefined ? range : { ...range, end: scopeEnd };
}

function toStoreRange({ start, end, limit, reverse }: ReadRange): Range {
  // In Deno KV an empty end sorts before every key, whereas the store treats it as unbounded.
  const [from, before] = end.length === 0 ? [EMPTY_RANGE_BOUND, EMPTY_RANGE_BOUND] : [start, end];
  return { from, before, limit, reverse, select: "entries" };
}
