/**
 * The store's databases: the unnamed native one and the named ones. Each has its own `EntryStore`, so
 * dropping a database just releases an object. A database exists as long as it has keys.
 *
 * @module
 */
import { ETCD_DATABASE, LOCK_DATABASE, MAX_DATABASES, QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { hashBytes } from "../../state_machine/mod.ts";
import type { ExpiryCutoff, Lease } from "../expiry/leases.ts";
import type { RetainedData } from "./retained_data.ts";
import { EntryStore, type WriteObserver } from "./entry_store.ts";
import { DATABASE_OVERHEAD_BYTES } from "../quota.ts";
import type { Watches } from "../watch/watches.ts";

/**
 * A named database that becomes empty is discarded if it still has more than this much memory allocated,
 * because record tables never shrink. Smaller ones stay, or each lock acquisition would recreate the lock
 * database.
 */
const MAX_EMPTY_BYTES = 64 * 1024;
/**
 * The databases that do not count towards the limit on the number of databases. Every application relies on
 * them, and an empty one would otherwise lose its slot. A transaction also opens the queue database when it
 * is too late to fail.
 */
const BUILT_IN_DATABASES = [QUEUE_DATABASE, LOCK_DATABASE, ETCD_DATABASE];

export interface Database {
  readonly name: string;
  readonly entries: EntryStore;
}

/** The earliest key expiry in wall-clock time and in the cluster's elapsed time. */
interface Deadlines {
  dueTimeMs: number;
  dueElapsedMs: number;
}

const NEVER: Readonly<Deadlines> = { dueTimeMs: Infinity, dueElapsedMs: Infinity };

/** A named database and its contribution to the running totals, which are read after every log entry. */
interface NamedDatabase extends Database, Deadlines {
  /**
   * The multiplier for this database's digest. It is derived from the name, so that equal entries in
   * different databases have different digests.
   */
  readonly factor: number;
  digest: number;
  contentBytes: number;
  usedBytes: number;
  size: number;
}

export class Databases {
  readonly native: Database;
  readonly #hashSeed: number;
  readonly #watches: Watches;
  readonly #named = new Map<string, NamedDatabase>();
  /** Cache of all databases sorted by name; undefined if invalidated. */
  #sorted: Database[] | undefined;
  readonly #retainedData: RetainedData<EntryStore>;
  readonly #findObserver: (name: string) => WriteObserver | undefined;
  #digest = 0;
  #contentBytes = 0;
  #usedBytes = 0;
  #size = 0;
  /** Cache of the earliest expiries in the named databases; undefined if invalidated. */
  #deadlines: Deadlines | undefined = NEVER;

  constructor(
    hashSeed: number,
    watches: Watches,
    retainedData: RetainedData<EntryStore>,
    findObserver: (name: string) => WriteObserver | undefined,
  ) {
    this.#findObserver = findObserver;
    this.#retainedData = retainedData;
    this.#hashSeed = hashSeed;
    this.#watches = watches;
    this.native = { name: "", entries: new EntryStore(hashSeed, watches.changesOf(""), this.#retainedData) };
  }

  get digest(): number {
    return (this.native.entries.digest + this.#digest) | 0;
  }

  get contentBytes(): number {
    return this.native.entries.contentBytes + this.#contentBytes;
  }

  /** The bytes that count towards the storage quota. */
  get usedBytes(): number {
    return this.native.entries.usedBytes + this.#usedBytes;
  }

  /** The queue database's part of `usedBytes`. */
  get queueBytes(): number {
    return this.#named.get(QUEUE_DATABASE)?.usedBytes ?? 0;
  }

  get size(): number {
    return this.native.entries.size + this.#size;
  }

  /** The earliest wall-clock expiry; Infinity if there is none. */
  get dueTimeMs(): number {
    return Math.min(this.native.entries.expiries.dueTimeMs, this.#namedDeadlines.dueTimeMs);
  }

  get dueElapsedMs(): number {
    return Math.min(this.native.entries.expiries.dueElapsedMs, this.#namedDeadlines.dueElapsedMs);
  }

  /** The non-empty databases, sorted by name. */
  inUse(): Database[] {
    this.#sorted ??= [this.native, ...this.#named.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    return this.#sorted.filter(({ entries }) => entries.size > 0);
  }

  /** The databases with keys attached to this lease, sorted by name. */
  *attachedTo(lease: Lease): Generator<Database> {
    for (const name of lease.databaseNames) yield this.get(name) as Database;
  }

  get(name: string): Database | undefined {
    return name === "" ? this.native : this.#named.get(name);
  }

  /** Gets or creates a database. Returns undefined if the database limit has been reached. */
  open(name: string): Database | undefined {
    const known = this.get(name);
    if (known !== undefined) return known;
    if (!BUILT_IN_DATABASES.includes(name) && this.#isFull) {
      for (const database of this.#named.values()) if (database.entries.size === 0) this.#discard(database);
      if (this.#isFull) return undefined;
    }
    const database = {
      name,
      entries: new EntryStore(this.#hashSeed, this.#watches.changesOf(name), this.#retainedData),
      factor: hashBytes(encoder.encode(name)) | 1,
      digest: 0,
      contentBytes: 0,
      usedBytes: 0,
      size: 0,
      ...NEVER,
    };
    database.entries.observer = this.#findObserver(name);
    this.#named.set(name, database);
    this.#sorted = undefined;
    return database;
  }

  get #isFull(): boolean {
    const builtInCount = BUILT_IN_DATABASES.filter((name) => this.#named.has(name)).length;
    return this.#named.size - builtInCount >= MAX_DATABASES;
  }

  /** Drops a named database at version `index` and returns its key count. */
  drop(name: string, index: number): number {
    const database = this.#named.get(name);
    if (database === undefined) return 0;
    if (database.entries.size > 0) this.#watches.changesOf(name).drop(index);
    database.entries.expiries.detachLeases();
    this.#discard(database);
    this.#digest = (this.#digest - database.digest) | 0;
    this.#contentBytes -= database.contentBytes;
    this.#usedBytes -= database.usedBytes;
    this.#size -= database.size;
    this.#deadlines = undefined;
    return database.entries.size;
  }

  /**
   * Passes the expiry cutoffs, which record that the wall clock moved back, to all existing databases.
   * Databases created later don't need the cutoffs, because all their keys are newer.
   */
  setCutoffs(cutoffs: readonly ExpiryCutoff[]): void {
    for (const database of [this.native, ...this.#named.values()]) {
      database.entries.expiries.cutoffs = cutoffs;
      this.updateTotals(database);
    }
  }

  /** Marks the store of every database as discarded. Called when a snapshot replaces the state. */
  discardAll(): void {
    for (const { entries } of [this.native, ...this.#named.values()]) entries.discard();
  }

  #discard({ name, entries }: Database): void {
    entries.discard();
    this.#named.delete(name);
    this.#sorted = undefined;
  }

  /**
   * Updates the running totals (digest, sizes and earliest expiries) for one database. Must be called after
   * each write to a named database.
   */
  updateTotals({ name }: Pick<Database, "name">): void {
    const database = this.#named.get(name);
    if (database === undefined) return;
    const digest = Math.imul(database.entries.digest, database.factor);
    const { contentBytes, size } = database.entries;
    this.#digest = (this.#digest + digest - database.digest) | 0;
    this.#contentBytes += contentBytes - database.contentBytes;
    this.#size += size - database.size;
    // An empty database counts as 0 bytes. Some nodes may still have it allocated and others not, but all
    // must compute the same usage.
    const usedBytes = size === 0 ? 0 : database.entries.usedBytes + DATABASE_OVERHEAD_BYTES;
    this.#usedBytes += usedBytes - database.usedBytes;
    Object.assign(database, { digest, contentBytes, usedBytes, size });
    if (size === 0 && database.entries.heldBytes > MAX_EMPTY_BYTES) this.#discard(database);
    const { dueTimeMs, dueElapsedMs } = database.entries.expiries;
    if (dueTimeMs === database.dueTimeMs && dueElapsedMs === database.dueElapsedMs) return;
    Object.assign(database, { dueTimeMs, dueElapsedMs });
    this.#deadlines = undefined;
  }

  /**
   * The earliest key expiries in the named databases. Computed lazily, because one expiry pass can change
   * hundreds of databases.
   */
  get #namedDeadlines(): Deadlines {
    if (this.#deadlines !== undefined) return this.#deadlines;
    const first = { ...NEVER };
    for (const { dueTimeMs, dueElapsedMs } of this.#named.values()) {
      if (dueTimeMs < first.dueTimeMs) first.dueTimeMs = dueTimeMs;
      if (dueElapsedMs < first.dueElapsedMs) first.dueElapsedMs = dueElapsedMs;
    }
    return this.#deadlines = first;
  }
}

const encoder = new TextEncoder();
