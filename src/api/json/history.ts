/**
 * Reads from databases with history. The reads stream, so that the caller can stop once its page is full.
 *
 * @module
 */
import { type Range, type StoreQueries } from "../../../packraft/mod.ts";
import { type CallOptions, decodePastPages, readPast, toPastRead } from "../../calls/mod.ts";
import type { ApiRequest } from "./request.ts";

export const HISTORY_STATUSES = {
  409: "The database keeps no history, or the version or revision does not exist yet.",
  410: "The history does not reach back that far.",
};

export async function* streamHistory<Name extends "readHistory" | "keyHistory">(
  request: ApiRequest,
  name: Name,
  query: StoreQueries[Name],
  signal?: AbortSignal,
) {
  const at = request.at ?? { revision: request.integer("revision") };
  for await (
    const page of request.caller.store.queryStream(name, query, { signal, ...request.readOptions })
  ) {
    if (page.results.length > 0) yield decodePastPages(page, at);
  }
}

/** Streams a range as of the request's `at`, or else as it is now. */
export function streamRange(request: ApiRequest, range: Range, signal?: AbortSignal) {
  const { database, at, caller: { store } } = request;
  return at === undefined
    ? store.readStream({ database, ranges: [range] }, { signal, ...request.readOptions })
    : streamHistory(request, "readHistory", toPastRead(database, range, at), signal);
}

/**
 * Reads a range in one call, as of the request's `at` or else as it is now. Use `streamRange` unless the
 * range is known to be small.
 */
export async function readRange(request: ApiRequest, range: Range, call?: CallOptions) {
  const { database, at, caller: { store } } = request;
  const options = { ...call, ...request.readOptions };
  if (at !== undefined) return await readPast(store, database, range, at, options);
  const { version, ranges: [found] } = await store.read({ database, ranges: [range] }, options);
  return { version, entries: found?.entries ?? [], hasMore: found?.hasMore ?? false };
}
