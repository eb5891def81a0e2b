/**
 * The updates of a worker's claims, and which of them its next command carries.
 *
 * @module
 */
import {
  type ClaimUpdate,
  isOnLastLapse,
  type JobResult,
  MAX_CLAIMS,
  MAX_JOB_RESULT_BYTES,
} from "../../../../packraft/mod.ts";
import type { Delivery, Settlement } from "./delivery.ts";

/** The protocol's limit on the claim updates in one command. */
const MAX_UPDATES = 2 * MAX_CLAIMS;
/** The most bytes of results in one command. More would fit, but would delay renewals on a slow link. */
const MAX_BATCH_RESULT_BYTES = 2 * MAX_JOB_RESULT_BYTES;
/** The settlements that the cluster rejects once their job has been claimed again. */
const NEEDS_CURRENT_CLAIM: ReadonlySet<ClaimUpdate["action"]> = new Set([
  "fail",
  "failPermanently",
  "postpone",
]);

export interface Update<T> extends ClaimUpdate {
  claim: number;
  readonly source?: Delivery<T>;
  readonly result?: JobResult | undefined;
}

export function createUpdate<T>(source: Delivery<T>, settlement: Settlement): Update<T> {
  const { record, version, job } = source;
  let { action, error = "", delayMs = 0, result } = settlement;
  // For a job on its last lapse, the store takes `releaseToFront` to mean that its handler has not started.
  if (action === "releaseToFront" && job !== undefined && isOnLastLapse(record.deliveries)) {
    action = "release";
  }
  return { action, id: record.id, claim: version, error, delayMs, result, source };
}

/** Whether the `queued` updates and this many renewals are more than one command can carry. */
export function exceedsOneCommand<T>(queued: readonly Update<T>[], renewalCount: number): boolean {
  return queued.length + renewalCount > MAX_UPDATES ||
    queued.reduce((sum, { result }) => sum + (result?.json.length ?? 0), 0) > MAX_BATCH_RESULT_BYTES;
}

/**
 * Selects the `updates` for the next command. Renewals get at least half of it, so that neither kind starves
 * the other. Once the command has succeeded, the `postponed` updates replace the first `takenCount` that are
 * queued.
 *
 * @param due the deliveries whose claims are to be renewed, most urgent first
 * @param keepsSettlements whether to postpone the settlements that need the current claim
 */
export function selectUpdates<T>(
  queued: readonly Update<T>[],
  due: ReadonlySet<Delivery<T>>,
  keepsSettlements: boolean,
): { updates: Update<T>[]; takenCount: number; postponed: Update<T>[] } {
  const byJob = new Map<string, Update<T>>();
  const postponed: Update<T>[] = [];
  // A command may name a job only once, but a worker can have both a lapsed and a new claim on it.
  function select(update: Update<T>): boolean {
    const id = `${update.id.version}/${update.id.position}`;
    if (byJob.has(id)) return false;
    byJob.set(id, update);
    return true;
  }

  const takenCount = Math.min(queued.length, MAX_UPDATES - Math.min(due.size, MAX_UPDATES / 2));
  let resultBytes = 0;
  for (const update of queued.slice(0, takenCount)) {
    const isTooLarge = update.result && (resultBytes += update.result.json.length) > MAX_BATCH_RESULT_BYTES;
    const mustWait = isTooLarge || (keepsSettlements && NEEDS_CURRENT_CLAIM.has(update.action));
    if (mustWait || !select(update)) postponed.push(update);
  }
  for (const delivery of due) {
    if (byJob.size === MAX_UPDATES) break;
    select(createUpdate(delivery, { action: "extend" }));
  }
  return { updates: [...byJob.values()], takenCount, postponed };
}
