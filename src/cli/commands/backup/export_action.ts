/**
 * `drafty export` writes entries as JSON Lines (see `entry_json.ts`). Each database is read at a single
 * version. Its header line records that version, the key count and the number of remaining databases, so that
 * `import` can detect a truncated file.
 *
 * @module
 */
import { formatVersionstamp, QUEUE_DATABASE, type Range } from "../../../../packraft/mod.ts";
import { Entry } from "../../../client/mod.ts";
import { formatCount } from "../../../observability/diagnostics/explain/phrases.ts";
import { queueKeyPrefix, tuplePrefixRange } from "../../../formats/deno_kv/mod.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES, suggestion, UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { entryToJson } from "../../../formats/mod.ts";
import { Progress } from "../../terminal/progress.ts";
import { printable } from "../../formats/render.ts";
import { createStore, createStoreCalls, ignoreForbidden, requireCluster } from "../client/store_access.ts";
import { openOutput, type TextOutput } from "./text_files.ts";
import { selectedDatabase } from "../../formats/key_syntax.ts";

/** Approximate size of each write, in characters. */
const CHUNK_LENGTH = 256 * 1024;
const UNBOUNDED = new Uint8Array();

/** Precedes the entries of each database. */
export interface ExportHeader {
  readonly export: {
    /** The name of the database; null for plain keys. */
    readonly db: string | null;
    readonly version: string;
    readonly keys: number;
  };
  readonly databases_remaining: number;
}

export async function exportEntries(
  context: ActionContext,
  [path = "-"]: readonly string[],
): Promise<number> {
  const { io, isJson, args } = context;
  if (isJson && path === "-") {
    throw new UsageError(
      "--json cannot be used when exporting to standard output; omit it or specify a file",
    );
  }
  const exportAll = args.flags.has("everything");
  if (exportAll && args.values.has("db")) {
    throw new UsageError("--everything and --db are mutually exclusive");
  }
  await requireCluster(context);
  if (args.values.has("db") && path !== "-") await rejectMistypedDatabase(context, selectedDatabase(args));
  const databases = exportAll ? ["", ...await listNonEmptyDatabases(context)] : [selectedDatabase(args)];
  const isExplicit = exportAll || args.values.has("db");
  const skipped = isExplicit ? [] : await listNonEmptyDatabases(context).catch(ignoreForbidden) ?? [];
  const warning =
    await hasQueuedMessages(context, exportAll ? undefined : selectedDatabase(args)).catch(ignoreForbidden)
      ? "queued messages were not exported; use drafty backup to include them"
      : undefined;
  await using output = await openOutput(path, io);
  const progress = new Progress(io, { log: true });
  const headers: ExportHeader["export"][] = [];
  for (const [i, database] of databases.entries()) {
    headers.push(await exportDatabase(context, database, databases.length - i - 1, output, progress));
  }
  await output.finish();
  const total = headers.reduce((sum, { keys }) => sum + keys, 0);
  if (isJson) {
    io.out(jsonLine({ ok: true, keys: total, databases: headers, databases_skipped: skipped, warning }));
  } else {
    io.err(
      `exported ${formatCount(total, "key")}, ${formatVersions(headers.map(({ version }) => version))}\n`,
    );
  }
  // Otherwise a Deno KV user could mistake this for a full backup.
  if (!isJson && skipped.length > 0) {
    const names = printable(skipped.join(", "));
    io.err(`only plain keys were exported; use --everything to include these databases: ${names}\n`);
  }
  if (!isJson && warning !== undefined) io.err(`warning: ${warning}\n`);
  return EXIT_CODES.success;
}

/** @param database undefined for any database */
async function hasQueuedMessages(context: ActionContext, database: string | undefined): Promise<boolean> {
  const bounds = database === undefined
    ? { from: UNBOUNDED, before: UNBOUNDED }
    : tuplePrefixRange(queueKeyPrefix(database));
  const { ranges } = await createStoreCalls(context).read({
    database: QUEUE_DATABASE,
    ranges: [{ ...bounds, limit: 1, reverse: false, select: "keys" }],
  });
  return ranges.some(({ entries }) => entries.length > 0);
}

/** Databases are read sequentially, so their versions differ under concurrent writes. */
export function formatVersions(versions: readonly string[]): string {
  const [first, last] = [versions[0], versions.at(-1)];
  return first === last ? `as of version ${last}` : `as of versions ${first} to ${last} (one per database)`;
}

/**
 * A typo would overwrite a good backup with an empty one. Empty databases are valid, so only near misses
 * fail.
 */
async function rejectMistypedDatabase(context: ActionContext, name: string): Promise<void> {
  const known = await listNonEmptyDatabases(context).catch(ignoreForbidden) ?? [];
  const match = known.includes(name) ? "" : await suggestion(name, known);
  if (match !== "") {
    throw new UsageError(`--db ${name} has no keys${match} If not, export to standard output`);
  }
}

async function listNonEmptyDatabases(context: ActionContext): Promise<string[]> {
  const databases = await createStore(context).databases();
  return databases.filter(({ keyCount }) => keyCount > 0).map(({ name }) => name);
}

async function exportDatabase(
  context: ActionContext,
  database: string,
  databasesRemaining: number,
  output: TextOutput,
  progress: Progress,
): Promise<ExportHeader["export"]> {
  const all = (select: Range["select"]) => ({
    from: UNBOUNDED,
    before: UNBOUNDED,
    limit: 0,
    reverse: false,
    select,
  });
  let header: ExportHeader["export"] | undefined;
  let chunk = "";
  // Both ranges are read at the same version.
  const read = { database, ranges: [all("count"), all("entries")] };
  for await (const { range, entries, count, version } of createStoreCalls(context).readStream(read)) {
    if (range === 0) {
      header = { db: database === "" ? null : database, version: formatVersionstamp(version), keys: count };
      chunk = jsonLine({ export: header, databases_remaining: databasesRemaining });
      progress.total += count;
      continue;
    }
    for (const entry of entries) {
      chunk += jsonLine(entryToJson(database, new Entry(entry), entry.lease !== 0));
      if (chunk.length < CHUNK_LENGTH) continue;
      await output.write(chunk);
      chunk = "";
    }
    progress.update(progress.done + entries.length, "keys exported");
  }
  await output.write(chunk);
  if (header === undefined) throw new TypeError("the response is missing a range");
  return header;
}
