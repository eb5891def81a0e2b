/**
 * `drafty queues` and `drafty queue`.
 *
 * @module
 */
import {
  MAX_BACKOFF_INTERVAL_MS,
  MAX_BACKOFF_INTERVALS,
  MAX_QUEUE_DELAY_MS,
  MAX_QUEUE_PAYLOAD_BYTES,
} from "../../../../packraft/mod.ts";
import {
  checkedDatabase,
  checkedQueueState,
  createEnqueue,
  createQueueCalls,
  describeMessage,
  type MessageRecord,
  parseMessageId,
  type QueueCalls,
} from "../../../calls/mod.ts";
import { formatDuration } from "../../../observability/diagnostics/explain/phrases.ts";
import { QUEUE_STATES, type QueueState, runToEnd } from "../../../formats/deno_kv/mod.ts";
import {
  durationToMs,
  encodeValueAs,
  findQueues,
  formatQueuedMessage,
  previewValue,
  readQueueJson,
} from "../../../formats/mod.ts";
import { CommandError, EXIT_CODES, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { escapeJson, printable } from "../../formats/render.ts";
import { Progress } from "../../terminal/progress.ts";
import { table } from "../../terminal/table.ts";
import { parseIntegerOption } from "../../values.ts";
import type { ActionContext } from "../client/client_context.ts";
import { createStoreCalls } from "../client/store_access.ts";

type Words = readonly string[];

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 10_000;
const PREVIEW_LENGTH = 60;

export async function listQueues(context: ActionContext): Promise<number> {
  const queues = await Array.fromAsync(
    findQueues(createStoreCalls(context)),
    (queue) => readQueueJson(queue, Date.now),
  );
  return print(context, queues, queues.length === 0 ? "no queued messages\n" : formatQueues(context, queues));
}

export async function stats(context: ActionContext, [name = ""]: Words): Promise<number> {
  const queue = await readQueueJson(openQueue(context, name), Date.now);
  return print(context, queue, formatQueues(context, [queue]));
}

function formatQueues({ io }: ActionContext, queues: Awaited<ReturnType<typeof readQueueJson>>[]): string {
  const counts = [...QUEUE_STATES, "dropped"] as const;
  const rows = queues.map((queue) => [
    printable(queue.db ?? "-"),
    printable(queue.name),
    ...counts.map((name) => queue[name]),
    queue.age_ms === null ? "-" : formatDuration(queue.age_ms),
  ]);
  return table(["db", "queue", ...counts, "age"], rows, io);
}

export async function enqueue(context: ActionContext, [name = "", word = ""]: Words): Promise<number> {
  const { values } = context.args;
  const queue = openQueue(context, name);
  const mutation = createEnqueue(queue.keys.database, name, readPayload(context, word), {
    delayMs: parseMs("delay", values.get("delay") ?? "0s", MAX_QUEUE_DELAY_MS),
    backoffScheduleMs: parseBackoff(values.get("backoff")),
  });
  const id = await queue.enqueue(mutation);
  return print(context, { ok: true, id }, `${id}\n`);
}

function readPayload({ io, args }: ActionContext, word: string) {
  const bytes = word === "-" ? io.input("-", MAX_QUEUE_PAYLOAD_BYTES + 1) : new TextEncoder().encode(word);
  if (bytes.length > MAX_QUEUE_PAYLOAD_BYTES) {
    throw new UsageError(
      `the message exceeds ${MAX_QUEUE_PAYLOAD_BYTES} B; store the data and enqueue its key`,
    );
  }
  try {
    return runToEnd(encodeValueAs(args.values.get("as") ?? "json", bytes, "--as "));
  } catch (error) {
    if (!(error instanceof UsageError) || args.values.has("as")) throw error;
    throw new UsageError(
      "the message is not valid JSON; quote it for the shell, or use --as text or --as bytes",
    );
  }
}

function parseBackoff(text: string | undefined): number[] | undefined {
  const intervals = text === "none" ? [] : text?.split(",");
  if (intervals !== undefined && intervals.length > MAX_BACKOFF_INTERVALS) {
    throw new UsageError(`invalid --backoff ${text}: expected at most ${MAX_BACKOFF_INTERVALS} durations`);
  }
  return intervals?.map((interval) => parseMs("backoff", interval, MAX_BACKOFF_INTERVAL_MS));
}

function parseMs(option: string, text: string, maxMs: number): number {
  const ms = Math.round(durationToMs(text));
  if (ms <= maxMs) return ms;
  throw new UsageError(
    `invalid --${option} ${text}: expected a duration of at most ${formatDuration(maxMs)}, such as 30s`,
  );
}

export async function list(context: ActionContext, [name = ""]: Words): Promise<number> {
  const { io, isJson, args } = context;
  const queue = openQueue(context, name);
  const only = parseState(context);
  const limit = parseIntegerOption(args, "limit", 1, MAX_LIMIT) ?? (isJson ? Infinity : DEFAULT_LIMIT);
  if (isJson) {
    let count = 0;
    for await (const item of readMessages(queue, only, limit)) {
      await io.print((count++ === 0 ? "[" : ",") + escapeJson(runToEnd(formatQueuedMessage(...item))));
    }
    await io.print(count === 0 ? "[]\n" : "]\n");
    return EXIT_CODES.success;
  }
  const rows = await Array.fromAsync(readMessages(queue, only, limit + 1), toRow);
  if (rows.length === 0) io.out(`no ${only ?? "queued"} messages\n`);
  else io.out(table(["id", "state", "attempts", "time", "message", "error"], rows.slice(0, limit), io));
  if (rows.length > limit) io.err(`showing the first ${limit}; use --limit for more, or --json for all\n`);
  return EXIT_CODES.success;
}

/** Failed messages come first, so that a backlog does not hide them. */
async function* readMessages(
  queue: QueueCalls,
  only: QueueState | undefined,
  limit: number,
): AsyncGenerator<[QueueState, MessageRecord]> {
  for (const state of only ? [only] : QUEUE_STATES.toReversed()) {
    for await (const record of queue.list(state)) {
      yield [state, record];
      if (--limit === 0) return;
    }
  }
}

function toRow([state, record]: [QueueState, MessageRecord]) {
  const { id, attempts, time, error = "-" } = describeMessage(state, record);
  const summary = error.replace(/\n +at [^]*/, "").replaceAll("\n", "; "); // --json has the stack
  return [
    id,
    state,
    attempts,
    time?.toISOString().replace(/\.\d+/, "") ?? "-",
    printable(previewValue(record.message, PREVIEW_LENGTH)),
    printable(summary.length > 2 * PREVIEW_LENGTH ? `${summary.slice(0, 2 * PREVIEW_LENGTH)}…` : summary),
  ];
}

export async function retry(context: ActionContext, [name = "", id]: Words): Promise<number> {
  if ((id === undefined) !== context.args.flags.has("all")) {
    throw new UsageError("queue retry requires either a message ID or --all, but not both");
  }
  const queue = openQueue(context, name);
  return await (id === undefined
    ? changeAll(context, queue, "retry", "failed")
    : changeOne(context, queue, "retry", id));
}

export async function cancel(context: ActionContext, [name = "", id = ""]: Words): Promise<number> {
  const queue = openQueue(context, name);
  parseMessageId(id);
  confirm(context, `message ${id} of queue ${printable(name)}`);
  return await changeOne(context, queue, "delete", id);
}

export async function purge(context: ActionContext, [name = ""]: Words): Promise<number> {
  const queue = openQueue(context, name);
  const state = parseState(context);
  const counts = await queue.stats();
  const states = (state ? [state] : QUEUE_STATES).map((state) => `${counts[state]} ${state}`);
  confirm(
    context,
    `all ${state ? `${state} ` : ""}messages of queue ${printable(name)} (${states.join(", ")})`,
  );
  return await changeAll(context, queue, "delete", state ?? "any");
}

function confirm({ io, args }: ActionContext, what: string): void {
  if (!io.canPrompt || args.flags.has("yes")) return;
  if (io.prompt(`This deletes ${what}. Type "yes" to confirm: `)?.toLowerCase() === "yes") return;
  throw new CommandError("declined", "not confirmed; nothing was deleted");
}

async function changeOne(context: ActionContext, queue: QueueCalls, action: "retry" | "delete", id: string) {
  if (await queue.changeOne(action, id)) return printCount(context, action, 1);
  const noun = action === "retry" ? "failed message" : "message";
  throw new CommandError(
    "noSuchName",
    `queue ${queue.keys.name} has no ${noun} ${id}; drafty queue list shows its messages`,
  );
}

async function changeAll(
  context: ActionContext,
  queue: QueueCalls,
  action: "retry" | "delete",
  state: QueueState | "any",
) {
  using progress = new Progress(context.io, { quiet: context.isJson });
  const count = await queue.changeAll(action, state, undefined, (done, total) => {
    progress.total = total;
    progress.update(done, "messages");
  });
  progress.stop();
  return printCount(context, action, count);
}

function printCount(context: ActionContext, action: "retry" | "delete", count: number): number {
  const text = `${action === "retry" ? "retrying" : "deleted"} ${count} ${
    count === 1 ? "message" : "messages"
  }\n`;
  return print(context, { ok: true, count }, text);
}

function print({ io, isJson }: ActionContext, json: object, text: string): number {
  io.out(isJson ? jsonLine(json) : text);
  return EXIT_CODES.success;
}

function openQueue(context: ActionContext, name: string): QueueCalls {
  const database = context.args.values.get("db");
  return createQueueCalls(
    createStoreCalls(context),
    database === undefined ? "" : checkedDatabase(database),
    name,
  );
}

function parseState({ args }: ActionContext): QueueState | undefined {
  return args.values.has("state") ? checkedQueueState(args.values.get("state")) : undefined;
}
