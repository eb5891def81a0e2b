/**
 * The `drafty queue` commands for a queue's pause, settings and groups.
 *
 * @module
 */
import { MAX_LISTED_GROUPS, MAX_QUEUE_DELAY_MS } from "../../../../packraft/mod.ts";
import {
  MAX_FAILED_RETENTION_MS,
  MAX_QUEUE_LIMIT,
  type QueueSettings,
  type RateLimit,
} from "../../../calls/mod.ts";
import type { Queue } from "../../../client/mod.ts";
import { QUEUE_STATES } from "../../../encodings/mod.ts";
import { groupToJson, settingsToJson } from "../../../formats/mod.ts";
import { flag, option, type Parser } from "../../arguments.ts";
import { type ClientContext, defineClientCommand } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { printable } from "../../formats/render.ts";
import type { Result } from "../../output.ts";
import { table } from "../../terminal/table.ts";
import { duration, integer, rejectValue, toDurationText } from "../../values.ts";
import { openDatabase } from "../client/connection.ts";

export const db = option("NAME", "the queue's database; Deno KV uses the queue default in --db default");
export type QueueContext = ClientContext<{ db: typeof db }>;
const parseLimit = integer(1, MAX_QUEUE_LIMIT);

const pause = defineClientCommand({
  name: "queue pause",
  summary: "stop all workers from claiming jobs",
  parameters: ["QUEUE"],
  options: { db },
  details: "Running jobs finish, and enqueues continue.",
  examples: ["drafty queue pause mail"],
  async run(context) {
    const queue = openQueue(context);
    await queue.pause();
    // The counts show if the name was mistyped, since any name can be paused.
    const { ready, claimed } = await queue.stats();
    return {
      json: { ok: true },
      text: `paused ${printable(queue.name)}: ${ready} ready, ${claimed} still running\n`,
    };
  },
});

const resume = defineClientCommand({
  name: "queue resume",
  summary: "end a pause",
  parameters: ["QUEUE"],
  options: { db },
  examples: ["drafty queue resume mail"],
  async run(context) {
    const queue = openQueue(context);
    await queue.resume();
    return { json: { ok: true }, text: `resumed ${printable(queue.name)}\n` };
  },
});

const configure = defineClientCommand({
  name: "queue configure",
  summary: "change a queue's limits, or how long it keeps failed jobs",
  parameters: ["QUEUE"],
  options: {
    concurrency: option("N", "the most jobs that run at a time (default: no limit)", orDefault(parseLimit)),
    "group-concurrency": option("N", "the same for each group (default: 1)", orDefault(parseLimit)),
    "rate-limit": option(
      "N/TIME",
      "the most jobs that start in any period (default: no limit)",
      orDefault(parseRate),
    ),
    "failed-retention": option(
      "TIME",
      "delete jobs that failed this long ago (default: never, or 14d for Deno KV)",
      orDefault(duration(1, MAX_FAILED_RETENTION_MS)),
    ),
    db,
  },
  details: `Changes only the settings that you name, for all workers together. The value default restores a
setting's default. A new retention also applies to the jobs that have already failed.`,
  examples: [
    "drafty queue configure mail --concurrency 50 --rate-limit 100/1s",
    "drafty queue configure mail --rate-limit default",
  ],
  async run(context) {
    const { args } = context;
    const changes = {
      concurrency: args.concurrency?.value,
      groupConcurrency: args["group-concurrency"]?.value,
      rateLimit: args["rate-limit"]?.value,
      failedRetentionMs: args["failed-retention"]?.value,
    };
    if (Object.values(changes).every((value) => value === undefined)) {
      throw new UsageError("queue configure requires a setting to change; drafty queue settings shows them");
    }
    const queue = openQueue(context);
    await queue.configure(changes);
    return formatSettings(await queue.settings());
  },
});

const settings = defineClientCommand({
  name: "queue settings",
  summary: "show a queue's settings, and whether it is paused",
  parameters: ["QUEUE"],
  options: { db },
  examples: ["drafty queue settings mail"],
  run: async (context) => formatSettings(await openQueue(context).settings()),
});

const groups = defineClientCommand({
  name: "queue groups",
  summary: "list the groups with the most jobs",
  parameters: ["QUEUE"],
  options: {
    blocked: flag("only groups that a failed job blocks"),
    limit: option("N", "maximum number of groups (default: 100)", integer(1, MAX_LISTED_GROUPS)),
    db,
  },
  details: "A blocked group starts no job until its failed one is retried or cancelled.",
  examples: ["drafty queue groups orders --blocked"],
  async run(context) {
    const { io, args: { blocked, limit } } = context;
    const found = await openQueue(context).groups({ blocked, limit });
    const rows = found.map((group) => [
      printable(group.name),
      ...QUEUE_STATES.map((state) => group[state]),
      group.isBlocked ? "yes" : "no",
    ]);
    return {
      json: found.map(groupToJson),
      text: rows.length === 0
        ? `no ${blocked ? "blocked " : ""}groups\n`
        : table(["group", ...QUEUE_STATES, "blocked"], rows, io),
    };
  },
});

export const CONTROL_COMMANDS = [pause, resume, configure, settings, groups];

export function openQueue(context: QueueContext): Queue {
  return openDatabase(context, context.args.db).queue(context.words[0]);
}

/** Extends a parser with the word "default", whose value is null. */
function orDefault<Value>(parse: Parser<Value>): Parser<{ readonly value: Value | null }> {
  return (text, source) => ({ value: text === "default" ? null : parse(text, source) });
}

function parseRate(text: string, source: string): RateLimit {
  const [, max, window] = /^(\d+)\/(\d.*)$/.exec(text) ?? [];
  if (max === undefined || window === undefined) {
    rejectValue(text, source, "N/TIME, such as 100/1s, or default");
  }
  return { max: parseLimit(max, source), windowMs: duration(1, MAX_QUEUE_DELAY_MS)(window, source) };
}

function formatSettings(settings: QueueSettings): Result {
  const { isPaused, concurrency, groupConcurrency, rateLimit, failedRetentionMs } = settings;
  const lines = [
    `paused:            ${isPaused ? "yes" : "no"}`,
    `concurrency:       ${concurrency ?? "no limit"}`,
    `group concurrency: ${groupConcurrency}`,
    `rate limit:        ${rateLimit ? `${rateLimit.max}/${toDurationText(rateLimit.windowMs)}` : "no limit"}`,
    `failed retention:  ${
      failedRetentionMs ? toDurationText(failedRetentionMs) : "until retried or deleted"
    }`,
  ];
  return { json: settingsToJson(settings), text: `${lines.join("\n")}\n` };
}
