/**
 * Finds the jobs that a backup has and the cluster lacks. `drafty revert` only lists them: nothing records
 * which ones have finished since the backup, so restoring them could run those again.
 *
 * @module
 */
import { formatJobId } from "../../../calls/mod.ts";
import { QueueKeys, type QueueState, toQueueState } from "../../../encodings/mod.ts";
import type { ClientContext } from "../../command.ts";
import { ignoreForbidden } from "../client/connection.ts";
import { toQueueRead } from "./earlier_state.ts";

export interface Job {
  readonly queue: string;
  readonly id: string;
  /** The job's state in the backup. */
  readonly state: QueueState;
}

/** @param queueKeys the keys of the database's queues in the backup */
export async function findMissingJobs(
  { calls }: ClientContext,
  database: string,
  queueKeys: readonly Uint8Array[],
): Promise<Job[]> {
  const missing = new Map(queueKeys.flatMap(parseJob).map((job) => [job.id + job.queue, job]));
  const removePresent = async () => {
    for await (const { entries } of calls.readStream(toQueueRead(database))) {
      for (const { id, queue } of entries.flatMap(({ key }) => parseJob(key))) missing.delete(id + queue);
    }
  };
  // If the token may not read the queues, every job counts as missing.
  if (missing.size > 0) await removePresent().catch(ignoreForbidden);
  return [...missing.values()];
}

/** Returns the job that a queue's key holds, or nothing for its other keys. */
function parseJob(key: Uint8Array): Job[] {
  const keys = QueueKeys.parse(key);
  const location = keys.parseLocation(key);
  if (location === undefined) return [];
  return [{ queue: keys.name, id: formatJobId(location.id), state: toQueueState(location.section) }];
}
