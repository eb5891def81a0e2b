/**
 * The pause, settings and groups of a queue or a tenant.
 *
 * @module
 */
import { MAX_GROUP_BYTES, MAX_PRIORITY, MAX_QUEUE_DELAY_MS } from "../../../packraft/mod.ts";
import {
  checkedDelayMs,
  DEDUPLICATION_ENDS,
  encodeConfiguration,
  encodeTenantConfiguration,
  MAX_FAILED_RETENTION_MS,
  MAX_QUEUE_LIMIT,
  type RateLimit,
} from "../../calls/mod.ts";
import {
  groupToJson,
  jsonExcerpt,
  type JsonObject,
  settingsToJson,
  tenantSettingsToJson,
  UsageError,
} from "../../formats/mod.ts";
import { jsonContent, jsonReply, type Operation } from "./operation.ts";
import { narrowToTenant, openQueueCalls, parseBody, QUEUE_WRITE } from "./queue_requests.ts";
import { requireInteger } from "./request.ts";
import {
  anyOf,
  array,
  BOOLEAN,
  described,
  INTEGER,
  nullable,
  NUMBER,
  object,
  STRING,
  upTo,
} from "./schemas.ts";

export const GROUP = described({ ...STRING, minLength: 1 }, `Up to ${MAX_GROUP_BYTES} bytes.`);
export const TENANT = described(GROUP, "Acts on only this tenant. Omit it for the whole queue.");
/** The fields of an enqueue that decide when the job starts. They are named as in the client library. */
export const CONTROL_FIELDS = {
  tenant: described(
    GROUP,
    `Up to ${MAX_GROUP_BYTES} bytes. Tenants take turns, and each has its own groups, limits and pause.`,
  ),
  group: described(
    GROUP,
    `Up to ${MAX_GROUP_BYTES} bytes. A group's jobs start in order, and groups take turns.`,
  ),
  priority: described(
    { ...INTEGER, minimum: -MAX_PRIORITY, maximum: MAX_PRIORITY, default: 0 },
    "Higher goes first, but never reorders a group.",
  ),
  deduplication: described(
    object({ id: GROUP, until: { ...STRING, enum: DEDUPLICATION_ENDS } }, {
      replace: described(BOOLEAN, "A duplicate replaces the job's payload and delay. Needs until: started."),
    }),
    "Adds nothing while a job with this id has not started, or has not finished.",
  ),
};
const LIMIT = upTo(MAX_QUEUE_LIMIT);
const RATE_LIMIT = nullable(object({ max: LIMIT, window_ms: upTo(MAX_QUEUE_DELAY_MS) }));
const SETTINGS = {
  concurrency: described(nullable(LIMIT), "The most jobs that are claimed at a time. Default: no limit."),
  group_concurrency: described(nullable(LIMIT), "The same for each group. Default: 1."),
  rate_limit: described(RATE_LIMIT, "At most max jobs start in any period of window_ms. Default: no limit."),
  failed_retention_ms: described(
    nullable(upTo(MAX_FAILED_RETENTION_MS)),
    "How long a failed job is kept. Default: until it is retried or deleted, or 14 days in Deno KV's queue.",
  ),
  tenant_concurrency: described(nullable(LIMIT), "The concurrency of each tenant that has none of its own."),
  tenant_rate_limit: described(RATE_LIMIT, "The same for rate_limit."),
  tenant_max_jobs: described(nullable(LIMIT), "The same for max_jobs."),
};
const TENANT_SETTINGS = {
  concurrency: nullable(LIMIT),
  rate_limit: RATE_LIMIT,
  max_jobs: described(nullable(LIMIT), "The most jobs that the tenant has, in all states together."),
};
const OK = jsonContent(object({ ok: BOOLEAN }));
const WRITE = {
  ...QUEUE_WRITE,
  parameters: ["queue", "db", "key_encoding", "Idempotency-Key"],
  response: OK,
} as const;

