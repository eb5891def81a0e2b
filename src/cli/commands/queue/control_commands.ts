/**
 * The `drafty queue` commands for pauses, settings, groups and tenants.
 *
 * @module
 */
import { MAX_LISTED_GROUPS, MAX_QUEUE_DELAY_MS, snakeCase } from "../../../../packraft/mod.ts";
import {
  checkedDatabase,
  createQueueCalls,
  findQueues,
  QUEUE_SETTINGS,
  type QueueCalls,
  type Setting,
  type SettingValue,
  TENANT_SETTINGS,
  type TenantStats,
} from "../../../calls/mod.ts";
import type { Queue, Tenant } from "../../../client/mod.ts";
import { QUEUE_STATES } from "../../../encodings/mod.ts";
import { groupToJson, settingsToJson, tenantToJson } from "../../../formats/mod.ts";
import { formatDuration } from "../../../text/mod.ts";
import { flag, type Option, option } from "../../arguments.ts";
import { type ClientContext, defineClientCommand } from "../../command.ts";
import { nearest, suggestion, UsageError } from "../../errors.ts";
import { printable } from "../../formats/render.ts";
import type { Result } from "../../output.ts";
import type { CliIo } from "../../terminal/io.ts";
import { table } from "../../terminal/table.ts";
import { duration, integer, rejectValue, toDurationText } from "../../values.ts";
import { ignoreForbidden, openDatabase } from "../client/connection.ts";
import { formatHolds, formatPauseEnd } from "./tenant_holds.ts";

export const db = option("NAME", "the queue's database; Deno KV uses the queue default in --db default");
export const tenant = option("NAME", "only this tenant");
export type QueueContext = ClientContext<{ db: typeof db }>;
type TenantContext = ClientContext<{ db: typeof db; tenant: typeof tenant }>;
/** The most names that are read to find the one that was meant. */
const MAX_CANDIDATES = 1_000;
/** The settings that have a flag. A tenant's `concurrency` and `rateLimit` share the queue's flags. */
const SETTINGS = { ...QUEUE_SETTINGS, maxJobs: TENANT_SETTINGS.maxJobs };
const PLACEHOLDERS = { jobs: "N", ms: "TIME", rate: "N/TIME" };

const pause = defineClientCommand({
  name: "queue pause",
  summary: "stop all workers from claiming jobs",
  parameters: ["QUEUE"],
  options: {
    for: option("TIME", "end the pause after this time, of up to 366d", duration(1, MAX_QUEUE_DELAY_MS)),
    tenant,
    db,
  },
  details: "Running jobs finish, and enqueues continue. --for never shortens a pause that is in force.",
  examples: ["drafty queue pause mail", "drafty queue pause hooks --tenant acme --for 10m"],
  async run(context) {
    const jobs = openJobs(context);
    await changeAnyName(context, () => jobs.pause({ forMs: context.args.for }));
    const stats = await jobs.stats();
    const counts = `${stats.ready} ready, ${stats.claimed} still running`;
    return {
      json: { ok: true },
      text: `paused ${formatTarget(context)}${formatPauseEnd(stats)}: ${counts}\n`,
    };
  },
});

const resume = defineClientCommand({
  name: "queue resume",
  summary: "end a pause",
  parameters: ["QUEUE"],
  options: { tenant, db },
  details: "Resuming a queue leaves its paused tenants paused.",
  examples: ["drafty queue resume mail", "drafty queue resume hooks --tenant acme"],
  async run(context) {
    await changeAnyName(context, () => openJobs(context).resume());
    return { json: { ok: true }, text: `resumed ${formatTarget(context)}\n` };
  },
});

const configure = defineClientCommand({
  name: "queue configure",
  summary: "change the limits of a queue or a tenant, or how long failed jobs are kept",
  parameters: ["QUEUE"],
  options: {
    ...Object.fromEntries(Object.entries(SETTINGS).map(([key, each]) => [withoutUnit(key), toOption(each)])),
    tenant: option("NAME", "change this tenant's own --concurrency, --rate-limit or --max-jobs"),
    db,
  },
  details: `Changes only the settings that you name, for all workers together. The value default restores a
setting's default, which for a tenant is the queue's setting for each tenant. A new retention also applies
to the jobs that have already failed.`,
  examples: [
    "drafty queue configure mail --concurrency 50 --rate-limit 100/1s",
    "drafty queue configure mail --rate-limit default",
    "drafty queue configure hooks --tenant-concurrency 10 --tenant-max-jobs 100000",
    "drafty queue configure hooks --tenant acme --concurrency 50",
  ],
  async run(context) {
    const { tenant } = context.args;
    const args = context.args as Record<string, { value: SettingValue } | undefined>;
    const names = Object.keys(SETTINGS).filter((name) => args[withoutUnit(name)] !== undefined);
    if (names.length === 0) {
      throw new UsageError("queue configure requires a setting to change; drafty queue settings shows them");
    }
    if (names.some((name) => !(name in (tenant === undefined ? QUEUE_SETTINGS : TENANT_SETTINGS)))) {
      throw new UsageError(
        tenant === undefined
          ? "--max-jobs requires --tenant; to limit each tenant, use --tenant-max-jobs"
          : "a tenant has only --concurrency, --rate-limit and --max-jobs; set the others without --tenant",
      );
    }
    const changes = Object.fromEntries(names.map((name) => [name, args[withoutUnit(name)]?.value]));
    await changeAnyName(context, () => openJobs(context).configure(changes));
    return await showSettings(context);
  },
});

