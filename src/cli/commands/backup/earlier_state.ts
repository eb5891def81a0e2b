/**
 * Reads the state that `drafty revert` returns to, from history, a backup or an etcd snapshot.
 *
 * @module
 */
import {
  compareBytes,
  ETCD_DATABASE,
  HISTORY_PAGE,
  type HistoryEntry,
  type KeyRange,
  QUEUE_DATABASE,
  type Read,
  READ_RESULT,
} from "../../../../packraft/mod.ts";
import {
  decodePastPages,
  decodeResult,
  encodeQuery,
  historyError,
  parsePoint,
  toPastRead,
} from "../../../calls/mod.ts";
import { CompactedError, type PointInTime, RejectedError } from "../../../client/mod.ts";
import { encodeTupleKey, tuplePrefixRange } from "../../../encodings/mod.ts";
import { durationToMs, timestampToMs } from "../../../formats/mod.ts";
import { Store } from "../../../kv/mod.ts";
import { PAUSE } from "../../../state_machine/mod.ts";
import type { ClientContext } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { checkFileKind } from "../../formats/file_kinds.ts";
import { formatTime, printable } from "../../formats/render.ts";
import { shellWord } from "../../formats/shell_quoting.ts";
import { Progress } from "../../terminal/progress.ts";
import { openDatabase } from "../client/connection.ts";
import { readBackup } from "../data_dir/backup_reader.ts";
import { withEtcdSnapshot } from "../data_dir/etcd_snapshot_file.ts";

export type Scope = KeyRange & { readonly database: string; readonly isWholeDatabase?: boolean };
export type EarlierEntry = Pick<
  HistoryEntry,
  "key" | "value" | "encoding" | "version" | "expiresAtMs" | "leased"
>;

export interface EarlierState {
  /** In key order. */
  readonly entries: readonly EarlierEntry[];
  readonly description: string;
  /**
   * The command-line options that select the same state again, such as `--to 42`. A relative age such as
   * `--to 10m` would select a different state later.
   */
  readonly option: string;
  readonly revision?: number;
  /**
   * The point in the cluster's history at which the state was read; unset if the source is a file. The
   * revert's own writes can evict that history.
   */
  readonly livePoint?: PointInTime;
  /**
   * Whether the source records neither encodings nor drafty's TTLs, as with an etcd snapshot. A key with the
   * same value then counts as unchanged.
   */
  readonly hasOnlyValues?: boolean;
  /** The keys that the database's queues had, if the source is a backup and the scope a whole database. */
  readonly queueKeys?: readonly Uint8Array[];
}

const WHOLE_RANGE = { limit: 0, reverse: false, select: "entries" } as const;
const USE_BACKUP = "use a backup with --from FILE";

export function toRead({ database, from, before }: Scope): Read {
  return { database, ranges: [{ from, before, ...WHOLE_RANGE }] };
}

/** A read of the keys of a database's queues. */
export function toQueueRead(database: string): Read {
  const range = { ...tuplePrefixRange(encodeTupleKey([database])), ...WHOLE_RANGE, select: "keys" } as const;
  return { database: QUEUE_DATABASE, ranges: [range] };
}

export function parseTarget(text: string, nowMs: number): PointInTime | Date {
  if (/^[0-9a-f]{16}0000$/.test(text)) return text;
  if (/^[1-9]\d{0,14}$/.test(text)) return { revision: Number(text) };
  const ageMs = durationToMs(text);
  const timeMs = Number.isNaN(ageMs) ? timestampToMs(text) : Math.round(nowMs - ageMs);
  if (timeMs <= nowMs) return new Date(Math.max(0, timeMs));
  throw new UsageError(
    timeMs > nowMs
      ? `--to ${text} is in the future; it is now ${formatTime(nowMs)}`
      : `invalid --to ${text}: expected a revision, a version, an age such as 10m, or a time with its zone such as 2030-01-31T12:00:00Z; for a backup, use --from`,
  );
}

export async function readFromHistory(
  context: ClientContext,
  scope: Scope,
  target: PointInTime | Date,
): Promise<EarlierState> {
  const status = await openDatabase(context, scope.database).history.status();
  if (status === undefined) {
    throw new RejectedError(
      `the database keeps no history; ${USE_BACKUP}, and run drafty history enable to keep future changes`,
      "noHistory",
    );
  }
  const point = target instanceof Date
    ? { revision: await findRevision(context, scope, target.getTime()) }
    : target;
  const at = parsePoint("at", point);
  const read = toPastRead(scope.database, { ...scope, ...WHOLE_RANGE }, at);
  using progress = new Progress(context.io, { log: true, quiet: context.args.json });
  const entries: EarlierEntry[] = [];
  for await (const page of context.calls.queryStream("readHistory", read)) {
    if (page.results.length > 0) entries.push(...decodeEntries(page, at, USE_BACKUP));
    progress.update(entries.length, "keys read from history");
  }
  const { revision } = at;
  const time = target instanceof Date ? ` (the state at ${formatTime(target.getTime())})` : "";
  const description = revision ? `revision ${revision}${time}` : `version ${point}`;
  return { entries, revision, description, option: `--to ${revision ?? point}`, livePoint: point };
}

