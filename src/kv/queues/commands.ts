/**
 * The commands on one queue, and the expiry of its keys. See `enqueues.ts` for the part of a transaction.
 *
 * @module
 */
import {
  type ChangeMessages,
  type ConfigureQueue,
  type Consume,
  type PurgeGroup,
  QUEUE_DATABASE,
  type QueueName,
} from "../../../packraft/mod.ts";
import { QueueKeys, type Sliced } from "../../encodings/mod.ts";
import type { Database } from "../engine/databases.ts";
import { type EntryStore, splitEntry } from "../engine/entry_store.ts";
import type { KeyExpiry } from "../expiry/key_expiry.ts";
import { computeEntryBytes, DATABASE_OVERHEAD_BYTES } from "../quota.ts";
import { DONE, encodeQueueResult } from "../results.ts";
import { measureSpace, type State } from "./space.ts";
import { METADATA_BYTES } from "./usage.ts";
import { StoredQueue } from "./stored_queue.ts";
import { QueueTransitions } from "./transitions.ts";

/** Handles an expired key of the queue database. */
export function expireQueueKey(state: State, entries: EntryStore, expiry: KeyExpiry): void {
  const { key, value } = splitEntry(entries.entryAt(expiry.record).bytes);
  const keys = QueueKeys.parse(key.slice());
  if (new QueueTransitions(state, entries, keys).expire(key)) return;
  const wakeAttempts = keys.isIn("wake", key) ? value[0] : undefined;
  entries.deleteRecord(expiry.record, state.now);
  if (wakeAttempts !== undefined) new StoredQueue(entries, keys, state.now).wakeups.wakeOne(wakeAttempts);
}

/**
 * Whether a consume command updates each message at most once. An update rewrites its message, so a tiny
 * command that repeated an update could keep a node busy for seconds.
 */
export function isValidConsume({ updates }: Consume): boolean {
  return new Set(updates.map(({ id }) => `${id.version}/${id.position}`)).size === updates.length;
}

/**
 * Applies a consume command, which updates a consumer's claimed messages and claims new ones. A full store
 * does not reject the command, since consuming is what frees the space.
 */
export function* consume(state: State, command: Consume): Sliced<Uint8Array> {
  return conclude(state, encodeQueueResult(yield* openQueue(state, command).consume(command)));
}

export function isValidChange({ action, state, ids }: ChangeMessages): boolean {
  return action === "delete" || state === "failed" || ids.length > 0;
}

export function changeMessages(state: State, command: ChangeMessages): Uint8Array {
  return conclude(state, encodeQueueResult(openQueue(state, command).change(command)));
}

export function purgeGroup(state: State, command: PurgeGroup): Uint8Array {
  return conclude(state, encodeQueueResult(openQueue(state, command).purgeGroup(command)));
}

/** Whether no setting is changed twice, and a rate limit's two numbers are set or cleared together. */
export function isValidConfiguration({ changes }: ConfigureQueue): boolean {
  const values = new Map(changes.map(({ name, value }) => [name, value]));
  return values.size === changes.length && (values.get("isPaused") ?? 0) <= 1 &&
    Math.sign(values.get("rateMax") ?? -1) === Math.sign(values.get("rateWindowMs") ?? -1);
}

/**
 * Changes a queue's settings. A queue that is in use can always be configured, since that may be how its
 * operator deals with a full store. Only a queue that has nothing else must fit in the quota.
 */
export function* configureQueue(state: State, command: ConfigureQueue): Sliced<Uint8Array> {
  const keys = new QueueKeys(command.database, command.queue);
  if (measureSpace(state).usage.measure(keys) === 0 && command.changes.some(({ value }) => value > 0)) {
    const overheadBytes = state.databases.queueBytes === 0 ? DATABASE_OVERHEAD_BYTES : 0;
    const rejection = state.checkQuota(
      overheadBytes + computeEntryBytes(keys.marker.length + METADATA_BYTES, false),
    );
    if (rejection !== undefined) return rejection;
  }
  yield* openQueue(state, command).configure(command);
  return conclude(state, DONE);
}

function openQueue(state: State, { database, queue }: QueueName): QueueTransitions {
  const { entries } = state.databases.open(QUEUE_DATABASE) as Database;
  return new QueueTransitions(state, entries, new QueueKeys(database, queue));
}

function conclude({ databases }: State, result: Uint8Array): Uint8Array {
  databases.updateTotals({ name: QUEUE_DATABASE });
  return result;
}
