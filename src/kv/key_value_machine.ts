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
  ByteArena,
  ByteReader,
  ETCD_DATABASE,
  FEATURE_LEVELS,
  KEY,
  KEY_VALUE_NAME,
  type KeyValue,
  LEVEL,
  LOCK_DATABASE,
  QUEUE_DATABASE,
  STORE_QUERIES,
  type StoredEntry,
  type Timestamp,
} from "../../packraft/mod.ts";
import type { QueueKeys } from "../encodings/mod.ts";
import {
  type CommandContext,
  type EntryContext,
  estimateLostEntries,
  type LoggedTime,
  NO_QUEUES,
  NO_RESULT,
  PAUSE,
  type QueueHealth,
  RESUME_MARGIN,
  Slicer,
  type StateMachine,
  type Subscription,
  UndecodableEntryError,
} from "../state_machine/mod.ts";
import { isKey, isValidPut, OPCODE_MARKER, readFields } from "./command.ts";
import { applyCommand, requiredCommandLevel } from "./command_table.ts";
import { runQuery } from "./query_table.ts";
import { type EntryStore, splitEntry } from "./engine/entry_store.ts";
import { withPauses } from "./engine/live_entries.ts";
import { estimateCopyBytes } from "./engine/read_views.ts";
import { RetainedData } from "./engine/retained_data.ts";
import { encodeSnapshot, loadPages } from "./engine/state_pages.ts";
import { NO_OWNER } from "./expiry/leases.ts";
import { HistoryReaders, MAX_RETAINED_BYTES } from "./history/retention.ts";
import { importState, type PortableState, RevisionView } from "./history/transfer.ts";
import { type HistoryCursor, type HistoryWatch, HistoryWatches } from "./history/watches.ts";
import { computeEntryBytes, estimateHistoryBytes, MAX_HISTORY_EXCESS_FRACTION } from "./quota.ts";
import { readKey } from "./reads.ts";
import { KeyValueState } from "./state.ts";
import { CHANGE_LOG_BYTES, MAX_BACKLOG_BYTES } from "./watch/change_log.ts";
import { WatchSubscription } from "./watch/subscription.ts";
import { checkWatchable, Watches } from "./watch/watches.ts";
import { allowPause, andThen, type CommandWork, LARGE_REMOVAL_BYTES } from "./work.ts";
import { assessQueues, type QueueMetrics, reportQueues } from "./queues/monitoring.ts";
import { readSmallClaim } from "./queues/reads.ts";

/**
 * Limits on the memory that the store holds for watchers and readers that lag. A node passes its
 * `MemoryBudget`.
 */
export interface SlowReaderLimits {
  readonly watchBacklogBytes?: number;
  readonly retainedHistoryBytes?: number;
}

/**
 * The counters that status reports show. They are saved before a long command, so that a report need not wait
 * for the command to finish.
 */
type Totals = Pick<
  KeyValueMachine,
  | "sizeBytes"
  | "usedBytes"
  | "compactableBytes"
  | "itemCount"
  | "internalItemCount"
  | "leaseCounts"
  | "etcdRevision"
>;

export class KeyValueMachine implements StateMachine {
  readonly name = KEY_VALUE_NAME;
  /** The storage quota in effect. It must be the same on every node at each log index. */
  quota: { readonly effectiveBytes: number } = { effectiveBytes: Infinity };
  /**
   * Estimates the cluster's current elapsed time, for reporting remaining TTLs. See
   * `ReplicatedState.estimateElapsedMs`.
   */
  estimateElapsedMs: () => number = () => 0;
  /** Returns the time of the last applied entry, even if that entry did not reach this state machine. */
  getLoggedTime: () => LoggedTime = () => this.#uncheckedState.now;
  /** Returns the cluster's feature level as of the last applied entry, on which some effects depend. */
  getFeatureLevel: () => number = () => FEATURE_LEVELS.length;
  /**
   * Descriptions of the parts of the last restored state that did not match their snapshot's digests or
   * metadata. Normally empty.
   */
  snapshotMismatches: readonly string[] = [];
  readonly slicer: Slicer = new Slicer();
  readonly #watches: Watches;
  readonly #historyWatches: HistoryWatches;
  readonly #retainedData = new RetainedData<EntryStore>();
  readonly #historyReaders: HistoryReaders;
  /** The state, without the check that it is readable. It may reflect only part of a long command. */
  #uncheckedState: KeyValueState;
  #totalsAtStart: Totals | undefined;
  #lastQueueHealth: QueueHealth = NO_QUEUES;
  /** The arena from which reads allocate the copies that they return. */
  readonly #copies = new ByteArena();

