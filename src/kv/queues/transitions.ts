/**
 * The life cycle of queue messages. A message is a key in an internal database, and changes state by moving
 * to another key. Delays, claims and retention are ordinary key expiries, except that this module decides
 * what happens next.
 *
 * A message is never deleted to make space. Enqueues are rejected instead; see `space.ts`.
 *
 * The constants below determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import {
  type ChangeMessages,
  type ClaimUpdate,
  compareBytes,
  type Consume,
  decodeQueueMessage,
  type Deliveries,
  DENO_QUEUE_LIMITS,
  MAX_LAPSES,
  MAX_QUEUE_DELAY_MS,
  type MessageId,
  type Mutation,
  QUEUE_DATABASE,
  type QueueMessage,
  type QueueResult,
  SUSPECT_LAPSES,
} from "../../../packraft/mod.ts";
import { type MessageLocation, QueueKeys, type Sliced, toQueueState } from "../../encodings/mod.ts";
import type { Database, Databases } from "../engine/databases.ts";
import { ENCODINGS } from "../engine/entry_records.ts";
import { type EntryStore, splitEntry } from "../engine/entry_store.ts";
import { type KeyExpiry, WALL_CLOCK } from "../expiry/key_expiry.ts";
import { expiryAfter, type StoreTime } from "../expiry/leases.ts";
import type { Histories } from "../history/histories.ts";
import {
  computeEntryBytes,
  DATABASE_OVERHEAD_BYTES,
  encodeQueueFullResult,
  estimateHistoryBytes,
} from "../quota.ts";
import { MESSAGE_HEADROOM_BYTES, QueueSpace, SHORT_ERROR_BYTES } from "./space.ts";
import { FAILED_RETENTION_MS, putEntry, type StoredMessage, StoredQueue } from "./stored_queue.ts";

/**
 * The most bytes of messages that one command claims or retries. Moving a message copies it, and 250 of the
 * largest would be 64 MiB.
 */
const MAX_MOVED_BYTES = 2 * 1024 * 1024;
/**
 * An upper bound for the size of a new queue entry's key and value, apart from the queue's marker key (its
 * database and name) and the encoded `QueueMessage`.
 */
const METADATA_BYTES = 48;
const encoder = new TextEncoder();
const UNDELIVERED: Deliveries = {
  attempts: 0,
  failureCount: 0,
  lapsedClaims: [],
  lateClaim: 0,
  lastError: "",
};
const LAPSE_ERROR =
  `its claim lapsed ${MAX_LAPSES} times: the consumer crashed, or did not extend the claim in time`;

/** The part of the store's state that queues use. */
export interface State {
  readonly databases: Databases;
  readonly histories: Histories;
  readonly now: StoreTime;
  readonly usedBytes: number;
  readonly quotaBytes: number;
}

/** What a transaction adds to one queue. */
export interface Growth {
  readonly keys: QueueKeys;
  /** The messages for this queue, each with its position among the transaction's enqueues. */
  readonly messages: { readonly position: number; readonly mutation: Mutation }[];
  /** An upper bound for the quota usage of the messages. */
  bytes: number;
}

const NO_GROWTHS: readonly Growth[] = [];

export function measureEnqueues(database: string, enqueues: readonly Mutation[]): readonly Growth[] {
  if (enqueues.length === 0) return NO_GROWTHS;
  const growths: Growth[] = [];
  const messages = enqueues.map((mutation, position) => ({ position, mutation }));
  for (const message of messages.sort((a, b) => compareBytes(a.mutation.key, b.mutation.key))) {
    const { key, value, ttlMs, expiresAtMs } = message.mutation;
    let growth = growths.at(-1);
    if (growth === undefined || compareBytes(growth.keys.queue, key) !== 0) {
      const keys = new QueueKeys(database, key);
      growth = { keys, messages: [], bytes: computeEntryBytes(keys.marker.length, false) };
      growths.push(growth);
    }
    const keyBytes = growth.keys.marker.length + METADATA_BYTES;
    growth.messages.push(message);
    growth.bytes += computeEntryBytes(keyBytes + value.length, ttlMs + expiresAtMs > 0);
    growth.bytes += computeEntryBytes(keyBytes, false); // the message's index entry
  }
  return growths;
}

