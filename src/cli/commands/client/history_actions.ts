/**
 * The `drafty history` commands, and the revision syntax that `get`, `list` and `watch` share with them.
 *
 * @module
 */
import type { Entry, HistoryStatus, RevisionChange, RevisionEntry } from "../../../client/mod.ts";
import { keyToJson } from "../../../formats/mod.ts";
import { EXIT_CODES, UsageError } from "../../errors.ts";
import { JsonArray, jsonLine } from "../../formats/json.ts";
import { formatKey, parseKey, selectedDatabase } from "../../formats/key_syntax.ts";
import { formatSize, printable } from "../../formats/render.ts";
import { formatValue, valueToJson } from "../../formats/value_syntax.ts";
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
    await io.print(isJson ? array.item(changeToJson(database, change)) : formatChange(database, change));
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

/** The value of `--revision` or `--after-revision`, if present. */
export function parseRevisionOption(
  { flags, values }: ActionContext["args"],
  option = "revision",
  min = 1,
): number | undefined {
  const text = values.get(option);
  if (text === undefined) return undefined;
  const other = ["stale", "count", "initial", "after"].find((name) => flags.has(name) || values.has(name));
  if (other !== undefined) throw new UsageError(`--${option} and --${other} are mutually exclusive`);
  return parseRevision(text, min);
}

/** Empty unless the entry was read from history. */
export function revisionsToJson(entry: Entry | RevisionEntry | undefined): Record<string, number> {
  if (entry === undefined || !("modRevision" in entry)) return {};
  return {
    create_revision: entry.createRevision,
    mod_revision: entry.modRevision,
    write_count: entry.writeCount,
  };
}

/** A change from history or from an ordinary watch. */
export type Change = Entry & Pick<RevisionChange, "kind"> & Partial<RevisionChange>;

export function formatChange(database: string, change: Change): string {
  const { kind, key, version, modRevision, previous } = change;
  const point = modRevision === undefined ? version : `revision ${modRevision}:`;
  const value = kind === "set" ? ` = ${formatValue(change)}` : "";
  const old = previous === undefined ? "" : ` (was ${formatValue(previous)})`;
  return `${point} ${kind} ${formatKey(database, key)}${value}${old}\n`;
}

export function changeToJson(database: string, change: Change): Record<string, unknown> {
  const { kind, key, version, previous } = change;
  return {
    version,
    kind,
    key: keyToJson(database, key),
    ...(kind === "set" && { value: valueToJson(change) }),
    ...(previous && { previous_value: valueToJson(previous) }),
    ...revisionsToJson(change),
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
