/**
 * The key-value state machine. Its commands and queries are defined in `packraft/messages/store_messages.ts`,
 * except for the two most frequent, which have a short form:
 *
 * ```
 * command  bytes key, bytes value  puts a value with the "bytes" encoding in the native database
 * query    bytes key               gets a value from the native database; no result if it is absent
 * ```
 *
 * @module
 */
import {
  type AliasedLease,
  ATOMIC,
  type Atomic,
  ByteArena,
  ByteReader,
  CONSUME,
  KEY,
  KEY_VALUE_NAME,
  type KeyValue,
  LOCK_DATABASE,
  MAX_ADVANCED_VERSION,
  MAX_DELETED_KEYS,
  MAX_LEASES,
  MAX_LEASES_PER_OWNER,
  MAX_NON_ADMIN_LEASES,
  MAX_REVISION_BYTES,
  type Numbered,
  PackraftError,
  QUEUE_DATABASE,
  READ,
  type Schema,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  type StoredEntry,
  type TypeOf,
} from "../../packraft/mod.ts";
import {
  type CommandContext,
  type EntryContext,
  type LoggedTime,
  NO_RESULT,
  ownerName,
  PAUSE,
  type Principal,
  type StateMachine,
  type Subscription,
} from "../state_machine/mod.ts";
import { AtomicPlan, failedChecks, isValidMutation } from "./atomic.ts";
import { isKey, isValidPut, OPCODE_MARKER, parseDeleteKey } from "./command.ts";
import { type EntryStore, splitEntry } from "./engine/entry_store.ts";
import { withPauses } from "./engine/live_entries.ts";
import { estimateCopyBytes } from "./engine/read_views.ts";
import { RetainedData } from "./engine/retained_data.ts";
import { encodeSnapshot, loadPages } from "./engine/state_pages.ts";
import { ELAPSED, LEASE, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { expiryAfter, Lease, type StoreTime } from "./expiry/leases.ts";
import {
  applyTransaction,
  compact,
  isValidAliasedLease,
  isValidHistorySetting,
  setHistory,
} from "./history/commands.ts";
import {
  findRevisionAt,
  listAliasedLeases,
  listKeyHistory,
  queryTransaction,
  reportHistory,
} from "./history/queries.ts";
import { readRange } from "./history/range_read.ts";
import { isValidTransaction } from "./history/transaction.ts";
import { type HistoryWatch, type HistoryWatcher, HistoryWatches } from "./history/watches.ts";
import {
  computeEntryBytes,
  DATABASE_OVERHEAD_BYTES,
  encodeQuotaResult,
  estimateHistoryBytes,
  LEASE_OVERHEAD_BYTES,
} from "./quota.ts";
import { listDatabases, listLeases, queryRanges, readKey } from "./reads.ts";
import {
  DONE,
  encodeHistoryResult,
  encodeQueueResult,
  encodeRejection,
  encodeResult,
  INVALID_COMMAND,
} from "./results.ts";
import { EXPIRY_BATCH_SIZE, KeyValueState } from "./state.ts";
import { CHANGE_LOG_BYTES } from "./watch/change_log.ts";
import { Watches } from "./watch/watches.ts";
import {
  changeMessages,
  consume,
  enqueue,
  isValidChange,
  measureEnqueues,
  type QueueReport,
  reportQueues,
} from "./queues.ts";

const FIRST_VERSION = 0;
const UNKNOWN = Infinity;
/** The type forces every command to be listed. Invalid field values stay reserved for later versions. */
const LEVELS: { readonly [Name in keyof StoreCommands]: (fields: StoreCommands[Name]) => number } = {
  delete: () => FIRST_VERSION,
  atomic: ({ mutations }) =>
    mutations.every((each) => isValidMutation(each, mutations.length)) ? FIRST_VERSION : UNKNOWN,
  grantLease: ({ ttlMs }) => ttlMs > 0 ? FIRST_VERSION : UNKNOWN,
  renewLease: () => FIRST_VERSION,
  revokeLease: () => FIRST_VERSION,
  dropDatabase: ({ database }) => database !== "" ? FIRST_VERSION : UNKNOWN,
  deleteSome: () => FIRST_VERSION,
  consume: () => FIRST_VERSION,
  changeMessages: (change) => isValidChange(change) ? FIRST_VERSION : UNKNOWN,
  setHistory: (setting) => isValidHistorySetting(setting) ? FIRST_VERSION : UNKNOWN,
  transaction: (transaction) => isValidTransaction(transaction) ? FIRST_VERSION : UNKNOWN,
  compact: () => FIRST_VERSION,
  recordBackup: () => FIRST_VERSION,
  aliasedLease: (command) => isValidAliasedLease(command) ? FIRST_VERSION : UNKNOWN,
  advanceVersion: ({ version }) => version <= MAX_ADVANCED_VERSION ? FIRST_VERSION : UNKNOWN,
};
const NAMES = new Map(
  Object.entries(STORE_COMMANDS).map(([name, { number }]) => [number, name as keyof StoreCommands]),
);

/** The results of a delete. A put has an empty result. */
export const NOT_FOUND = Uint8Array.of(0);
export const DELETED = Uint8Array.of(1);

export class KeyValueMachine implements StateMachine {
  readonly name = KEY_VALUE_NAME;
  /** Must be the same on every node at each log index. */
  quota: { readonly effectiveBytes: number } = { effectiveBytes: Infinity };
  /** See `ReplicatedState.estimateElapsedMs`. */
  estimateElapsedMs: () => number = () => 0;
  readonly #watches: Watches;
  readonly #historyWatches: HistoryWatches;
  readonly #retainedData = new RetainedData<EntryStore>();
  #state: KeyValueState;
  /** Backs the copies returned by reads. */
  readonly #copies = new ByteArena();

  /**
   * @param hashSeed must be secret from clients, to prevent hash flooding. It may differ between nodes.
   * @param changeLogBytes the size of the watch buffer
   */
  constructor(hashSeed = 0, changeLogBytes = CHANGE_LOG_BYTES) {
    this.#watches = new Watches(changeLogBytes, hashSeed, () => this.#state.now);
    this.#historyWatches = new HistoryWatches(hashSeed, (name) => this.#state.histories.get(name));
    this.#state = this.#createState(hashSeed);
  }

  #createState(hashSeed: number): KeyValueState {
    return new KeyValueState({
      hashSeed,
      watches: this.#watches,
      historyWatches: this.#historyWatches,
      retainedData: this.#retainedData,
      estimateElapsedMs: () => this.estimateElapsedMs(),
      getQuotaBytes: () => this.quota.effectiveBytes,
    });
  }

  /** The size of all keys and values in bytes, including history. */
  get sizeBytes(): number {
    return this.#state.databases.contentBytes + this.#state.histories.total("contentBytes");
  }

  /** The bytes that count towards the storage quota. */
  get usedBytes(): number {
    return this.#state.usedBytes;
  }

  get retainedBytes(): number {
    const recordCount = this.itemCount + this.#state.histories.total("size");
    return this.#retainedData.retainedBytes(estimateCopyBytes(recordCount, this.sizeBytes));
  }

  get itemCount(): number {
    return this.#state.databases.size;
  }

  /** For metrics. Includes expired leases and locks that await removal. */
  get leaseCounts(): { readonly leases: number; readonly locks: number; readonly lockWaiters: number } {
    const queues = this.#state.databases.get(LOCK_DATABASE)?.entries;
    const locks = queues?.expiries.lockCount ?? 0;
    return { leases: this.#state.leases.count, locks, lockWaiters: (queues?.size ?? 0) - locks };
  }

  /** For metrics. */
  reportQueues(): QueueReport[] {
    return reportQueues(this.#state);
  }

  /** For reading. A snapshot install replaces them. */
  get histories(): Pick<KeyValueState["histories"], "get" | "inUse" | "compactableBytes"> {
    return this.#state.histories;
  }

  get lastBackupMs(): number {
    return this.#state.lastBackupMs;
  }

  get digest(): number {
    return this.#state.digest;
  }

  get nextDeadline(): LoggedTime | undefined {
    return this.#state.due;
  }

  /** The version of the entry at `index`, which must not precede the last `advanceVersion`. */
  versionAt(index: number): number {
    return index + this.#state.versionOffset;
  }

  /** Called when a restore or recovery starts a new cluster from this state, at log index `index`. */
  skipLostRevisions(index: number): void {
    this.#state.histories.skipLostRevisions(this.versionAt(index));
    this.#state.lastBackupMs = 0; // the new cluster needs a backup of its own
  }

  /** Called before each log entry, with the time of the previous one. */
  observeTerm(term: number, time: LoggedTime): void {
    this.#state.observeTerm(term, time);
  }

  advanceTime(context: EntryContext): void {
    this.#state.advance(context);
    this.#state.runExpiry();
  }

  /** Prefetches only puts. Other commands are rarer or would have to be decoded first. */
  prefetch(commands: readonly Uint8Array[]): void {
    const puts = commands.filter((command) => (command[0] ?? OPCODE_MARKER) !== OPCODE_MARKER);
    if (puts.length > 1) this.#state.databases.native.entries.prefetch(puts);
  }

  requiredLevel(command: Uint8Array): number {
    return requiredCommandLevel(command);
  }

  apply(command: Uint8Array, context: CommandContext): Uint8Array {
    this.#state.advance(context);
    const { native } = this.#state.databases;
    if (command[0] !== OPCODE_MARKER) {
      if (!isValidPut(command)) return INVALID_COMMAND;
      const overQuota = this.#checkPutQuota(command);
      if (overQuota !== undefined) return overQuota;
      native.entries.put(command, context.digest, this.versionAt(context.index));
      return NO_RESULT;
    }
    if (command[1] === STORE_COMMANDS.delete.number) {
      const key = parseDeleteKey(command);
      if (key === undefined) return INVALID_COMMAND;
      return native.entries.delete(key, this.#state.now) ? DELETED : NOT_FOUND;
    }
    try {
      return this.#applyOther(command, this.#state.now, context.principal);
    } catch (error) {
      if (error instanceof PackraftError) return INVALID_COMMAND;
      throw error;
    }
  }

  /** @throws PackraftError for a malformed command, before changing any state */
  #applyOther(command: Uint8Array, now: StoreTime, principal: Principal | undefined): Uint8Array {
    const { atomic, grantLease, renewLease, revokeLease, dropDatabase, deleteSome } = STORE_COMMANDS;
    switch (command[1]) {
      case atomic.number:
        return this.#atomic(read(ATOMIC, command), now, ownerName(principal));
      case grantLease.number:
        return this.#grantLease(read(grantLease.schema, command).ttlMs, now, principal);
      case renewLease.number:
        return this.#changeLease(read(renewLease.schema, command).lease, now, principal, (lease) => {
          this.#state.leases.renew(lease, now.elapsedMs);
        });
      case revokeLease.number:
        return this.#changeLease(
          read(revokeLease.schema, command).lease,
          now,
          principal,
          (lease) => this.#revoke(lease),
        );
      case dropDatabase.number:
        return this.#dropDatabase(read(dropDatabase.schema, command).database, now);
      case deleteSome.number:
        return this.#deleteSome(read(deleteSome.schema, command), now);
      case STORE_COMMANDS.consume.number:
        return encodeQueueResult(consume(this.#state, read(CONSUME, command)));
      case STORE_COMMANDS.changeMessages.number: {
        const change = read(STORE_COMMANDS.changeMessages.schema, command);
        return isValidChange(change)
          ? encodeQueueResult(changeMessages(this.#state, change))
          : INVALID_COMMAND;
      }
      case STORE_COMMANDS.advanceVersion.number:
        return this.#advanceVersion(read(STORE_COMMANDS.advanceVersion.schema, command).version, now.index);
      case STORE_COMMANDS.recordBackup.number:
        read(STORE_COMMANDS.recordBackup.schema, command);
        this.#state.lastBackupMs = now.timeMs;
        return DONE;
      case STORE_COMMANDS.setHistory.number:
        return setHistory(this.#state, read(STORE_COMMANDS.setHistory.schema, command));
      case STORE_COMMANDS.transaction.number: {
        const transaction = read(STORE_COMMANDS.transaction.schema, command);
        return applyTransaction(
          this.#state,
          transaction,
          ownerName(principal),
          (bytes) => this.#checkQuota(bytes),
        );
      }
      case STORE_COMMANDS.compact.number: {
        const compaction = read(STORE_COMMANDS.compact.schema, command);
        this.#historyWatches.wake(compaction.database);
        return compact(this.#state, compaction);
      }
      case STORE_COMMANDS.aliasedLease.number:
        return this.#applyAliasedLease(read(STORE_COMMANDS.aliasedLease.schema, command), now, principal);
    }
    return INVALID_COMMAND;
  }

  /** A write that does not grow the store always fits, even if the quota was lowered below the usage. */
  #fits(growthBytes: number): boolean {
    return growthBytes <= 0 || this.usedBytes + growthBytes <= this.quota.effectiveBytes;
  }

  /** Returns the command's result if it does not fit. */
  #checkQuota(growthBytes: number): Uint8Array | undefined {
    if (this.#fits(growthBytes)) return undefined;
    return encodeQuotaResult(
      this.usedBytes,
      growthBytes,
      this.quota.effectiveBytes,
      this.histories.compactableBytes,
    );
  }

  /** Looks up the old value only when the store is nearly full. */
  #checkPutQuota(command: Uint8Array): Uint8Array | undefined {
    if (this.#state.databases.native.entries.observer !== undefined) {
      return this.#checkQuota(
        computeEntryBytes(command.length, false) + estimateHistoryBytes(splitEntry(command).key.length),
      );
    }
    if (this.#fits(computeEntryBytes(command.length, false))) return undefined;
    const { key, value } = splitEntry(command);
    const freedBytes = this.#state.databases.native.entries.measureKey(key);
    return this.#checkQuota(computeEntryBytes(key.length + value.length, false) - freedBytes);
  }

  #checkPlanQuota(
    plan: AtomicPlan,
    isNewDatabase: boolean,
    queueBytes: number,
    hasHistory: boolean,
  ): Uint8Array | undefined {
    const entryBytes = plan.measureAddedBytes(hasHistory);
    const addedBytes = queueBytes + entryBytes +
      (isNewDatabase && entryBytes > 0 ? DATABASE_OVERHEAD_BYTES : 0);
    if (hasHistory) return this.#checkQuota(addedBytes); // old entries are freed only by compaction
    return this.#fits(addedBytes) ? undefined : this.#checkQuota(addedBytes - plan.measureFreedBytes());
  }

  /** The target is absolute, so repeating an import does not use up more versions. */
  #advanceVersion(target: number, current: number): Uint8Array {
    if (target > MAX_ADVANCED_VERSION) return INVALID_COMMAND;
    if (target <= current) return DONE;
    this.#state.versionOffset += target - current;
    this.#watches.addGap(current, target);
    // A watch from a skipped version must not be served from history either.
    for (const history of this.#state.histories.inUse) {
      history.trimmed = { ...history.trimmed, version: target };
    }
    return DONE;
  }

  #atomic(atomic: Atomic, now: StoreTime, owner: string): Uint8Array {
    const { databases } = this.#state;
    // The queue code relies on the format of these keys and values.
    if (atomic.database === QUEUE_DATABASE) return INVALID_COMMAND;
    const known = databases.get(atomic.database);
    const failed = failedChecks(atomic.checks, known?.entries, now);
    if (failed.length > 0) return encodeResult({ status: "checkFailed", failed });
    const plan = new AtomicPlan(atomic, known?.entries, this.#state, owner);
    for (const [number, mutation] of atomic.mutations.entries()) {
      const rejection = plan.add(mutation);
      if (rejection !== undefined) return encodeRejection(rejection, number);
    }
    const hasHistory = this.#state.histories.get(atomic.database) !== undefined;
    if (hasHistory && plan.measureFreedBytes() > MAX_REVISION_BYTES) {
      return encodeRejection("revisionTooLarge");
    }
    const isNewDatabase = atomic.database !== "" && (known?.entries.size ?? 0) === 0;
    const queueBytes = measureEnqueues(this.#state, atomic.database, plan.enqueues);
    const overQuota = this.#checkPlanQuota(plan, isNewDatabase, queueBytes, hasHistory);
    if (overQuota !== undefined) return overQuota;
    const database = plan.hasPuts ? databases.open(atomic.database) : known;
    if (database === undefined && plan.hasPuts) return encodeRejection("tooManyDatabases");
    enqueue(this.#state, atomic.database, plan.enqueues);
    if (database === undefined) return DONE;
    const deletedCount = plan.execute(database.entries);
    databases.updateTotals(database);
    // Remove one expired key per expiring key written, so that fast writers cannot outpace cleanup.
    const timedCount = plan.countExpiring(WALL_CLOCK) + plan.countExpiring(ELAPSED);
    if (timedCount > 0) this.#state.removeExpired([database], timedCount);
    this.#state.removeExpiredLeases(plan.countExpiring(LEASE));
    const { sums } = plan;
    return deletedCount === 0 && sums.length === 0 ? DONE : encodeResult({ deletedCount, sums });
  }

  #deleteSome({ database: name, from, before }: DeleteSome, now: StoreTime): Uint8Array {
    const database = this.#state.databases.get(name);
    if (database === undefined) return DONE;
    const range = { from, before };
    const history = this.#state.histories.get(name);
    const deletedCount = database.entries.deleteRange(
      range,
      MAX_DELETED_KEYS,
      now,
      history && (() => history.isRevisionFull),
    );
    this.#state.databases.updateTotals(database);
    return encodeResult({ deletedCount, hasMore: database.entries.countIn(range) > 0 });
  }

  /** The native database cannot be dropped. */
  #dropDatabase(name: string, { index }: StoreTime): Uint8Array {
    if (name === "") return INVALID_COMMAND;
    this.#state.histories.use(name)?.clear();
    return encodeResult({ deletedCount: this.#state.databases.drop(name, index) });
  }

  #grantLease(
    ttlMs: number,
    { elapsedMs, index }: StoreTime,
    principal: Principal | undefined,
    alias = 0n,
  ): Uint8Array {
    const { leases } = this.#state;
    if (ttlMs === 0) return INVALID_COMMAND;
    const owner = ownerName(principal);
    const isAtLimit = principal === undefined || principal.isAdmin
      ? leases.count >= MAX_LEASES
      : leases.count >= MAX_NON_ADMIN_LEASES || leases.countOwnedBy(owner) >= MAX_LEASES_PER_OWNER;
    if (isAtLimit) return encodeRejection("tooManyLeases");
    const overQuota = this.#checkQuota(LEASE_OVERHEAD_BYTES);
    if (overQuota !== undefined) return overQuota;
    leases.add(new Lease(index, owner, ttlMs, expiryAfter(elapsedMs, ttlMs), alias));
    return DONE;
  }

  #revoke(lease: Lease): void {
    this.#state.leases.revoke(lease, this.#state.now.index);
    // History shows keys until they are removed, so they must not wait behind other leases.
    if (this.#state.removeFromHistories(lease, EXPIRY_BATCH_SIZE) > 0) this.#state.runExpiry();
  }

  #applyAliasedLease(command: AliasedLease, now: StoreTime, principal: Principal | undefined): Uint8Array {
    if (!isValidAliasedLease(command)) return INVALID_COMMAND;
    const { database, action, alias, ttlMs } = command;
    const { leases, histories } = this.#state;
    const history = histories.get(database);
    if (history === undefined) return encodeRejection("noHistory");
    const known = leases.getByAlias(alias);
    if (action === "grant" && known !== undefined) return encodeRejection("leaseExists");
    const change = (lease: Lease) =>
      action === "renew" ? leases.renew(lease, now.elapsedMs) : this.#revoke(lease);
    const result = action === "grant"
      ? this.#grantLease(ttlMs, now, principal, alias)
      : this.#changeLease(known?.id ?? 0, now, principal, change);
    if (result !== DONE) return result;
    return encodeHistoryResult({
      revision: history.revision,
      position: 0,
      outcomes: [known?.ttlMs ?? ttlMs],
    });
  }

  #changeLease(
    id: number,
    now: StoreTime,
    principal: Principal | undefined,
    change: (lease: Lease) => void,
  ): Uint8Array {
    const lease = this.#state.leases.get(id);
    if (lease === undefined || lease.isExpired(now)) return encodeRejection("noSuchLease");
    const isAllowed = principal === undefined || principal.isAdmin || principal.name === lease.owner;
    if (!isAllowed) return encodeRejection("notLeaseOwner");
    change(lease);
    return DONE;
  }

  query(query: Uint8Array): Iterable<Uint8Array> {
    if (isKey(query)) {
      const value = this.get(KEY.read(new ByteReader(query)));
      return value === undefined ? [] : [value];
    }
    const { data, read: readRanges, databases, leases } = STORE_QUERIES;
    if (query[0] === OPCODE_MARKER) {
      if (query[1] === data.number && query.length === 2) return this.encodedEntries();
      if (query[1] === readRanges.number) {
        return queryRanges(read(READ, query), () => this.#state);
      }
      if (query[1] === databases.number && query.length === 2) return listDatabases(() => this.#state);
      if (query[1] === leases.number && query.length === 2) return listLeases(() => this.#state);
      const results = this.#queryHistory(query);
      if (results !== undefined) return results;
    }
    throw new RangeError(
      "invalid query: expected a length-prefixed key or a known query type",
    );
  }

  #queryHistory(query: Uint8Array): Iterable<Uint8Array> | undefined {
    const { historyStatus, readHistory, keyHistory, transaction, aliasedLeases } = STORE_QUERIES;
    const getState = () => this.#state;
    switch (query[1]) {
      case historyStatus.number:
        return reportHistory(this.#state.histories.get(read(historyStatus.schema, query).database));
      case readHistory.number: {
        const range = read(readHistory.schema, query);
        return readRange(range, () => this.#state.histories.get(range.database));
      }
      case STORE_QUERIES.revisionAt.number: {
        const { database, timeMs } = read(STORE_QUERIES.revisionAt.schema, query);
        return findRevisionAt(this.#state.histories.get(database), timeMs);
      }
      case keyHistory.number:
        return listKeyHistory(read(keyHistory.schema, query), getState);
      case transaction.number:
        return queryTransaction(read(transaction.schema, query), getState);
      case aliasedLeases.number:
        return listAliasedLeases(read(aliasedLeases.schema, query), getState);
    }
  }

  /** Like {@linkcode KeyValueMachine.entries}, but yields encoded entries and pauses. */
  *encodedEntries(): Generator<Uint8Array> {
    for (const entry of this.#scanNative()) {
      yield entry === undefined ? PAUSE : this.#copies.copy(entry.bytes);
    }
  }

  /** Kept out of the generator, whose frame would pin the other databases after a snapshot restore. */
  #scanNative(): ReturnType<typeof withPauses> {
    return withPauses(this.#state.databases.native.entries.scan(), this.#state.now);
  }

  /** Returns a copy of the value. */
  get(key: Uint8Array): Uint8Array | undefined {
    const value = this.#state.databases.native.entries.get(key, this.#state.now);
    return value === undefined ? undefined : this.#copies.copy(value);
  }

  /** Warms the CPU cache for upcoming reads. */
  prefetchKeys(keys: readonly Uint8Array[]): void {
    this.#state.databases.native.entries.prefetchKeys(keys);
  }

  /** The entry's value is a view, valid until the next write. */
  view(database: string, key: Uint8Array): StoredEntry | undefined {
    return readKey(this.#state, database, key);
  }

  /**
   * All entries of the native database in key order, as of the time the first is pulled. To stop early, call
   * the generator's `return`, which releases the read view.
   */
  *entries(): Generator<KeyValue> {
    for (const entry of this.encodedEntries()) if (entry !== PAUSE) yield splitEntry(entry);
  }

  snapshot(): Generator<Uint8Array> {
    return encodeSnapshot(this.#state);
  }

  subscribe(query: Uint8Array, changed: () => void): Subscription {
    const { watch } = STORE_QUERIES;
    if (query[0] === OPCODE_MARKER && query[1] === watch.number) {
      const fields = read(watch.schema, query);
      return this.#historyWatches.trySubscribe(fields, this.#watches.log.compactedVersion, changed) ??
        this.#watches.subscribe(fields, changed);
    }
    throw new RangeError("invalid subscription: expected a watch query");
  }

  watchHistory(watch: HistoryWatch, changed: () => void): HistoryWatcher {
    return this.#historyWatches.subscribe(watch, changed);
  }

  restore(pages: Iterable<Uint8Array>, lastApplied = 0): void {
    this.#state.databases.discardAll();
    for (const store of this.#state.histories.inUse.flatMap(({ stores }) => stores)) store.discard();
    this.#historyWatches.markEnd();
    this.#state = this.#createState(this.#state.hashSeed);
    loadPages(pages, this.#state);
    this.#historyWatches.markEnd();
    this.#watches.restart(this.versionAt(lastApplied));
  }
}

/** Decodes a command or query after its two-byte header. @throws PackraftError */
function read<T>(schema: Schema<T>, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes, 2);
  const value = schema.read(reader);
  if (reader.remaining === 0) return value;
  throw new PackraftError("trailingBytes", `${reader.remaining} trailing bytes`);
}

type DeleteSome = TypeOf<typeof STORE_COMMANDS.deleteSome.schema>;

/**
 * The feature level that a command requires; `Infinity` if this version does not fully understand it.
 *
 * The leader checks this before appending, because a command that is a no-op here could take effect in a
 * later version, on another node or during replay. The whole command is decoded, since later versions may add
 * mutation kinds or trailing fields.
 */
export function requiredCommandLevel(command: Uint8Array): number {
  if (command[0] !== OPCODE_MARKER) return isValidPut(command) ? FIRST_VERSION : UNKNOWN;
  const name = NAMES.get(command[1] ?? -1);
  try {
    return name === undefined ? UNKNOWN : requiredFieldsLevel(name, new ByteReader(command, 2));
  } catch (error) {
    if (error instanceof PackraftError) return UNKNOWN;
    throw error;
  }
}

function requiredFieldsLevel<Name extends keyof StoreCommands>(name: Name, reader: ByteReader): number {
  const commands: Numbered<StoreCommands> = STORE_COMMANDS;
  const fields = commands[name].schema.read(reader);
  return reader.remaining === 0 ? LEVELS[name](fields) : UNKNOWN;
}
