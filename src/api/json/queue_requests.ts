/**
 * What the operations on queues share.
 *
 * @module
 */
import { createQueueCalls, type QueueCalls } from "../../calls/mod.ts";
import type { Sliced } from "../../encodings/mod.ts";
import type { JsonObject } from "../../formats/mod.ts";
import type { ApiRequest } from "./request.ts";

export const QUEUE_WRITE = {
  method: "POST",
  role: "write",
  parameters: ["queue", "db", "key_encoding"],
} as const;

/** The calls on the queue in the path, confined to the tenant that the query names, if any. */
export function openQueueCalls(request: ApiRequest, store = request.writer): QueueCalls {
  return narrowToTenant(createQueueCalls(store, request.database, request.queue), request.text("tenant"));
}

/**
 * Confines the calls to a tenant, unless it is absent. An empty or null one is an error, because an unset
 * variable must not pause or purge the whole queue.
 */
export function narrowToTenant(queue: QueueCalls, tenant: unknown): QueueCalls {
  return tenant === undefined ? queue : queue.forTenant(tenant);
}

/**
 * Parses the body as a JSON object with only these `fields`, and returns what `parse` extracts from it. This
 * runs in the scheduler, and the JSON is not retained while the request waits.
 */
export function parseBody<T>(
  request: ApiRequest,
  fields: readonly string[],
  parse: (json: JsonObject) => T,
): Promise<T> {
  function* work(): Sliced<T> {
    const json = request.json(...fields);
    yield;
    return parse(json);
  }
  return request.converter.run(request.body.length, work());
}