function decodeEntries(
  ...[page, at, fix]: [...Parameters<typeof decodePastPages>, string]
): readonly EarlierEntry[] {
  try {
    return decodePastPages(page, at).entries;
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error;
    throw new RejectedError(`${error.detail}, or ${fix}`, "compacted");
  }
}

async function findRevision(context: ClientContext, { database }: Scope, timeMs: number): Promise<number> {
  const { results: [result = new Uint8Array()] } = await context.calls.query("revisionAt", {
    database,
    timeMs,
  });
  const { status, revision, timeMs: startMs = 0 } = decodeResult(HISTORY_PAGE, result);
  if (status === "ok") return revision;
  if (status !== "compacted") throw historyError(status);
  throw new RejectedError(
    `${formatTime(timeMs)} is before the history starts, at ${
      formatTime(startMs)
    } (revision ${revision}); choose a later point, or ${USE_BACKUP}`,
    status,
  );
}

export function readFromFile(context: ClientContext, scope: Scope, path: string): EarlierState {
  const read = checkFileKind(path, ["backup", "etcd"]) === "etcd" ? readFromEtcdSnapshot : readFromBackup;
  return { ...read(context, scope, path), option: `--from ${shellWord(path)}` };
}

/** Reads the state at `point` from the history that the backup file at `path` contains. */
export function readFromSavedHistory(
  { io }: ClientContext,
  scope: Scope,
  path: string,
  point: PointInTime | Date,
): EarlierState {
  if (point instanceof Date) throw new UsageError("with --from, --to must be a revision or a version");
  checkFileKind(path, ["backup"]);
  const { machine, lastIndex } = loadBackup(path, io);
  const at = parsePoint("at", point);
  const query = encodeQuery("readHistory", toPastRead(scope.database, { ...scope, ...WHOLE_RANGE }, at));
  const appliedIndex = machine.versionAt(lastIndex);
  const entries: EarlierEntry[] = [];
  for (const page of machine.query(query)) {
    if (page !== PAUSE) {
      entries.push(...decodeEntries({ results: [page], appliedIndex, ageMs: undefined }, at, "omit --to"));
    }
  }
  const { revision } = at;
  const description = printable(`${revision ? `revision ${revision}` : `version ${point}`} in ${path}`);
  return { entries, revision, description, option: `--from ${shellWord(path)} --to ${revision ?? point}` };
}

function loadBackup(path: string, io: ClientContext["io"]) {
  const store = new Store();
  const summary = readBackup(path, io, store);
  // Advance the store's clock to the time of the backup, so that the remaining TTLs count from that time.
  store.machine.advanceTime({ index: summary.lastIndex, ...store.time });
  return { ...summary, machine: store.machine };
}

function readFromEtcdSnapshot(
  { io }: ClientContext,
  { database, from, before }: Scope,
  path: string,
): Omit<EarlierState, "option"> {
  // Reject other databases. They would look empty in the snapshot, so a revert would delete all their keys.
  if (database !== ETCD_DATABASE) {
    throw new UsageError(`${path} is an etcd snapshot, which has only the database etcd; use --db etcd`);
  }
  return withEtcdSnapshot(path, io, ({ state }) => {
    const leases = new Set(state.leases.map(({ alias }) => alias));
    const entries: EarlierEntry[] = [];
    for (const { key, value, lease } of state.entries) {
      if (compareBytes(key, from) < 0 || (before.length > 0 && compareBytes(key, before) >= 0)) continue;
      // Copy the bytes. A view of them would keep a whole page of the snapshot file in memory.
      const copy = { key: key.slice(), value: value.slice() };
      entries.push({ ...copy, encoding: "bytes", version: 0, expiresAtMs: 0, leased: leases.has(lease) });
    }
    return {
      entries: entries.sort((a, b) => compareBytes(a.key, b.key)),
      description: printable(`${path} (etcd snapshot at revision ${state.revision})`),
      hasOnlyValues: true,
    };
  });
}

function readFromBackup({ io }: ClientContext, scope: Scope, path: string): Omit<EarlierState, "option"> {
  const { cluster, machine, writtenMs } = loadBackup(path, io);
  const read = (query: Read) =>
    Array.from(
      machine.query(encodeQuery("read", query)),
      (page) => page === PAUSE ? [] : decodeResult(READ_RESULT, page).entries,
    ).flat();
  return {
    entries: read(toRead(scope)).map((entry) => {
      const expiresAtMs = entry.ttlMs > 0
        ? Math.min(writtenMs + entry.ttlMs, Number.MAX_SAFE_INTEGER)
        : entry.expiresAtMs;
      return { ...entry, expiresAtMs, leased: entry.lease !== 0 };
    }),
    queueKeys: scope.isWholeDatabase ? read(toQueueRead(scope.database)).map(({ key }) => key) : [],
    description: printable(`${path} (cluster "${cluster}" at ${formatTime(writtenMs)})`),
  };
}