const settings = defineClientCommand({
  name: "queue settings",
  summary: "show the settings of a queue or a tenant, and whether it is paused",
  parameters: ["QUEUE"],
  options: { tenant, db },
  examples: ["drafty queue settings mail", "drafty queue settings hooks --tenant acme"],
  run: showSettings,
});

const groups = defineClientCommand({
  name: "queue groups",
  summary: "list the groups with the most jobs",
  parameters: ["QUEUE"],
  options: {
    blocked: flag("only groups that a failed job blocks"),
    limit: option("N", "maximum number of groups (default: 100)", integer(1, MAX_LISTED_GROUPS)),
    tenant,
    db,
  },
  details: "A blocked group starts no job until its failed one is retried or cancelled.",
  examples: ["drafty queue groups orders --blocked"],
  async run(context) {
    const { io, args: { blocked, limit } } = context;
    const found = await openJobs(context).groups({ blocked, limit });
    const hasTenants = found.some(({ tenant }) => tenant !== undefined);
    const rows = found.map((group) => [
      printable(group.name),
      ...hasTenants ? [printable(group.tenant ?? "-")] : [],
      ...QUEUE_STATES.map((state) => group[state]),
      group.isBlocked ? "yes" : "no",
    ]);
    return {
      json: found.map(groupToJson),
      text: rows.length === 0
        ? `no ${blocked ? "blocked " : ""}groups\n`
        : table(["group", ...hasTenants ? ["tenant"] : [], ...QUEUE_STATES, "blocked"], rows, io),
    };
  },
});

const tenants = defineClientCommand({
  name: "queue tenants",
  summary: "list the tenants with the most jobs, and what holds them back",
  parameters: ["QUEUE"],
  options: {
    held: flag("only tenants that are paused, throttled, full or blocked"),
    limit: option("N", "maximum number of tenants (default: 100)", integer(1, MAX_LISTED_GROUPS)),
    db,
  },
  details: `A throttled tenant has ready jobs, but is at its concurrency or rate limit. A full one has as many
jobs as it may, and rejects enqueues.`,
  examples: ["drafty queue tenants hooks --held"],
  async run(context) {
    const { io, args: { held, limit } } = context;
    const found = await openQueue(context).tenants({ held, limit });
    return {
      json: found.map((each) => tenantToJson(each, Date.now())),
      text: found.length === 0 ? `no ${held ? "held " : ""}tenants\n` : formatTenants(found, io),
    };
  },
});

export const CONTROL_COMMANDS = [pause, resume, configure, settings, groups, tenants];

export function openQueue(context: QueueContext): Queue {
  return openDatabase(context, context.args.db).queue(context.words[0]);
}

/** Opens the tenant that `--tenant` names, or else the whole queue. */
export function openJobs(context: TenantContext): Queue | Tenant {
  const { tenant } = context.args;
  return tenant === undefined ? openQueue(context) : openQueue(context).tenant(tenant);
}

/**
 * Opens the queue that the command names, for working with messages in their encoded form. A `Queue` would
 * deserialize messages, which is unsafe for untrusted ones, and cannot write raw bytes.
 */
export function openEncodedQueue({ calls, args, words: [name = ""] }: QueueContext): QueueCalls {
  return createQueueCalls(calls, args.db === undefined ? "" : checkedDatabase(args.db), name);
}

/** Such as "mail" or "tenant acme of hooks". */
export function formatTarget({ args: { tenant }, words: [name] }: TenantContext, noun = ""): string {
  return printable(`${tenant === undefined ? "" : `tenant ${tenant} of `}${noun}${name}`);
}

