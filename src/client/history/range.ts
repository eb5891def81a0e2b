/**
 * Range reads with etcd's options. The store filters, counts and orders by key; other orders are sorted here.
 *
 * @module
 */
import { compareBytes, HISTORY_PAGE, type HistoryEntry, type HistoryRead } from "../../../packraft/mod.ts";
import { decodeResult } from "../store/calls.ts";
import { pause } from "../store/pause.ts";
import type { ClientPlatform } from "../transport/platform.ts";
import { historyError, MAX_SORTED_KEYS, MAX_SORTED_VALUE_BYTES } from "./errors.ts";
import { EMPTY, type RangeRequest, type RangeResponse, toKeyRange, toUnsigned } from "./requests.ts";

/** The caller may share its event loop with a node. */
const ENTRIES_PER_SLICE = 16_384;

export function toHistoryRead(
  database: string,
  request: RangeRequest,
  position: number,
  maxBytes: number,
): HistoryRead {
  const { sortTarget = "key", sortOrder, countOnly, keysOnly } = request;
  const { from, before } = toKeyRange(request);
  // No revision is below a negative maximum.
  const matchesNothing = (request.maxModRevision ?? 0) < 0 || (request.maxCreateRevision ?? 0) < 0;
  return {
    database,
    from,
    before,
    revision: toUnsigned(request.revision),
    position,
    limit: sortTarget === "key"
      ? toUnsigned(request.limit)
      : Math.min(countKeysToSort(request), MAX_SORTED_KEYS),
    maxBytes,
    reverse: sortTarget === "key" && sortOrder === "descend",
    select: countOnly || matchesNothing ? "count" : keysOnly && sortTarget !== "value" ? "keys" : "entries",
    minModRevision: toUnsigned(request.minModRevision),
    maxModRevision: toUnsigned(request.maxModRevision),
    minCreateRevision: toUnsigned(request.minCreateRevision),
    maxCreateRevision: toUnsigned(request.maxCreateRevision),
  };
}

/** Given a target but no order or filter, etcd sorts only the first `limit + 1` keys. */
function countKeysToSort(request: RangeRequest): number {
  const { sortOrder = "none", limit = 0 } = request;
  const hasFilter = request.minModRevision || request.maxModRevision || request.minCreateRevision ||
    request.maxCreateRevision;
  return sortOrder === "none" && limit > 0 && !hasFilter ? limit + 1 : Infinity;
}

export async function decodePages(
  pages: readonly Uint8Array[],
  platform: ClientPlatform,
): Promise<RangeResponse> {
  const { status, revision, count, hasMore, entries } = decodeResult(HISTORY_PAGE, pages.at(-1) ?? EMPTY);
  if (status !== "ok") throw historyError(status);
  const kvs: HistoryEntry[] = [];
  let sliceEnd = ENTRIES_PER_SLICE;
  for (const page of pages.slice(0, -1)) {
    kvs.push(...decodeResult(HISTORY_PAGE, page).entries);
    if (kvs.length < sliceEnd) continue;
    sliceEnd += ENTRIES_PER_SLICE;
    await pause(platform, 0);
  }
  kvs.push(...entries);
  return { revision, kvs, more: hasMore, count };
}

export function isTooLarge(pages: readonly Uint8Array[]): boolean {
  return decodeResult(HISTORY_PAGE, pages.at(-1) ?? EMPTY).status === "responseTooLarge";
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
