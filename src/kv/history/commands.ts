/**
 * The commands that only databases with history support.
 *
 * @module
 */
import type { StoreCommands, Transaction } from "../../../packraft/mod.ts";
import { DATABASE_OVERHEAD_BYTES } from "../quota.ts";
import { DONE, encodeHistoryResult, encodeRejection } from "../results.ts";
import type { KeyValueState } from "../state.ts";
import { andThen, type CommandWork } from "../work.ts";
import { compareRanges, comparesTooOften, TransactionPlan } from "./transaction.ts";

/**
 * The most changes that a compact command trims from the undo log itself. Later log entries trim the rest, so
 * that other commands need not wait.
 */
const COMPACTION_BATCH_SIZE = 2_000;

export function applyTransaction(
  state: KeyValueState,
  transaction: Transaction,
  owner: string,
): CommandWork {
  const history = state.histories.use(transaction.database);
  if (history === undefined) return encodeRejection("noHistory");
  if (comparesTooOften(transaction, history)) return encodeRejection("tooExpensive");
  const position = history.log.end;
  return andThen(compareRanges(transaction, () => history, position), (failed) => {
    const plan = new TransactionPlan(state, history);
    const rejection = plan.prepare(transaction, owner, failed);
    if (rejection !== undefined) return encodeRejection(rejection);
    if (plan.addedBytes > 0) {
      const newStoreCount = (history.entries?.size ? 0 : 1) + (history.reservedBytes > 0 ? 0 : 2);
      const overQuota = state.checkQuota(plan.addedBytes + newStoreCount * DATABASE_OVERHEAD_BYTES);
      if (overQuota !== undefined) return overQuota;
      if (state.databases.open(history.name) === undefined) return encodeRejection("tooManyDatabases");
    }
    if (plan.readPosition < Infinity) history.hold(plan.readPosition);
    return andThen(plan.execute(), () => {
      state.databases.updateTotals(history);
      return encodeHistoryResult({ revision: history.revision, position, outcomes: plan.outcomes });
    });
  });
}

export function compact(
  state: KeyValueState,
  { database, revision }: StoreCommands["compact"],
): CommandWork {
  state.wakeHistoryWatches(database);
  const history = state.histories.use(database);
  if (history === undefined) return encodeRejection("noHistory");
  if (revision > history.revision) return encodeRejection("futureRevision");
  if (history.compactedRevision > 0 && revision <= history.compactedRevision) {
    return encodeRejection("compacted");
  }
  history.compactedRevision = revision;
  const result = encodeHistoryResult({ revision: history.revision, position: 0, outcomes: [] });
  return andThen(history.trim(COMPACTION_BATCH_SIZE), () => result);
}

export function setHistory({ histories }: KeyValueState, setting: StoreCommands["setHistory"]): Uint8Array {
  const history = setting.enabled ? histories.enable(setting.database) : histories.get(setting.database);
  if (history === undefined) return setting.enabled ? encodeRejection("tooManyHistories") : DONE;
  if (setting.enabled) history.retention = setting.retention;
  else histories.disable(history);
  return DONE;
}