  /**
   * @param hashSeed must be secret from clients, to prevent hash flooding. It may differ between nodes.
   * @param changeLogBytes the size of the watch buffer
   */
  constructor(
    hashSeed = 0,
    changeLogBytes = CHANGE_LOG_BYTES,
    { watchBacklogBytes = MAX_BACKLOG_BYTES, retainedHistoryBytes = MAX_RETAINED_BYTES }: SlowReaderLimits =
      {},
  ) {
    this.#historyReaders = new HistoryReaders(
      retainedHistoryBytes,
      (name) => this.#historyWatches.findOldestPending(name),
    );
    this.#watches = new Watches(changeLogBytes, watchBacklogBytes, hashSeed, () => this.#state.now);
    this.#historyWatches = new HistoryWatches(hashSeed, (name) => this.#uncheckedState.histories.get(name));
    this.#uncheckedState = this.#createState(hashSeed);
  }

  get #state(): KeyValueState {
    this.slicer.assertReadable();
    return this.#uncheckedState;
  }

  /** While a long command is partly applied, the totals from before that command; otherwise undefined. */
  get #frozen(): Totals | undefined {
    return this.slicer.isPaused ? this.#totalsAtStart : undefined;
  }

  #run(work: CommandWork): Uint8Array {
    if (work instanceof Uint8Array) return work;
    const {
      sizeBytes,
      usedBytes,
      compactableBytes,
      itemCount,
      internalItemCount,
      leaseCounts,
      etcdRevision,
    } = this;
    this.#totalsAtStart = {
      sizeBytes,
      usedBytes,
      compactableBytes,
      itemCount,
      internalItemCount,
      leaseCounts,
      etcdRevision,
    };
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
      getLoggedTime: () => this.getLoggedTime(),
      getQuotaBytes: () => this.quota.effectiveBytes,
      getFeatureLevel: () => this.getFeatureLevel(),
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
    const recordCount = this.itemCount + this.internalItemCount +
      this.#uncheckedState.histories.total("size");
    return this.#retainedData.retainedBytes(estimateCopyBytes(recordCount, this.sizeBytes));
  }

  get itemCount(): number {
    return this.#frozen?.itemCount ?? this.#state.databases.size - this.internalItemCount;
  }

  /** The number of records of queues and locks, which are stored like keys. */
  get internalItemCount(): number {
    if (this.#frozen !== undefined) return this.#frozen.internalItemCount;
    const { databases } = this.#state;
    return (databases.get(QUEUE_DATABASE)?.entries.size ?? 0) +
      (databases.get(LOCK_DATABASE)?.entries.size ?? 0);
  }

  /**
   * The numbers of leases, held locks and lock waiters, for metrics. They include expired leases and locks
   * that await removal.
   */
  get leaseCounts(): { readonly leases: number; readonly locks: number; readonly lockWaiters: number } {
    if (this.#frozen !== undefined) return this.#frozen.leaseCounts;
    const queues = this.#state.databases.get(LOCK_DATABASE)?.entries;
    const locks = queues?.expiries.lockCount ?? 0;
    return { leases: this.#state.leases.count, locks, lockWaiters: (queues?.size ?? 0) - locks };
  }

  /** Reports on the queues that most need attention, for metrics. */
  reportQueues(): QueueMetrics {
    return reportQueues(this.#state);
  }

  /**
   * Summarizes the health of all queues for the node's status. While a command is partly applied, it repeats
   * the last result.
   */
  assessQueues(): QueueHealth {
    if (!this.slicer.isPaused) this.#lastQueueHealth = assessQueues(this.#state);
    return this.#lastQueueHealth;
  }

  /**
   * The encoded jobs that a queue claim holds (see {@linkcode readSmallClaim}). Returns none if they are
   * large, or while a command is partly applied.
   */
  readSmallClaim(keys: QueueKeys, claim: number): Uint8Array[] {
    return this.slicer.isPaused ? [] : readSmallClaim(this.#state, keys, claim);
  }

  /** The databases' histories, for reading. A snapshot install replaces the returned object. */
  get histories(): Pick<KeyValueState["histories"], "get" | "inUse" | "compactableBytes" | "excessBytes"> {
    return this.#state.histories;
  }

  get lastBackupMs(): number {
    return this.#uncheckedState.lastBackupMs;
  }

  get revokedCredentials(): ReadonlySet<string> {
    return this.#uncheckedState.revokedCredentials;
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

  /**
   * Imports etcd's keys and leases into the empty store, and returns the last version used. See
   * {@linkcode importState}.
   */
  importEtcdState(source: PortableState): number {
    return importState(this.#state, source);
  }

  viewEtcdState(): RevisionView {
    return new RevisionView(() => this.#state, (position) => this.retainHistory(ETCD_DATABASE, position));
  }

  /**
   * Whether the lease with this etcd id has an owner. False if the lease was imported, or if this node does
   * not know it. It may be called while a command is partly applied.
   */
  hasLeaseOwner(alias: bigint): boolean {
    return (this.#uncheckedState.leases.getByAlias(alias)?.owner ?? NO_OWNER) !== NO_OWNER;
  }

  /**
   * Advances every history past the revisions that the original cluster may have used after this state.
   * Called when a restore or recovery starts a new cluster from this state, at log index `index`.
   */
  skipLostRevisions(index: number, count: number): void {
    this.#state.histories.skipLostRevisions(this.versionAt(index), count);
    this.#state.lastBackupMs = 0; // the new cluster needs a backup of its own
  }

  /**
   * Records a log entry's term, so that etcd's leases can be extended after an election. Called before each
   * log entry, with the time of the previous one.
   */
  observeTerm(term: number, time: LoggedTime): void {
    this.#state.observeTerm(term, time);
  }

  /**
   * Acts on what an entry's timestamp says besides the time. Called before each log entry, with the time of
   * the previous one.
   */
  observeTimestamp(index: number, stamp: Timestamp | undefined, before: LoggedTime): void {
    const state = this.#state;
    state.latestTimeMs = 0;
    if (stamp === undefined || state.featureLevel < LEVEL.timestampDetails) return;
    state.latestTimeMs = stamp.timeMs + (stamp.uncertaintyMs ?? 0);
    if (!stamp.isResumed) return;
    this.#historyWatches.recheckAhead(this.versionAt(index - 1));
    state.skipLostVersions(index, estimateLostEntries(before.timeMs, state.latestTimeMs, RESUME_MARGIN));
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
    const { usedBytes, databases, histories: { excessBytes } } = this.#state;
    const oldContentBytes = databases.contentBytes;
    let work = this.#applyCommand(command, context);
    // Let the batch pause after a command that removed a lot of data. Even a tiny put or delete can be slow,
    // because it may copy a large old value into history, and one batch may have hundreds of them.
    if (work instanceof Uint8Array && oldContentBytes - databases.contentBytes > LARGE_REMOVAL_BYTES) {
      work = allowPause(work);
    }
    return this.#run(
      work instanceof Uint8Array
        ? this.#evictHistory(usedBytes, excessBytes, work)
        : andThen(work, (result) => this.#evictHistory(usedBytes, excessBytes, result)),
    );
  }

  /**
   * Evicts history that no longer fits in the quota. This runs after a command and not during it, because a
   * transaction checks at its start that the revisions it reads are still in history.
   */
  #evictHistory(oldUsedBytes: number, oldExcessBytes: number, result: Uint8Array = NO_RESULT): CommandWork {
    const { histories, usedBytes, quotaBytes } = this.#state;
    // History borrows the unused part of the quota, and `excessBytes` is how far it overflows that part. If
    // the command took space, evict all of the overflow. If usage is unchanged, the overflow may stay but not
    // grow. If the command freed space, it may grow, because recording a delete takes more than the delete
    // frees.
    const allowedBytes = usedBytes < oldUsedBytes ? Infinity : usedBytes > oldUsedBytes ? 0 : oldExcessBytes;
    const maxBytes = Math.min(allowedBytes, MAX_HISTORY_EXCESS_FRACTION * quotaBytes);
    return histories.excessBytes > maxBytes ? andThen(histories.evict(maxBytes), () => result) : result;
  }

  #applyCommand(command: Uint8Array, context: CommandContext): CommandWork {
    const { native } = this.#state.databases;
    if (command[0] !== OPCODE_MARKER) {
      if (!isValidPut(command)) throw new UndecodableEntryError(context.index, "command");
      const overQuota = this.#checkPutQuota(command);
      if (overQuota !== undefined) return overQuota;
      native.entries.put(command, context.digest, this.versionAt(context.index));
      return NO_RESULT;
    }
    return applyCommand(this.#state, command, context);
  }

  /**
   * Returns the quota error result if a put does not fit, or else undefined. The key's old value is looked up
   * only when the store is nearly full.
   */
  #checkPutQuota(command: Uint8Array): Uint8Array | undefined {
    if (this.#state.databases.native.entries.observer !== undefined) {
      return this.#state.checkQuota(
        computeEntryBytes(command.length, false) + estimateHistoryBytes(splitEntry(command).key.length),
      );
    }
    if (this.#state.fits(computeEntryBytes(command.length, false))) return undefined;
    const { key, value } = splitEntry(command);
    const freedBytes = this.#state.databases.native.entries.measureKey(key);
    return this.#state.checkQuota(computeEntryBytes(key.length + value.length, false) - freedBytes);
  }

  query(query: Uint8Array): Iterable<Uint8Array> {
    if (isKey(query)) {
      const value = this.get(KEY.read(new ByteReader(query)));
      return value === undefined ? [] : [value];
    }
    return runQuery(query, () => this.#state, this);
  }

  /** Like {@linkcode KeyValueMachine.entries}, but yields encoded entries and pauses. */
  *encodedEntries(): Generator<Uint8Array> {
    for (const entry of this.#scanNative()) {
      yield entry === undefined ? PAUSE : this.#copies.copy(entry.bytes);
    }
  }

  /**
   * Starts a scan of the native database's unexpired entries. It is separate from `encodedEntries`, whose
   * generator frame would otherwise keep the other databases in memory after a snapshot restore.
   */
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

  /** Reads one key with its metadata. The entry's value is a view, valid until the next write. */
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
      let fields = readFields(watch.schema, query);
      checkWatchable(fields);
      const version = this.#uncheckedState.now.index;
      // If a long command is partly applied, start a watch for "changes from now on" after that command.
      // Otherwise the watch would get only the rest of the command's changes.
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
   * Keeps a database's history readable on this node from `position` on, within a memory limit. Returns a
   * function that releases the history again.
   *
   * @param position by default, that of the next change
   */
  retainHistory(
    database: string,
    position: number = this.#uncheckedState.histories.get(database)?.log.end ?? 0,
  ): () => void {
    return this.#historyReaders.add(database, position);
  }

  /**
   * Frees the copies of trimmed history that no reader on this node needs any more, or that exceed the memory
   * limit. See `ReplicatedState.releaseRetained`.
   */
  releaseRetained(nowMs: number): void {
    if (!this.slicer.isPaused) this.#historyReaders.sweep(this.#state.histories.inUse, nowMs);
  }

  restore(pages: Iterable<Uint8Array>, lastApplied = 0): void {
    this.slicer.reset();
    this.#state.databases.discardAll();
    for (const store of this.#state.histories.inUse.flatMap(({ stores }) => stores)) store.discard();
    this.#historyWatches.markEnd();
    this.#historyWatches.recheckAhead(this.#state.now.index);
    this.#uncheckedState = this.#createState(this.#state.hashSeed);
    this.snapshotMismatches = loadPages(pages, this.#state);
    this.#historyWatches.markEnd();
    this.#watches.restart(this.versionAt(lastApplied));
  }
}