export function formatTenants(tenants: readonly TenantStats[], io: CliIo): string {
  const rows = tenants.map((tenant) => [
    printable(tenant.name),
    ...QUEUE_STATES.map((state) => tenant[state]),
    ...formatAges(tenantToJson(tenant, Date.now())),
    formatHolds(tenant) || "-",
  ]);
  return table(["tenant", ...QUEUE_STATES, "age", "running", "held"], rows, io);
}

/** The cells of the columns "age" and "running". */
export function formatAges(stats: Record<"age_ms" | "claim_age_ms", number | null>): string[] {
  return [stats.age_ms, stats.claim_age_ms].map((ageMs) => ageMs === null ? "-" : formatDuration(ageMs));
}

/** Makes a change that succeeds for any name, and so adds a note if the name may have been mistyped. */
async function changeAnyName(context: TenantContext, change: () => Promise<void>): Promise<void> {
  const note = await describeUnusedQueue(context) ?? await describeUnusedTenant(context);
  await change();
  if (note !== undefined) context.print({ note: printable(note) });
}

async function describeUnusedQueue(context: QueueContext): Promise<string | undefined> {
  const { marker, end, name, database } = openEncodedQueue(context).keys;
  if (!(await findQueues(context.calls, marker, end).next()).done) return undefined;
  const others: QueueCalls["keys"][] = [];
  await (async () => {
    for await (const { keys } of findQueues(context.calls)) if (others.push(keys) === MAX_CANDIDATES) break;
  })().catch(ignoreForbidden);
  const nearestName = await nearest(name, others.map((other) => other.name));
  const matches = others.filter((other) => other.name === nearestName);
  const match = matches.find((other) => other.database === database) ?? matches[0];
  const where = match?.database === database
    ? ""
    : match?.database
    ? ` --db ${match.database}`
    : " without --db";
  return `queue ${name} had no jobs, settings or workers${
    match ? `; did you mean ${match.name}${where}?` : ""
  }`;
}

async function describeUnusedTenant(context: TenantContext): Promise<string | undefined> {
  const { tenant } = context.args;
  if (tenant === undefined) return undefined;
  const stats = await openJobs(context).stats();
  if (stats.isPaused || QUEUE_STATES.some((state) => stats[state] > 0)) return undefined;
  const names = (await openQueue(context).tenants({ limit: MAX_CANDIDATES })).map(({ name }) => name);
  return names.includes(tenant)
    ? undefined
    : `tenant ${tenant} had no jobs${await suggestion(tenant, names)}`;
}

/** A duration on the command line has its own unit, so `failedRetentionMs` is `--failed-retention`. */
function withoutUnit(name: string): string {
  return name.replace(/Ms$/, "");
}

/** Creates a setting's flag, which also accepts the word "default", whose value is null. */
function toOption(setting: Setting): Option<{ readonly value: SettingValue }> {
  return option(PLACEHOLDERS[setting.unit], setting.description, (text, source) => (
    { value: text === "default" ? null : parseSetting(setting, text, source) }
  ));
}

function parseSetting(setting: Setting, text: string, source: string): SettingValue {
  const parseNumber = (setting.unit === "ms" ? duration : integer)(1, setting.max);
  if (setting.unit !== "rate") return parseNumber(text, source);
  const [, max, window] = /^(\d+)\/(\d.*)$/.exec(text) ?? [];
  if (max === undefined || window === undefined) {
    rejectValue(text, source, "N/TIME, such as 100/1s, or default");
  }
  return { max: parseNumber(max, source), windowMs: duration(1, setting.maxWindowMs)(window, source) };
}

function formatSetting({ unit, whenNull }: Setting, value: SettingValue): string | undefined {
  if (value === null) return whenNull;
  if (typeof value === "object") return `${value.max}/${toDurationText(value.windowMs)}`;
  return unit === "ms" ? toDurationText(value) : `${value}`;
}

async function showSettings(context: TenantContext): Promise<Result> {
  const settings = await openJobs(context).settings();
  const { isPaused, ...rest } = settings;
  const values: Record<string, SettingValue> = rest;
  const fields: [string, string][] = [["paused", isPaused ? "yes" : "no"]];
  for (const [name, setting] of Object.entries("maxJobs" in settings ? TENANT_SETTINGS : QUEUE_SETTINGS)) {
    const text = formatSetting(setting, values[name] ?? null);
    if (text !== undefined) fields.push([snakeCase(withoutUnit(name)).replaceAll("_", " "), text]);
  }
  const width = Math.max(...fields.map(([label]) => label.length));
  const lines = fields.map(([label, text]) => `${`${label}:`.padEnd(width + 1)} ${text}\n`);
  return { json: settingsToJson(settings), text: lines.join("") };
}
