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
  ETCD_DATABASE,
  KEY,
  KEY_VALUE_NAME,
  type KeyValue,
  LOCK_DATABASE,
  MAX_ADVANCED_VERSION,
  MAX_LEASES,
  MAX_LEASES_PER_OWNER,
  MAX_NON_ADMIN_LEASES,
  type Numbered,
  PackraftError,
  QUEUE_DATABASE,
  READ,
  type Schema,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  type StoredEntry,
} from "../../packraft/mod.ts";
import {
  type CommandContext,
  type EntryContext,
  type LoggedTime,
  NO_RESULT,
  ownerName,
  PAUSE,
  type Principal,
  Slicer,
  type StateMachine,
  type Subscription,
} from "../state_machine/mod.ts";
import type { Sliced } from "../formats/deno_kv/mod.ts";
import { AtomicPlan, failedChecks, isValidMutation } from "./atomic.ts";
import { isKey, isValidPut, OPCODE_MARKER, parseDeleteKey } from "./command.ts";
import type { Database } from "./engine/databases.ts";
import { type EntryStore, splitEntry } from "./engine/entry_store.ts";
import { withPauses } from "./engine/live_entries.ts";
import { estimateCopyBytes } from "./engine/read_views.ts";
import { RetainedData } from "./engine/retained_data.ts";
import { encodeSnapshot, loadPages } from "./engine/state_pages.ts";
import { ELAPSED, LEASE, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { expiryAfter, Lease, NO_OWNER, type StoreTime } from "./expiry/leases.ts";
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
import { HistoryReaders } from "./history/retention.ts";
import { isValidTransaction } from "./history/transaction.ts";
import { importState, type PortableState, RevisionView } from "./history/transfer.ts";
import { type HistoryCursor, type HistoryWatch, HistoryWatches } from "./history/watches.ts";
import { WatchSubscription } from "./watch/subscription.ts";
import {
  computeEntryBytes,
  DATABASE_OVERHEAD_BYTES,
  encodeQuotaResult,
  estimateHistoryBytes,
  LEASE_OVERHEAD_BYTES,
  MAX_HISTORY_EXCESS_FRACTION,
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
import { KeyValueState } from "./state.ts";
import { CHANGE_LOG_BYTES } from "./watch/change_log.ts";
import { Watches } from "./watch/watches.ts";
import { andThen, type CommandWork } from "./work.ts";
import {
  changeMessages,
  checkFailedBytes,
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
  deleteRange: () => FIRST_VERSION,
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

/** What status reports show, which must not wait for a long command. */
type Totals = Pick<
  KeyValueMachine,
  "sizeBytes" | "usedBytes" | "compactableBytes" | "itemCount" | "leaseCounts" | "etcdRevision"
>;

export class KeyValueMachine implements StateMachine {
  readonly name = KEY_VALUE_NAME;
  /** Must be the same on every node at each log index. */
  quota: { readonly effectiveBytes: number } = { effectiveBytes: Infinity };
  /** See `ReplicatedState.estimateElapsedMs`. */
  estimateElapsedMs: () => number = () => 0;
  readonly slicer: Slicer = new Slicer();
  readonly #watches: Watches;
  readonly #historyWatches: HistoryWatches;
  readonly #retainedData = new RetainedData<EntryStore>();
  readonly #historyReaders = new HistoryReaders((name) => this.#historyWatches.findOldestPending(name));
  /** May include part of a command. */
  #uncheckedState: KeyValueState;
  #totalsAtStart: Totals | undefined;
  /** Backs the copies returned by reads. */
  readonly #copies = new ByteArena();

  /**
   * @param hashSeed must be secret from clients, to prevent hash flooding. It may differ between nodes.
   * @param changeLogBytes the size of the watch buffer
   */
  constructor(hashSeed = 0, changeLogBytes = CHANGE_LOG_BYTES) {
    this.#watches = new Watches(changeLogBytes, hashSeed, () => this.#state.now);
    this.#historyWatches = new HistoryWatches(hashSeed, (name) => this.#uncheckedState.histories.get(name));
    this.#uncheckedState = this.#createState(hashSeed);
  }

  get #state(): KeyValueState {
    this.slicer.assertReadable();
    return this.#uncheckedState;
  }

  /** While a command is partly applied, the totals from before it. */
  get #frozen(): Totals | undefined {
    return this.slicer.isPaused ? this.#totalsAtStart : undefined;
  }

  #run(work: CommandWork): Uint8Array {
    if (work instanceof Uint8Array) return work;
    const { sizeBytes, usedBytes, compactableBytes, itemCount, leaseCounts, etcdRevision } = this;
    this.#totalsAtStart = { sizeBytes, usedBytes, compactableBytes, itemCount, leaseCounts, etcdRevision };
    return this.slicer.run(work);
  }

  #createState(hashSeed: number): KeyValueState {
    return new KeyValueState({
      hashSeed,
      watches: this.#watches,
      historyWatches: this.#historyWatches,
      historyReaders: this.#historyReaders,
      retainedData: this.#retainedData,
      estimateElapsedMs: () => this.estimateElapsedMs(),
      getQuotaBytes: () => this.quota.effectiveBytes,
    });
  }

  /** The size of all keys and values in bytes, including history. */
  get sizeBytes(): number {
    return this.#frozen?.sizeBytes ??
      this.#state.databases.contentBytes + this.#state.histories.total("contentBytes");
  }

  /** The bytes that count towards the storage quota. */
  get usedBytes(): number {
    return this.#frozen?.usedBytes ?? this.#state.usedBytes;
  }

  get compactableBytes(): number {
    return this.#frozen?.compactableBytes ?? this.#state.histories.compactableBytes;
  }

  get etcdRevision(): number {
    return this.#frozen?.etcdRevision ?? this.#state.histories.get(ETCD_DATABASE)!.revision;
  }

  get retainedBytes(): number {
    const recordCount = this.itemCount + this.#uncheckedState.histories.total("size");
    return this.#retainedData.retainedBytes(estimateCopyBytes(recordCount, this.sizeBytes));
  }

  get itemCount(): number {
    return this.#frozen?.itemCount ?? this.#state.databases.size;
  }

  /** For metrics. Includes expired leases and locks that await removal. */
  get leaseCounts(): { readonly leases: number; readonly locks: number; readonly lockWaiters: number } {
    if (this.#frozen !== undefined) return this.#frozen.leaseCounts;
    const queues = this.#state.databases.get(LOCK_DATABASE)?.entries;
    const locks = queues?.expiries.lockCount ?? 0;
    return { leases: this.#state.leases.count, locks, lockWaiters: (queues?.size ?? 0) - locks };
  }

  /** For metrics. */
  reportQueues(): QueueReport[] {
    return reportQueues(this.#state);
  }

  /** For reading. A snapshot install replaces them. */
  get histories(): Pick<KeyValueState["histories"], "get" | "inUse" | "compactableBytes" | "excessBytes"> {
    return this.#state.histories;
  }

  get lastBackupMs(): number {
    return this.#uncheckedState.lastBackupMs;
  }

  get digest(): number {
    return this.#state.digest;
  }

  get nextDeadline(): LoggedTime | undefined {
    return this.#state.due;
  }

  /** The version of the entry at `index`, which must not precede the last `advanceVersion`. */
  versionAt(index: number): number {
    return index + this.#uncheckedState.versionOffset;
  }

  /** See {@linkcode importState}. */
  importEtcdState(source: PortableState): number {
    return importState(this.#state, source);
  }

  viewEtcdState(): RevisionView {
    return new RevisionView(() => this.#state, (position) => this.retainHistory(ETCD_DATABASE, position));
  }

  /** False if the lease was imported, or if this node does not know it. Valid while a command is partly applied. */
  hasLeaseOwner(alias: bigint): boolean {
    return (this.#uncheckedState.leases.getByAlias(alias)?.owner ?? NO_OWNER) !== NO_OWNER;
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
    const { usedBytes, histories: { excessBytes } } = this.#state;
    this.#run(andThen(this.#state.runExpiry(), () => this.#evictHistory(usedBytes, excessBytes)));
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
    const { usedBytes, histories: { excessBytes } } = this.#state;
    const work = this.#applyCommand(command, context);
    return this.#run(
      work instanceof Uint8Array
        ? this.#evictHistory(usedBytes, excessBytes, work)
        : andThen(work, (result) => this.#evictHistory(usedBytes, excessBytes, result)),
    );
  }

  /** Runs after a command, because a transaction has validated its reads against the history before it. */
  #evictHistory(oldUsedBytes: number, oldExcessBytes: number, result: Uint8Array = NO_RESULT): CommandWork {
    const { histories, usedBytes, quotaBytes } = this.#state;
    // Only a command that frees space may add to the excess, and one that takes space ends it.
    const allowedBytes = usedBytes < oldUsedBytes ? Infinity : usedBytes > oldUsedBytes ? 0 : oldExcessBytes;
    const maxBytes = Math.min(allowedBytes, MAX_HISTORY_EXCESS_FRACTION * quotaBytes);
    return histories.excessBytes > maxBytes ? andThen(histories.evict(maxBytes), () => result) : result;
  }

  #applyCommand(command: Uint8Array, context: CommandContext): CommandWork {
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
  #applyOther(command: Uint8Array, now: StoreTime, principal: Principal | undefined): CommandWork {
    const { atomic, grantLease, renewLease, revokeLease, dropDatabase, deleteRange } = STORE_COMMANDS;
    switch (command[1]) {
      case atomic.number:
        return this.#atomic(read(ATOMIC, command), now, ownerName(principal));
      case grantLease.number:
        return this.#grantLease(read(grantLease.schema, command).ttlMs, now, principal);
      case renewLease.number:
        return this.#changeLease(read(renewLease.schema, command).lease, now, principal, (lease) => {
          this.#state.leases.renew(lease, now.elapsedMs);
          return DONE;
        });
      case revokeLease.number:
        return this.#changeLease(
          read(revokeLease.schema, command).lease,
          now,
          principal,
          (lease) => andThen(this.#revoke(lease), () => DONE),
        );
      case dropDatabase.number:
        return this.#dropDatabase(read(dropDatabase.schema, command).database, now);
      case deleteRange.number:
        return this.#deleteRange(read(deleteRange.schema, command), now);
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

  #atomic(atomic: Atomic, now: StoreTime, owner: string): CommandWork {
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
    const overLimit = checkFailedBytes(this.#state, atomic.database, plan.enqueues);
    if (overLimit !== undefined) return overLimit;
    const hasHistory = this.#state.histories.get(atomic.database) !== undefined;
    const isNewDatabase = atomic.database !== "" && (known?.entries.size ?? 0) === 0;
    const entryBytes = plan.measureAddedBytes(hasHistory);
    const addedBytes = measureEnqueues(this.#state, atomic.database, plan.enqueues) + entryBytes +
      (isNewDatabase && entryBytes > 0 ? DATABASE_OVERHEAD_BYTES : 0);
    // With history, old entries are freed only by compaction.
    return andThen(
      hasHistory || this.#fits(addedBytes) ? undefined : plan.measureFreedBytes(),
      (freedBytes = 0) =>
        this.#checkQuota(addedBytes - freedBytes) ?? this.#executePlan(plan, atomic.database),
    );
  }

  #executePlan(plan: AtomicPlan, name: string): CommandWork {
    const { databases } = this.#state;
    const database = plan.hasPuts ? databases.open(name) : databases.get(name);
    if (database === undefined && plan.hasPuts) return encodeRejection("tooManyDatabases");
    return andThen(database && plan.execute(database.entries), () => {
      if (database !== undefined) databases.updateTotals(database);
      enqueue(this.#state, name, plan.enqueues);
      const { deletedCount, sums } = plan;
      const result = deletedCount === 0 && sums.length === 0 ? DONE : encodeResult({ deletedCount, sums });
      if (database === undefined || !this.#state.mayHaveExpiredKeys(database.entries)) return result;
      return andThen(this.#cleanUpAfter(plan, database), () => result);
    });
  }

  /** Removes one expired key per expiring key written, so that fast writers cannot outpace cleanup. */
  *#cleanUpAfter(plan: AtomicPlan, database: Database): Sliced {
    yield* this.#state.removeExpired(
      [database],
      plan.countExpiring(WALL_CLOCK) + plan.countExpiring(ELAPSED),
    );
    yield* this.#state.removeExpiredLeases(plan.countExpiring(LEASE));
  }

  *#deleteRange(range: StoreCommands["deleteRange"], now: StoreTime): Sliced<Uint8Array> {
    const database = this.#state.databases.get(range.database);
    if (database === undefined) return DONE;
    const deletedCount = yield* database.entries.deleteRange(range, now);
    this.#state.databases.updateTotals(database);
    return encodeResult({ deletedCount });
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

  #revoke(lease: Lease): Sliced {
    this.#state.leases.revoke(lease, this.#state.now.index);
    return this.#state.removeLease(lease);
  }

  #applyAliasedLease(command: AliasedLease, now: StoreTime, principal: Principal | undefined): CommandWork {
    if (!isValidAliasedLease(command)) return INVALID_COMMAND;
    const { database, action, alias, ttlMs } = command;
    const { leases, histories } = this.#state;
    const history = histories.get(database);
    if (history === undefined) return encodeRejection("noHistory");
    const known = leases.getByAlias(alias);
    if (action === "grant" && known !== undefined) return encodeRejection("leaseExists");
    const finish = () =>
      encodeHistoryResult({ revision: history.revision, position: 0, outcomes: [known?.ttlMs ?? ttlMs] });
    if (action === "grant") {
      const result = this.#grantLease(ttlMs, now, principal, alias);
      return result === DONE ? finish() : result;
    }
    return this.#changeLease(known?.id ?? 0, now, principal, (lease) => {
      if (action === "revoke") return andThen(this.#revoke(lease), finish);
      leases.renew(lease, now.elapsedMs);
      return finish();
    }, command);
  }

  #changeLease(
    id: number,
    now: StoreTime,
    principal: Principal | undefined,
    change: (lease: Lease) => CommandWork,
    claim?: AliasedLease,
  ): CommandWork {
    const lease = this.#state.leases.get(id);
    if (lease === undefined || lease.isExpired(now)) return encodeRejection("noSuchLease");
    const isAllowed = principal === undefined || principal.isAdmin || principal.name === lease.owner ||
      (claim !== undefined && this.#state.isOpenTo(lease, claim));
    if (!isAllowed) return encodeRejection("notLeaseOwner");
    return change(lease);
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
      let fields = read(watch.schema, query);
      const version = this.#uncheckedState.now.index;
      // A watch from now on must not get the second half of a command.
      if (this.slicer.isPaused && fields.afterVersion === 0 && !fields.minRevision) {
        fields = { ...fields, afterVersion: version };
      }
      return new WatchSubscription(this.#historyWatches.open(fields, this.#watches, version, changed));
    }
    throw new RangeError("invalid subscription: expected a watch query");
  }

  watchHistory(watch: HistoryWatch, changed: () => void): HistoryCursor {
    return this.#historyWatches.subscribe(watch, changed);
  }

  /**
   * Keeps a history readable on this node from `position` on, within a bound, until the result is called.
   *
   * @param position by default, that of the next change
   */
  retainHistory(
    database: string,
    position: number = this.#uncheckedState.histories.get(database)?.log.end ?? 0,
  ): () => void {
    return this.#historyReaders.add(database, position);
  }

  /** See `ReplicatedState.releaseRetained`. */
  releaseRetained(nowMs: number): void {
    if (!this.slicer.isPaused) this.#historyReaders.sweep(this.#state.histories.inUse, nowMs);
  }

  restore(pages: Iterable<Uint8Array>, lastApplied = 0): void {
    this.slicer.reset();
    this.#state.databases.discardAll();
    for (const store of this.#state.histories.inUse.flatMap(({ stores }) => stores)) store.discard();
    this.#historyWatches.markEnd();
    this.#uncheckedState = this.#createState(this.#state.hashSeed);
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
