/**
 * A queue's pause, settings and groups.
 *
 * @module
 */
import { MAX_GROUP_BYTES, MAX_PRIORITY, MAX_QUEUE_DELAY_MS } from "../../../packraft/mod.ts";
import {
  DEDUPLICATION_ENDS,
  encodeConfiguration,
  MAX_FAILED_RETENTION_MS,
  MAX_QUEUE_LIMIT,
  type QueueConfiguration,
} from "../../calls/mod.ts";
import { groupToJson, jsonExcerpt, type JsonObject, settingsToJson, UsageError } from "../../formats/mod.ts";
import { jsonContent, jsonReply, type Operation } from "./operation.ts";
import { openQueue, parseBody, QUEUE_WRITE } from "./queue_requests.ts";
import { requireInteger } from "./request.ts";
import { array, BOOLEAN, described, INTEGER, nullable, object, STRING, upTo } from "./schemas.ts";

export const GROUP = described({ ...STRING, minLength: 1 }, `Up to ${MAX_GROUP_BYTES} bytes.`);
/** The fields of an enqueue that decide when the job starts. They are named as in the client library. */
export const CONTROL_FIELDS = {
  group: described(
    GROUP,
    `Up to ${MAX_GROUP_BYTES} bytes. A group's jobs start in order, and groups take turns.`,
  ),
  priority: described(
    { ...INTEGER, minimum: -MAX_PRIORITY, maximum: MAX_PRIORITY, default: 0 },
    "Higher goes first, but never reorders a group.",
  ),
  deduplication: described(
    object({ id: GROUP, until: { ...STRING, enum: DEDUPLICATION_ENDS } }),
    "Adds nothing while a job with this id has not started, or has not finished.",
  ),
};
const LIMIT = upTo(MAX_QUEUE_LIMIT);
const SETTINGS = {
  concurrency: described(nullable(LIMIT), "The most jobs that are claimed at a time. Default: no limit."),
  group_concurrency: described(nullable(LIMIT), "The same for each group. Default: 1."),
  rate_limit: described(
    nullable(object({ max: LIMIT, window_ms: upTo(MAX_QUEUE_DELAY_MS) })),
    "At most max jobs start in any period of window_ms. Default: no limit.",
  ),
  failed_retention_ms: described(
    nullable(upTo(MAX_FAILED_RETENTION_MS)),
    "How long a failed job is kept. Default: until it is retried or deleted, or 14 days in Deno KV's queue.",
  ),
};
const OK = jsonContent(object({ ok: BOOLEAN }));
const WRITE = {
  ...QUEUE_WRITE,
  parameters: ["queue", "db", "key_encoding", "Idempotency-Key"],
  response: OK,
} as const;

export const QUEUE_CONTROL_OPERATIONS: readonly Operation[] = [
  createPauseChange("pause", "Stop all workers from claiming jobs"),
  createPauseChange("resume", "End a pause"),
  {
    ...WRITE,
    id: "configureQueue",
    path: "/v1/queues/{queue}/configure",
    summary: "Change the settings that the body names. Null restores a default",
    body: jsonContent(object({}, SETTINGS)),
    async handle(request) {
      const changes = encodeConfiguration(await parseBody(request, Object.keys(SETTINGS), parseSettings));
      await openQueue(request).configure(changes, { requestId: await request.requestId() });
      return jsonReply({ ok: true });
    },
  },
  {
    id: "getQueueSettings",
    method: "GET",
    path: "/v1/queues/{queue}/settings",
    summary: "Read a queue's settings, and whether it is paused",
    role: "read",
    parameters: ["queue", "db", "key_encoding"],
    response: jsonContent(object({ ...SETTINGS, group_concurrency: LIMIT, is_paused: BOOLEAN })),
    handle: async (request) => jsonReply(settingsToJson(await openQueue(request).settings())),
  },
  {
    id: "listGroups",
    method: "GET",
    path: "/v1/queues/{queue}/groups",
    summary: "List the groups with the most jobs, largest first",
    role: "read",
    parameters: ["queue", "db", "key_encoding", "blocked", "limit"],
    response: jsonContent(object({
      groups: array(object({
        name: STRING,
        ready: INTEGER,
        delayed: INTEGER,
        claimed: INTEGER,
        failed: INTEGER,
        is_blocked: described(BOOLEAN, "No job can start until a failed one is retried or cancelled."),
      })),
    })),
    handle: (request) =>
      request.scan(async (signal) => {
        const groups = await openQueue(request).groups(request.flag("blocked"), request.integer("limit"), {
          signal,
        });
        return jsonReply({ groups: groups.map(groupToJson) });
      }),
  },
];

function createPauseChange(name: "pause" | "resume", summary: string): Operation {
  return {
    ...WRITE,
    id: `${name}Queue`,
    path: `/v1/queues/{queue}/${name}`,
    summary,
    async handle(request) {
      await parseBody(request, [], () => {});
      const options = { requestId: await request.requestId() };
      await (name === "pause"
        ? openQueue(request).pause(undefined, options)
        : openQueue(request).resume(options));
      return jsonReply({ ok: true });
    },
  };
}

function parseSettings(json: JsonObject): QueueConfiguration {
  const parse = (name: keyof typeof SETTINGS, max: number) => {
    const value = json[name];
    return value === undefined || value === null ? value : requireInteger(name, value, max);
  };
  return {
    concurrency: parse("concurrency", MAX_QUEUE_LIMIT),
    groupConcurrency: parse("group_concurrency", MAX_QUEUE_LIMIT),
    rateLimit: parseRateLimit(json.rate_limit),
    failedRetentionMs: parse("failed_retention_ms", MAX_FAILED_RETENTION_MS),
  };
}

function parseRateLimit(json: unknown): QueueConfiguration["rateLimit"] {
  if (json === undefined || json === null) return json;
  const { max, window_ms, ...others } = json as JsonObject;
  if (typeof json !== "object" || Object.keys(others).length > 0) {
    throw new UsageError(`rate_limit must be null or have only max and window_ms, got ${jsonExcerpt(json)}`);
  }
  return {
    max: requireInteger("rate_limit.max", max, MAX_QUEUE_LIMIT),
    windowMs: requireInteger("rate_limit.window_ms", window_ms, MAX_QUEUE_DELAY_MS),
  };
}