/** The number of bytes that a transaction's enqueues add to the store's quota usage, at most. */
export function sumGrowths({ databases }: State, growths: readonly Growth[]): number {
  if (growths.length === 0) return 0;
  const overheadBytes = databases.queueBytes === 0 ? DATABASE_OVERHEAD_BYTES : 0;
  return growths.reduce((sum, { bytes }) => sum + bytes, overheadBytes);
}

/**
 * Returns a "queue full" result if a transaction would take one of its queues over the queue's size limit, or
 * else undefined.
 */
export function checkQueueLimits(state: State, growths: readonly Growth[]): Uint8Array | undefined {
  if (growths.length === 0) return undefined;
  const space = measureSpace(state);
  let totalBytes = 0;
  for (const { bytes, messages } of growths) totalBytes += bytes + messages.length * MESSAGE_HEADROOM_BYTES;
  for (const { keys, bytes } of growths) {
    const takenBytes = totalBytes - bytes;
    if (space.canGrow(keys, bytes, takenBytes)) continue;
    return encodeQueueFullResult(
      space.usage.measure(keys),
      bytes,
      space.computeLimitBytes(keys, takenBytes),
      keys,
    );
  }
}

export function measureSpace({ databases, usedBytes, quotaBytes }: State): QueueSpace {
  const ordinaryBytes = usedBytes - databases.queueBytes + DATABASE_OVERHEAD_BYTES;
  return new QueueSpace(quotaBytes, ordinaryBytes, databases.get(QUEUE_DATABASE)?.entries.queueUsage);
}

export function enqueue(state: State, growths: readonly Growth[]): void {
  if (growths.length === 0) return;
  const { databases, now } = state;
  const queues = databases.open(QUEUE_DATABASE) as Database;
  for (const { keys, messages } of growths) {
    const queue = new QueueTransitions(state, queues.entries, keys);
    for (const { position, mutation: { value, ttlMs, expiresAtMs } } of messages) {
      // KV Connect requests give a due time (`expiresAtMs`), so Deno KV's limit on the delay applies. Other
      // requests give a delay (`ttlMs`).
      const delayMs = expiresAtMs > 0
        ? Math.min(Math.max(0, expiresAtMs - now.timeMs), DENO_QUEUE_LIMITS.delayMs)
        : Math.min(ttlMs, MAX_QUEUE_DELAY_MS);
      queue.schedule({ version: now.index, position }, { deliveries: UNDELIVERED, body: value }, delayMs);
    }
  }
  databases.updateTotals(queues);
}

