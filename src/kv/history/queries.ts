/**
 * The queries of databases with history, other than range reads. The generators call `getState` only inside other
 * functions, because their own frames would pin the old state after a snapshot install.
 *
 * @module
 */
import {
  ALIAS_REPORT,
  type AliasQuery,
  type AliasReport,
  HISTORY_PAGE,
  HISTORY_REPORT,
  type HistoryPage,
  isBetween,
  type StoreQueries,
  type Transaction,
} from "../../../packraft/mod.ts";
import { PAUSE } from "../../state_machine/mod.ts";
import { entryKey } from "../engine/entry_records.ts";
import { encodeHistoryResult, encodeRecord, encodeRejection, INVALID_COMMAND } from "../results.ts";
import type { KeyValueState } from "../state.ts";
import type { History } from "./history.ts";
import { TransactionPlan } from "./transaction.ts";

const KEYS_PER_REPORT = 256;
const SLICE_REVISIONS = 64;

export function reportHistory(history: History | undefined): Uint8Array[] {
  return history === undefined ? [] : [encodeRecord(HISTORY_REPORT, history)];
}

export function findRevisionAt(history: History | undefined, timeMs: number): Uint8Array[] {
  const respond = (
    status: HistoryPage["status"],
    revision = 0,
    timeMs = 0,
  ) => [encodeRecord(HISTORY_PAGE, { status, revision, timeMs, entries: [], count: 0, hasMore: false })];
  if (history === undefined) return respond("noHistory");
  const { log, compactedRevision } = history;
  const start = log.positionAfter("revision", compactedRevision);
  const startMs = start > log.start ? log.at(start - 1).timeMs : history.startMs;
  if (timeMs < startMs) return respond("compacted", compactedRevision || 1, startMs);
  const next = log.positionAfter("timeMs", timeMs);
  return respond("ok", next < log.end ? log.at(next).revision - 1 : history.revision);
}

/** Evaluates a transaction without writes. It is a generator so that the node schedules its comparisons. */
export function* queryTransaction(
  transaction: Transaction,
  getState: () => KeyValueState,
): Generator<Uint8Array> {
  const evaluate = () => {
    if (transaction.operations.some(({ kind }) => kind === "put" || kind === "delete")) {
      return INVALID_COMMAND;
    }
    const history = getState().histories.get(transaction.database);
    if (history === undefined) return encodeRejection("noHistory");
    const plan = new TransactionPlan(getState(), history);
    const rejection = plan.prepare(transaction, "");
    if (rejection !== undefined) return encodeRejection(rejection);
    return encodeHistoryResult({
      revision: history.revision,
      position: history.log.end,
      outcomes: plan.execute(),
    });
  };
  yield evaluate();
}

/** Lists a key's states, newest first and one per page, back to its state at the compacted revision. */
export function* listKeyHistory(
  { database, key, upToRevision, limit }: StoreQueries["keyHistory"],
  getState: () => KeyValueState,
): Generator<Uint8Array> {
  let [revision, count, hasMore] = [0, 0, true];
  let next = upToRevision;
  const readPage = (): Pick<HistoryPage, "status" | "entries" | "compactedRevision" | "timeMs"> => {
    const history = getState().histories.get(database);
    const problem = history?.checkRevision(next);
    hasMore = false;
    revision ||= history?.revision ?? 0;
    if (history === undefined || problem !== undefined) {
      return { status: problem ?? "noHistory", entries: [], compactedRevision: history?.compactedRevision };
    }
    const { log, compactedRevision } = history;
    const start = log.positionAfter("revision", compactedRevision);
    const last = history.findLastBefore(key, log.positionAfter("revision", next || revision));
    const entry = last < start ? history.get(key, start) : history.getWritten(log.at(last));
    if (entry === undefined) return { status: "ok", entries: [] };
    count++;
    next = entry.modRevision - 1;
    hasMore = last >= start &&
      (history.findLastBefore(key, log.positionAfter("revision", next)) >= start ||
        history.get(key, start) !== undefined);
    return { status: "ok", entries: [entry], timeMs: last < log.start ? 0 : log.at(last).timeMs };
  };
  const encodePage = () => encodeRecord(HISTORY_PAGE, { ...readPage(), revision, count, hasMore });
  while (hasMore && count < (limit || Infinity)) {
    yield encodePage();
    if (hasMore && count % SLICE_REVISIONS === 0) yield PAUSE;
  }
}

/** Yields the database's HistoryReport, and then the leases. */
export function* listAliasedLeases(query: AliasQuery, getState: () => KeyValueState): Generator<Uint8Array> {
  const read = () => ({
    header: reportHistory(getState().histories.get(query.database)),
    reports: query.alias === 0n ? listAliases(getState()) : createAliasReports(query, getState()),
  });
  const { header, reports } = read();
  if (header.length === 0) return;
  yield* header;
  for (const report of reports) {
    for (let at = 0; at === 0 || at < report.keys.length; at += KEYS_PER_REPORT) {
      if (at > 0) yield PAUSE;
      const keys = report.keys.slice(at, at + KEYS_PER_REPORT)
        .filter((key) => query.ranges.some(({ from, before }) => isBetween(key, from, before)));
      yield encodeRecord(ALIAS_REPORT, { ...report, keys });
    }
  }
}

function listAliases({ leases, now }: KeyValueState): Iterable<AliasReport> {
  const { elapsedMs } = now;
  return leases.listActive(now).filter(({ lease }) => lease.alias !== 0n).map(
    ({ lease: { alias, ttlMs }, expiresAtMs }) => ({
      alias,
      ttlMs,
      remainingMs: expiresAtMs - elapsedMs,
      keys: [],
    }),
  );
}

function createAliasReports({ database, alias, ranges }: AliasQuery, state: KeyValueState): AliasReport[] {
  const { leases, now } = state;
  const lease = leases.getByAlias(alias);
  if (lease === undefined || lease.isExpired(now)) return [];
  const entries = ranges.length === 0 ? undefined : state.findEntries(database);
  const keys = entries?.expiries.sortAttachedTo(lease).map(({ record }) =>
    entryKey(entries.entryAt(record).bytes).slice()
  );
  return [{ alias, ttlMs: lease.ttlMs, remainingMs: lease.expiresAtMs - now.elapsedMs, keys: keys ?? [] }];
}
