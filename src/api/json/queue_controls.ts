/**
 * The pause, settings and groups of a queue or a tenant.
 *
 * @module
 */
import { MAX_GROUP_BYTES, MAX_PRIORITY, snakeCase } from "../../../packraft/mod.ts";
import {
  checkedDelayMs,
  DEDUPLICATION_ENDS,
  encodeConfiguration,
  encodeTenantConfiguration,
  QUEUE_SETTINGS,
  type Setting,
  type SettingValue,
  TENANT_SETTINGS,
} from "../../calls/mod.ts";
import { groupToJson, jsonExcerpt, type JsonObject, settingsToJson, UsageError } from "../../formats/mod.ts";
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
    object(
      { id: GROUP, until: { ...STRING, enum: DEDUPLICATION_ENDS } },
      {
        replace: described(
          BOOLEAN,
          "A duplicate replaces the job's payload and delay. Needs until: started.",
        ),
      },
    ),
    "Adds nothing while a job with this id has not started, or has not finished.",
  ),
};
const QUEUE_FIELDS = toSchemas(QUEUE_SETTINGS);
const TENANT_FIELDS = toSchemas(TENANT_SETTINGS);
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
    body: jsonContent(anyOf(object({}, QUEUE_FIELDS), object({ tenant: TENANT }, TENANT_FIELDS))),
    async handle(request) {
      const fields = ["tenant", ...Object.keys({ ...QUEUE_FIELDS, ...TENANT_FIELDS })];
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
      object({
        ...QUEUE_FIELDS,
        group_concurrency: upTo(QUEUE_SETTINGS.groupConcurrency.max),
        is_paused: BOOLEAN,
      }),
      object({ ...TENANT_FIELDS, is_paused: BOOLEAN }),
    )),
    async handle(request) {
      const queue = openQueueCalls(request);
      if (queue.tenant.length === 0) return jsonReply(settingsToJson(await queue.settings()));
      return jsonReply(settingsToJson((await queue.readTenant()).settings));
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

/** Returns the schema of each setting, by its name in JSON. */
function toSchemas(settings: Readonly<Record<string, Setting>>) {
  return Object.fromEntries(
    Object.entries(settings).map(([name, setting]) => {
      const max = upTo(setting.max);
      const schema = setting.unit === "rate" ? object({ max, window_ms: upTo(setting.maxWindowMs) }) : max;
      const sentence = `${setting.description.replace(/^./, (letter) => letter.toUpperCase())}.`;
      return [snakeCase(name), described(nullable(schema), sentence)];
    }),
  );
}

function parseSettings({ tenant, ...json }: JsonObject) {
  const [owner, settings, encode] = tenant === undefined
    ? ["queue", QUEUE_SETTINGS, encodeConfiguration]
    : ["tenant", TENANT_SETTINGS, encodeTenantConfiguration];
  const valid = Object.keys(settings).map(snakeCase);
  const misplaced = Object.keys(json).find((name) => !valid.includes(name));
  if (misplaced !== undefined) {
    throw new UsageError(`a ${owner} has no ${misplaced}; its settings are ${valid.join(", ")}`);
  }
  const values = Object.entries(settings).map(([name, each]) => [name, parseSetting(json, name, each)]);
  return encode(Object.fromEntries(values));
}

function parseSetting(body: JsonObject, key: string, setting: Setting): SettingValue | undefined {
  const name = snakeCase(key);
  const json = body[name];
  if (json === undefined || json === null) return json;
  if (setting.unit !== "rate") return requireInteger(name, json, setting.max);
  const { max, window_ms, ...others } = json as JsonObject;
  if (typeof json !== "object" || Object.keys(others).length > 0) {
    throw new UsageError(`${name} must be null or have only max and window_ms, got ${jsonExcerpt(json)}`);
  }
  return {
    max: requireInteger(`${name}.max`, max, setting.max),
    windowMs: requireInteger(`${name}.window_ms`, window_ms, setting.maxWindowMs),
  };
}