/** Handles an expired key of the queue database. */
export function expireQueueKey(state: State, entries: EntryStore, expiry: KeyExpiry): void {
  const { key, value } = splitEntry(entries.entryAt(expiry.record).bytes);
  const keys = QueueKeys.parse(key.slice());
  const location = keys.parseLocation(key);
  if (location !== undefined) return new QueueTransitions(state, entries, keys).expire(location);
  const wakeAttempts = keys.isIn("wake", key) ? value[0] : undefined;
  entries.deleteExpired(expiry, state.now);
  if (wakeAttempts !== undefined) new StoredQueue(entries, keys, state.now).wakeConsumer(wakeAttempts);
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
export function* consume(state: State, command: Consume): Sliced<QueueResult> {
  const result = yield* openQueue(state, command).consume(command);
  state.databases.updateTotals({ name: QUEUE_DATABASE });
  return result;
}

export function isValidChange({ action, state, ids }: ChangeMessages): boolean {
  return action === "delete" || state === "failed" || ids.length > 0;
}

export function changeMessages(state: State, command: ChangeMessages): QueueResult {
  const result = openQueue(state, command).change(command);
  state.databases.updateTotals({ name: QUEUE_DATABASE });
  return result;
}

function openQueue(state: State, { database, queue }: Consume | ChangeMessages): QueueTransitions {
  const { entries } = state.databases.open(QUEUE_DATABASE) as Database;
  return new QueueTransitions(state, entries, new QueueKeys(database, queue));
}

/** Moves one queue's messages between states, for the duration of a command. */
class QueueTransitions {
  readonly #state: State;
  readonly #queue: StoredQueue;
  /**
   * The numbers of completed and failed attempts in this command. They are added to the queue's statistics in
   * one write, however many messages the command settles.
   */
  readonly #outcomes = { completed: 0, failedAttempts: 0 };
  /**
   * The sort order for all messages that this command releases to the front of the queue. Their ids break the
   * tie.
   */
  #frontOrder: number | undefined;

  constructor(state: State, entries: EntryStore, keys: QueueKeys) {
    this.#state = state;
    this.#queue = new StoredQueue(entries, keys, state.now);
  }

  /**
   * Makes a message ready, either now or after `delayMs`.
   *
   * @param source the message's current location, or the id of a new message
   */
  schedule(source: MessageLocation | MessageId, message: StoredMessage, delayMs = 0): void {
    const [from, id] = "id" in source ? [source, source.id] : [undefined, source];
    const order = expiryAfter(this.#state.now.timeMs, delayMs);
    if (delayMs > 0) {
      const expiry = { kind: WALL_CLOCK, atMs: order, lease: undefined };
      return this.#queue.move(from, { section: "delayed", order, id }, message, expiry);
    }
    this.#queue.move(from, { section: chooseReadySection(message), order, id }, message);
  }

  /**
   * Puts a claimed message back with a sort order just ahead of the first ordinary ready message. The first
   * message's sort order is the time from which the queue's age is measured. A job that has run for an hour
   * has not been waiting for an hour, so the message does not get its old order back, and the queue's age
   * stays as it is.
   */
  #releaseToFront(from: MessageLocation, message: StoredMessage): void {
    const [first] = this.#queue.first("ordinary", 1);
    this.#frontOrder ??= Math.max(0, Math.min((first?.order ?? Infinity) - 1, this.#state.now.timeMs));
    this.#queue.move(
      from,
      { section: chooseReadySection(message), order: this.#frontOrder, id: from.id },
      message,
    );
  }

  expire(location: MessageLocation): void {
    if (location.section === "failed") {
      this.#queue.delete(location);
      return this.#queue.countDropped(() => measureSpace(this.#state).canAddStatistics("totals"));
    }
    const message = this.#queue.read(location);
    if (location.section === "delayed") return this.schedule(location, message);
    // The consumer's claim has lapsed (timed out). Leave `failureCount`, and so the retry backoff, unchanged:
    // the consumer may have crashed because of another message.
    const lapsedClaims = [...message.deliveries.lapsedClaims, location.order];
    const lapsed = amend(message, {
      attempts: message.deliveries.attempts + 1,
      lapsedClaims,
      lateClaim: location.order,
    });
    if (lapsedClaims.length < MAX_LAPSES) return this.schedule(location, lapsed);
    this.#keepAsFailed(location, amend(lapsed, { lastError: this.#fitError(LAPSE_ERROR) }));
    this.#outcomes.failedAttempts++;
    this.#storeOutcomes();
  }

  *consume(command: Consume): Sliced<QueueResult> {
    const { updates, limit, acceptsSuspect, ttlMs, idleMs } = command;
    const queue = this.#queue;
    const wasWoken = queue.removeIdleConsumer(command);
    const lost: number[] = [];
    for (const [position, update] of updates.entries()) {
      if (!this.#update(update, ttlMs)) lost.push(position);
      // Yield after each update. One update can write a large payload eleven times: to the failed message and
      // to ten dead-letter keys.
      yield;
    }
    this.#storeOutcomes();
    const suspects = acceptsSuspect && limit > 0 ? queue.first("suspect", 1) : [];
    const ready = suspects.length > 0 ? suspects : queue.first("ordinary", limit);
    const claimed = this.#moveBatch(
      ready,
      (from, message) => this.#claim(from, message, this.#state.now.index, ttlMs),
    );
    if (limit === 0 || suspects.length > 0) {
      // This consumer takes no ordinary message now. If it was woken for one, wake another consumer instead.
      if (wasWoken) queue.wakeConsumer();
    } else if (ready.length < limit && idleMs > 0) {
      if (this.#hasSpaceForKey()) queue.addIdleConsumer(command);
    }
    return {
      ...queue.reportReady(),
      count: claimed.length,
      lost,
      suspects: suspects.map(({ id }) => id),
      remaining: 0,
    };
  }

  change({ action, state, ids: [id], limit }: ChangeMessages): QueueResult {
    const queue = this.#queue;
    const part = state === "any" ? "index" : state;
    const found = id === undefined
      ? queue.first(part, limit)
      : [queue.find(id)].filter((each) => each !== undefined);
    let selected = found.filter(({ section }) => state === "any" || state === toQueueState(section));
    if (action === "delete") {
      for (const location of selected) queue.delete(location);
    } else {
      action satisfies "retry";
      selected = this.#moveBatch(
        selected.filter(({ section }) => section === "failed" || section === "delayed"),
        (from, message) => this.#retry(from, message),
      );
    }
    const count = selected.length;
    const purgesFailed = action === "delete" && id === undefined && (state === "any" || state === "failed");
    if (purgesFailed) queue.clearDropped();
    if (purgesFailed && state === "any") queue.clearActivity();
    return { ...queue.reportReady(), count, lost: [], suspects: [], remaining: queue.count(part) };
  }

  /** Makes a failed or delayed message ready now. A failed message also has its delivery counts reset. */
  #retry(location: MessageLocation, message: StoredMessage): void {
    this.schedule(location, location.section === "failed" ? amend(message, UNDELIVERED) : message);
  }

  /** Calls `move` for the first messages that fit in `MAX_MOVED_BYTES`, and returns their old locations. */
  #moveBatch(
    locations: MessageLocation[],
    move: (from: MessageLocation, message: StoredMessage) => void,
  ): MessageLocation[] {
    let bytes = 0;
    for (const [count, location] of locations.entries()) {
      const message = this.#queue.read(location);
      bytes += message.body.length + message.deliveries.lastError.length;
      if (bytes > MAX_MOVED_BYTES) return locations.slice(0, count);
      move(location, message);
    }
    return locations;
  }

  #claim(from: MessageLocation, message: StoredMessage, claim: number, ttlMs: number): void {
    const to = { section: "claimed", order: claim, id: from.id } as const;
    const claimed = message.deliveries.lateClaim === 0 ? message : amend(message, { lateClaim: 0 });
    this.#queue.move(from, to, claimed, this.#queue.expireAfter(ttlMs));
  }

  /**
   * Applies a consumer's update to a message that it claimed. Returns false if the consumer has lost the
   * claim. A claim that has lapsed (timed out) works as before until the message is claimed again. After that
   * it can only acknowledge the message. If it could not even do that, a job that always outlasts its claim
   * would succeed again and again.
   */
  #update({ action, id, claim, error, delayMs }: ClaimUpdate, ttlMs: number): boolean {
    const queue = this.#queue;
    const held = { section: "claimed", order: claim, id } as const;
    const isHeld = queue.measure(held) > 0;
    const location = isHeld ? held : queue.find(id);
    if (location === undefined || claim === 0) return false;
    if (!isHeld) {
      const { lateClaim, lapsedClaims } = queue.read(location).deliveries;
      const isUsable = action === "acknowledge" ? lapsedClaims.includes(claim) : lateClaim === claim;
      if (!isUsable) {
        const isRelease = action === "release" || action === "releaseToFront";
        if (isRelease) queue.rewrite(location, excuseLapse(queue.read(location), claim));
        return false;
      }
    }
    const readMessage = () => excuseLapse(queue.read(location), claim);
    switch (action) {
      case "acknowledge":
        queue.delete(location);
        this.#outcomes.completed++;
        return true;
      case "extend":
        this.#claim(location, readMessage(), claim, ttlMs);
        return true;
      case "release":
        this.schedule(location, readMessage());
        return true;
      case "releaseToFront":
        this.#releaseToFront(location, readMessage());
        return true;
      case "postpone":
        this.schedule(location, readMessage(), delayMs);
        return true;
      case "fail":
      case "failPermanently":
        this.#fail(location, readMessage(), error, action === "fail");
        this.#outcomes.failedAttempts++;
        return true;
    }
  }

  #storeOutcomes(): void {
    if (this.#outcomes.completed + this.#outcomes.failedAttempts === 0) return;
    const canCreate = () => this.#hasSpaceForKey() && measureSpace(this.#state).canAddStatistics("activity");
    this.#queue.countOutcomes(this.#outcomes, canCreate);
  }

  /**
   * Whether a small optional key, such as an idle consumer or statistics, fits without using the space
   * reserved for ordinary writes.
   */
  #hasSpaceForKey(): boolean {
    const bytes = computeEntryBytes(this.#queue.keys.marker.length + METADATA_BYTES, true);
    return bytes <= measureSpace(this.#state).freeBytes;
  }

  /**
   * Returns the error message to store: all of it, or only its first `SHORT_ERROR_BYTES` if the queue is
   * full. That much space is reserved for every message.
   */
  #fitError(error: string): string {
    if (measureSpace(this.#state).canGrow(this.#queue.keys, encoder.encode(error).length)) return error;
    return error.slice(0, encoder.encodeInto(error, new Uint8Array(SHORT_ERROR_BYTES)).read);
  }

  #fail(location: MessageLocation, message: StoredMessage, error: string, mayRetry: boolean): void {
    const { attempts, failureCount } = message.deliveries;
    const lastError = this.#fitError(error);
    const failed = amend(message, { attempts: attempts + 1, failureCount: failureCount + 1, lastError });
    const delayMs = (decodeQueueMessage(message.body) as QueueMessage).backoffScheduleMs[failureCount];
    if (delayMs === undefined || !mayRetry) this.#keepAsFailed(location, failed);
    else this.schedule(location, failed, delayMs);
  }

  #keepAsFailed(from: MessageLocation, message: StoredMessage): void {
    const queue = this.#queue;
    const note = this.#writeDeadLetters(message) ? "" : " (keysIfUndelivered not written: the store is full)";
    const to = { section: "failed", order: this.#state.now.timeMs, id: from.id } as const;
    // Append the note to the error's first line, which is the line that a listing of messages shows.
    const kept = amend(message, { lastError: message.deliveries.lastError.replace(/$/m, note) });
    queue.move(from, to, kept, queue.expireAfter(FAILED_RETENTION_MS));
  }

  /**
   * Writes the payload to the message's `keysIfUndelivered`. Returns false if the store has no space for
   * that.
   */
  #writeDeadLetters({ body }: StoredMessage): boolean {
    const { keysIfUndelivered: keys, value, encoding } = decodeQueueMessage(body) as QueueMessage;
    if (keys.length === 0) return true;
    const { databases, histories, now } = this.#state;
    const name = this.#queue.keys.database;
    let bytes = name === "" || databases.get(name)?.entries.size ? 0 : DATABASE_OVERHEAD_BYTES;
    for (const { length } of keys) {
      bytes += computeEntryBytes(length + value.length, false) +
        (histories.get(name) ? estimateHistoryBytes(length) : 0);
    }
    const database = this.#fits(bytes) ? databases.open(name) : undefined;
    if (database === undefined) return false;
    for (const key of keys) {
      putEntry(database.entries, key, value, now, undefined, ENCODINGS.indexOf(encoding));
    }
    // End the revision here. If a timed-out claim caused these writes, they have the same version as the
    // command that is applied next, and that command must get a revision of its own.
    histories.get(database.name)?.closeRevision();
    databases.updateTotals(database);
    return true;
  }

  #fits(growthBytes: number): boolean {
    this.#state.databases.updateTotals({ name: QUEUE_DATABASE });
    return this.#state.usedBytes + growthBytes <= this.#state.quotaBytes;
  }
}

function amend({ deliveries, body }: StoredMessage, changes: Partial<Deliveries>): StoredMessage {
  return { deliveries: { ...deliveries, ...changes }, body };
}

/**
 * Returns the message without the record that `claim` lapsed (timed out), because the claim's consumer has
 * turned out to be alive. If the message has not been claimed again since, the lapse no longer counts as an
 * attempt either.
 */
function excuseLapse(message: StoredMessage, claim: number): StoredMessage {
  const { attempts, lapsedClaims, lateClaim } = message.deliveries;
  return amend(message, {
    lapsedClaims: lapsedClaims.filter((lapsed) => lapsed !== claim),
    ...lateClaim === claim && { attempts: attempts - 1, lateClaim: 0 },
  });
}

function chooseReadySection({ deliveries }: StoredMessage): "suspect" | "ordinary" {
  const isSuspect = deliveries.lapsedClaims.length >= SUSPECT_LAPSES;
  return isSuspect ? "suspect" : "ordinary";
}
