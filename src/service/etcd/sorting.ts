/**
 * The orders other than by key. The store filters and counts; the result is sorted here.
 *
 * @module
 */
import { compareBytes } from "../../../packraft/mod.ts";
import {
  EMPTY,
  historyError,
  MAX_SORTED_KEYS,
  MAX_SORTED_VALUE_BYTES,
  type RangeRequest,
  type RangeResponse,
  toUnsigned,
} from "../../client/mod.ts";

/** The read whose result `sortRange` needs. */
export function toUnsorted(request: RangeRequest): RangeRequest {
  const limit = Math.min(countKeysToSort(request), MAX_SORTED_KEYS);
  return {
    ...request,
    limit,
    sortOrder: "none",
    keysOnly: request.keysOnly && request.sortTarget !== "value",
  };
}

/** Given a target but no order or filter, etcd sorts only the first `limit + 1` keys. */
function countKeysToSort(request: RangeRequest): number {
  const { sortOrder = "none", limit = 0 } = request;
  const hasFilter = request.minModRevision || request.maxModRevision || request.minCreateRevision ||
    request.maxCreateRevision;
  return sortOrder === "none" && limit > 0 && !hasFilter ? limit + 1 : Infinity;
}

/** Ties stay in key order. */
export function sortRange(request: RangeRequest, response: RangeResponse): RangeResponse {
  const { sortTarget = "key", sortOrder, keysOnly } = request;
  if (sortTarget === "key") return response;
  if (response.more && countKeysToSort(request) > MAX_SORTED_KEYS) {
    throw historyError("sortTooLarge", response.count);
  }
  const valueBytes = sortTarget === "value"
    ? response.kvs.reduce((sum, { value }) => sum + value.length, 0)
    : 0;
  if (valueBytes > MAX_SORTED_VALUE_BYTES) throw historyError("sortTooLarge", valueBytes);
  const sign = sortOrder === "descend" ? -1 : 1;
  const kvs = response.kvs
    .toSorted((a, b) =>
      sign * (sortTarget === "value" ? compareBytes(a.value, b.value) : a[sortTarget] - b[sortTarget])
    )
    .slice(0, toUnsigned(request.limit) || Infinity)
    .map((entry) => keysOnly ? { ...entry, value: EMPTY } : entry);
  return { ...response, kvs, more: kvs.length < response.kvs.length };
}
