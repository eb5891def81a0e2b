/**
 * The `drafty history` commands, and the output that `watch` shares with them.
 *
 * @module
 */
import { type HistoryStatus, type WatchEvent } from "../../../client/mod.ts";
import { keyToJson, versionsToJson } from "../../../formats/mod.ts";
import { EXIT_CODES } from "../../errors.ts";
import { JsonArray, jsonLine } from "../../formats/json.ts";
import { formatKey, parseKey, selectedDatabase } from "../../formats/key_syntax.ts";
import { formatSize, formatTime, printable } from "../../formats/render.ts";
import { formatValue, readEntryToJson, valueToJson } from "../../formats/value_syntax.ts";
import { table } from "../../terminal/table.ts";
import { parseIntegerOption, parseRevision, parseTtlMs } from "../../values.ts";
import type { ActionContext } from "./client_context.ts";
import { noSuchKey } from "./missing_key.ts";
import { createStore, createStoreCalls, ignoreForbidden } from "./store_access.ts";

const AGE_UNITS_MS = [["d", 86_400_000], ["h", 3_600_000], ["m", 60_000], ["s", 1_000]] as const;

export async function enable(context: ActionContext): Promise<number> {
  const { io, isJson, args } = context;
  const database = selectedDatabase(args);
  const age = args.values.get("max-age");
  const status = await createStore(context, database).history.enable({
    maxAgeMs: age === undefined ? undefined : /^0(ms|[smhd])?$/.test(age) ? 0 : parseTtlMs("max-age", age),
    maxRevisions: parseIntegerOption(args, "max-revisions", 0),
    maxQuotaPercent: parseIntegerOption(args, "max-quota-percent", 0, 100),
  });
  io.out(isJson ? jsonLine(statusToJson([database, status])) : formatStatuses([[database, status]], io));
  return EXIT_CODES.success;
}

export async function status(context: ActionContext): Promise<number> {
  const { io, isJson, args } = context;
  const others = args.values.has("db")
    ? []
    : await createStoreCalls(context).databases().catch(ignoreForbidden) ?? [];
  const statuses: [string, HistoryStatus][] = [];
  const names = others.filter(({ hasHistory }) => hasHistory).map(({ database }) => database);
  for (const database of new Set([selectedDatabase(args), ...names])) {
    const status = await createStore(context, database).history.status();
    if (status !== undefined) statuses.push([database, status]);
  }
  if (isJson) io.out(jsonLine(statuses.map(statusToJson)));
  else if (statuses.length > 0) io.out(formatStatuses(statuses, io));
  else io.err("no history; see drafty help history enable\n");
  return statuses.length > 0 ? EXIT_CODES.success : EXIT_CODES.failure;
}

export async function show(context: ActionContext, [word = ""]: readonly string[]): Promise<number> {
  const { io, isJson, args } = context;
  const { database, bytes: key } = parseKey(args, word);
  const changes = createStore(context, database).history.changes(key, {
    limit: parseIntegerOption(args, "limit", 1),
  });
  const array = new JsonArray();
  let isEmpty = true;
  for await (const change of changes) {
    isEmpty = false;
    const { time = null, leased, modRevision } = change;
    const when = time ? ` at ${formatTime(time.getTime())}` : "";
    await io.print(
      isJson
        ? array.item({ ...changeToJson(database, change), time: time && time.toISOString(), leased })
        : `revision ${modRevision}${when}: ${formatChange(database, change)}`,
    );
  }
  if (isJson) await io.print(array.end());
  return isEmpty ? noSuchKey(context, key, database) : EXIT_CODES.success;
}

export async function compact(context: ActionContext, [word = ""]: readonly string[]): Promise<number> {
  const { io, isJson, args } = context;
  const revision = parseRevision(word);
  await createStore(context, selectedDatabase(args)).history.compact(revision);
  io.out(isJson ? jsonLine({ ok: true }) : `compacted the history before revision ${revision}\n`);
  return EXIT_CODES.success;
}

export async function disable(context: ActionContext): Promise<number> {
  await createStore(context, selectedDatabase(context.args)).history.disable();
  context.io.out(context.isJson ? jsonLine({ ok: true }) : "history disabled\n");
  return EXIT_CODES.success;
}

export function formatChange(database: string, change: WatchEvent): string {
  const { kind, key, previous } = change;
  const value = kind === "set" ? ` = ${formatValue(change)}` : "";
  const old = previous === undefined ? "" : ` (was ${formatValue(previous)})`;
  return `${kind} ${formatKey(database, key)}${value}${old}\n`;
}

export function changeToJson(database: string, change: WatchEvent): Record<string, unknown> {
  const { kind, key, previous } = change;
  return {
    kind,
    key: keyToJson(database, key),
    value: kind === "set" ? valueToJson(change) : null,
    ...versionsToJson(change),
    previous: previous ? readEntryToJson(database, previous) : null,
  };
}

function formatStatuses(statuses: [string, HistoryStatus][], io: ActionContext["io"]): string {
  const rows = statuses.map(([database, { revision, compactedRevision, usedBytes, retention }]) => {
    const { maxAgeMs, maxRevisions, maxQuotaPercent } = retention;
    const [unit, unitMs] = AGE_UNITS_MS.find(([, ms]) => maxAgeMs % ms === 0) ?? ["ms", 1];
    const limits = [
      maxAgeMs && `${maxAgeMs / unitMs}${unit}`,
      maxRevisions && `${maxRevisions} revisions`,
      maxQuotaPercent && `${maxQuotaPercent}% of quota`,
    ].filter(Boolean).join(", ");
    // Revisions are formatted without separators, so that they can be pasted into a command.
    return [
      printable(database) || "(plain keys)",
      `${revision}`,
      `${compactedRevision}`,
      limits || "unlimited",
      formatSize(usedBytes),
    ];
  });
  return table(["database", "revision", "compacted", "retention", "size"], rows, io);
}

function statusToJson([database, status]: [string, HistoryStatus]): Record<string, unknown> {
  return {
    db: database || null,
    revision: status.revision,
    compacted_revision: status.compactedRevision,
    used_bytes: status.usedBytes,
    max_age_ms: status.retention.maxAgeMs,
    max_revisions: status.retention.maxRevisions,
    max_quota_percent: status.retention.maxQuotaPercent,
  };
}
