/**
 * Reads from databases with history. The reads stream, so that the caller can stop once its page is full.
 *
 * @module
 */
import { HISTORY_PAGE, type Range, type StoreQueries } from "../../../packraft/mod.ts";
import { decodeResult, historyError } from "../../client/mod.ts";
import type { ApiRequest } from "./request.ts";

export const HISTORY_STATUSES = {
  409: "The database keeps no history, or the revision does not exist yet.",
  410: "The revision has been compacted.",
};
const NO_FILTERS = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };

export async function* streamHistory<Name extends "readHistory" | "keyHistory">(
  { principal: { store } }: ApiRequest,
  name: Name,
  query: StoreQueries[Name],
  signal: AbortSignal,
) {
  for await (const { results, appliedIndex } of store.queryStream(name, query, { signal })) {
    for (const result of results) {
      const { status, entries, hasMore } = decodeResult(HISTORY_PAGE, result);
      if (status !== "ok") throw historyError(status);
      yield { entries, hasMore, version: appliedIndex };
    }
  }
}

/** Streams a range at the request's `revision`, or else as it is now. */
export function streamRange(request: ApiRequest, range: Range, signal: AbortSignal) {
  const { database, principal: { store } } = request;
  const revision = request.integer("revision");
  if (revision === undefined) return store.readStream({ database, ranges: [range] }, { signal });
  const read = { ...range, ...NO_FILTERS, database, revision, position: 0, maxBytes: 0 };
  return streamHistory(request, "readHistory", read, signal);
}

/** Like `streamRange`, for a range that is known to be small. */
export async function readRange(request: ApiRequest, range: Range, signal: AbortSignal) {
  const { database, principal: { store } } = request;
  if (request.integer("revision") === undefined) {
    const { version, ranges: [found] } = await store.read({ database, ranges: [range] }, { signal });
    return { version, entries: found?.entries ?? [], hasMore: found?.hasMore ?? false };
  }
  const entries = [];
  let last = { version: 0, hasMore: false };
  for await (const page of streamRange(request, range, signal)) {
    entries.push(...page.entries);
    last = page;
  }
  return { ...last, entries };
}