export const QUEUE_CONTROL_OPERATIONS: readonly Operation[] = [
  createPauseChange("pause", "Stop all workers from claiming the jobs of a queue or a tenant", {
    for_ms: described(NUMBER, "Up to 366 days. It never shortens a pause. Default: until resumed."),
  }),
  createPauseChange("resume", "End a pause", {}),
  {
    ...WRITE,
    id: "configureQueue",
    path: "/v1/queues/{queue}/configure",
    summary: "Change the settings that the body names, of a queue or a tenant. Null restores a default",
    body: jsonContent(anyOf(object({}, SETTINGS), object({ tenant: TENANT }, TENANT_SETTINGS))),
    async handle(request) {
      const fields = ["tenant", ...Object.keys({ ...SETTINGS, ...TENANT_SETTINGS })];
      const { queue, changes } = await parseBody(request, fields, (json) => (
        { queue: narrowToTenant(openQueueCalls(request), json.tenant), changes: parseSettings(json) }
      ));
      await queue.configure(changes, { requestId: await request.requestId() });
      return jsonReply({ ok: true });
    },
  },
  {
    id: "getQueueSettings",
    method: "GET",
    path: "/v1/queues/{queue}/settings",
    summary: "Read the settings of a queue or a tenant, and whether it is paused",
    role: "read",
    parameters: ["queue", "db", "key_encoding", "tenant"],
    response: jsonContent(anyOf(
      object({ ...SETTINGS, group_concurrency: LIMIT, is_paused: BOOLEAN }),
      object({ ...TENANT_SETTINGS, is_paused: BOOLEAN }),
    )),
    async handle(request) {
      const queue = openQueueCalls(request);
      if (queue.tenant.length === 0) return jsonReply(settingsToJson(await queue.settings()));
      return jsonReply(tenantSettingsToJson((await queue.readTenant()).settings));
    },
  },
  {
    id: "listGroups",
    method: "GET",
    path: "/v1/queues/{queue}/groups",
    summary: "List the groups with the most jobs, largest first",
    role: "read",
    parameters: ["queue", "db", "key_encoding", "tenant", "blocked", "limit"],
    response: jsonContent(object({
      groups: array(object({
        name: STRING,
        tenant: nullable(STRING),
        ready: INTEGER,
        delayed: INTEGER,
        claimed: INTEGER,
        failed: INTEGER,
        is_blocked: described(BOOLEAN, "No job can start until a failed one is retried or cancelled."),
      })),
    })),
    handle: (request) =>
      request.scan(async (signal) => {
        const groups = await openQueueCalls(request).groups(
          request.flag("blocked"),
          request.integer("limit"),
          {
            signal,
          },
        );
        return jsonReply({ groups: groups.map(groupToJson) });
      }),
  },
];

function createPauseChange(name: "pause" | "resume", summary: string, fields: object): Operation {
  return {
    ...WRITE,
    id: `${name}Queue`,
    path: `/v1/queues/{queue}/${name}`,
    summary,
    body: jsonContent(object({}, { tenant: TENANT, ...fields })),
    isBodyOptional: true,
    async handle(request) {
      const { queue, forMs } = await parseBody(request, ["tenant", ...Object.keys(fields)], (json) => ({
        queue: narrowToTenant(openQueueCalls(request), json.tenant),
        forMs: json.for_ms === undefined ? undefined : checkedDelayMs("for_ms", json.for_ms),
      }));
      const options = { requestId: await request.requestId() };
      await (name === "pause" ? queue.pause(forMs, options) : queue.resume(options));
      return jsonReply({ ok: true });
    },
  };
}

function parseSettings({ tenant, ...json }: JsonObject) {
  const [owner, valid] = tenant === undefined ? ["queue", SETTINGS] : ["tenant", TENANT_SETTINGS];
  const misplaced = Object.keys(json).find((name) => !(name in valid));
  if (misplaced !== undefined) {
    throw new UsageError(`a ${owner} has no ${misplaced}; its settings are ${Object.keys(valid).join(", ")}`);
  }
  const parse = (name: string, max = MAX_QUEUE_LIMIT) => {
    const value = json[name];
    return value === undefined || value === null ? value : requireInteger(name, value, max);
  };
  const shared = {
    concurrency: parse("concurrency"),
    rateLimit: parseRateLimit("rate_limit", json.rate_limit),
  };
  if (tenant !== undefined) return encodeTenantConfiguration({ ...shared, maxJobs: parse("max_jobs") });
  return encodeConfiguration({
    ...shared,
    groupConcurrency: parse("group_concurrency"),
    failedRetentionMs: parse("failed_retention_ms", MAX_FAILED_RETENTION_MS),
    tenantConcurrency: parse("tenant_concurrency"),
    tenantRateLimit: parseRateLimit("tenant_rate_limit", json.tenant_rate_limit),
    tenantMaxJobs: parse("tenant_max_jobs"),
  });
}

function parseRateLimit(name: string, json: unknown): RateLimit | null | undefined {
  if (json === undefined || json === null) return json;
  const { max, window_ms, ...others } = json as JsonObject;
  if (typeof json !== "object" || Object.keys(others).length > 0) {
    throw new UsageError(`${name} must be null or have only max and window_ms, got ${jsonExcerpt(json)}`);
  }
  return {
    max: requireInteger(`${name}.max`, max, MAX_QUEUE_LIMIT),
    windowMs: requireInteger(`${name}.window_ms`, window_ms, MAX_QUEUE_DELAY_MS),
  };
}
