/**
 * Reference model of the key-value store: one sorted array, with eager expiry. Keys and values are hex
 * strings, which sort in byte order.
 *
 * @module
 */
import {
  type AcquireLock,
  type Atomic,
  formatVersionstamp,
  LOCK_DATABASE,
  type LockResult,
  type Mutation,
  MUTATION_DEFAULTS,
  type Range,
  type StoredEntry,
} from "../../packraft/mod.ts";
import { encodeTupleKey } from "../../src/encodings/mod.ts";
import { computeEntryBytes, DATABASE_OVERHEAD_BYTES, LEASE_OVERHEAD_BYTES } from "../../src/kv/mod.ts";
import type { EntryContext } from "../../src/state_machine/mod.ts";

export interface ModelEntry {
  readonly database: string;
  readonly key: string;
  readonly value: string;
  readonly encoding: StoredEntry["encoding"];
  readonly version: number;
  readonly expiresAtMs: number;
  /** TTL deadline in elapsed time; 0 for none. */
  readonly deadlineMs: number;
  readonly lease: number;
}

/** A change as reported to watchers. */
export interface ModelChange {
  readonly kind: "set" | "deleted" | "expired";
  readonly database: string;
  readonly key: string;
  readonly value: string;
}

export type Outcome = { done: number } | { failed: number[] } | { rejected: string; mutation: number } | {
  lock: LockResult["outcome"];
};

export class StoreModel {
  /**
   * The entries of all databases, sorted by key. Copy-on-write, so a retained array is a point-in-time view.
   */
  entries: readonly ModelEntry[] = [];
  readonly leases = new Map<number, { ttlMs: number; deadlineMs: number }>();
  /**
   * How many of the lock fences on writes have passed and failed, to show that a run has exercised both
   * cases.
   */
  readonly fencedWrites = { accepted: 0, rejected: 0 };
  #changes: ModelChange[] = [];
  #now: EntryContext = { index: 0, timeMs: 0, elapsedMs: 0 };

  /** Runs a command, and undoes it if it grew the store beyond the quota. */
  withinQuota<Result>(quotaBytes: number, run: () => Result): Result | "quotaExceeded" {
    if (quotaBytes === Infinity) return run();
    const entries = this.entries;
    const changes = [...this.#changes];
    const oldBytes = this.#measure();
    const result = run();
    if (this.#measure() <= Math.max(quotaBytes, oldBytes)) return result;
    this.entries = entries;
    this.#changes = changes;
    this.leases.delete(this.#now.index);
    return "quotaExceeded";
  }

  #measure(): number {
    const named = new Set(this.entries.map(({ database }) => database).filter((name) => name !== ""));
    return this.entries.reduce(
      (bytes, { key, value, expiresAtMs, deadlineMs, lease }) =>
        bytes + computeEntryBytes((key.length + value.length) / 2, expiresAtMs + deadlineMs + lease > 0),
      named.size * DATABASE_OVERHEAD_BYTES + this.leases.size * LEASE_OVERHEAD_BYTES,
    );
  }

  /** Returns the changes since the last call. */
  takeChanges(): readonly ModelChange[] {
    const changes = this.#changes;
    this.#changes = [];
    return changes;
  }

  advanceTime(now: EntryContext): void {
    this.#now = now;
    for (const [id, { deadlineMs }] of this.leases) if (deadlineMs <= now.elapsedMs) this.leases.delete(id);
    this.#remove(
      ({ expiresAtMs, deadlineMs, lease }) =>
        (expiresAtMs > 0 && expiresAtMs <= now.timeMs) || (deadlineMs > 0 && deadlineMs <= now.elapsedMs) ||
        (lease > 0 && !this.leases.has(lease)),
      "expired",
    );
  }

  grant(ttlMs: number): void {
    this.leases.set(this.#now.index, { ttlMs, deadlineMs: this.#now.elapsedMs + ttlMs });
  }

  renew(id: number): boolean {
    const lease = this.leases.get(id);
    if (lease !== undefined) lease.deadlineMs = this.#now.elapsedMs + lease.ttlMs;
    return lease !== undefined;
  }

  revoke(id: number): boolean {
    const existed = this.leases.delete(id);
    this.advanceTime(this.#now);
    return existed;
  }

  /** Returns the number of deleted keys. */
  delete(shouldRemove: (entry: ModelEntry) => boolean): number {
    return this.#remove(shouldRemove, "deleted");
  }

  put(database: string, key: string, value: string): void {
    const { index: version } = this.#now;
    this.#set({ database, key, value, version, encoding: "bytes", expiresAtMs: 0, deadlineMs: 0, lease: 0 });
  }

  atomic({ database, fences = [], checks, mutations }: Atomic): Outcome {
    if (fences.some((fence) => this.#findHolder(fence)?.version !== fence.fencingToken)) {
      this.fencedWrites.rejected++;
      return { rejected: "lockNotHeld", mutation: 0 };
    }
    this.fencedWrites.accepted += fences.length;
    const failed = checks.flatMap(({ key, version }, at) =>
      (this.get(database, key.toHex())?.version ?? 0) === version ? [] : [at]
    );
    if (failed.length > 0) return { failed };
    const before = this.entries;
    const changes = this.#changes;
    this.#changes = [];
    let rejected: Outcome | undefined;
    for (const [at, mutation] of mutations.entries()) {
      const rejection = this.#mutate(database, mutation);
      if (rejection === undefined) continue;
      rejected = { rejected: rejection, mutation: at };
      break;
    }
    if (rejected !== undefined) {
      this.entries = before;
      this.#changes = changes;
      return rejected;
    }
    // Intermediate states of a transaction are invisible, so report only each key's final state.
    const existed = ({ key }: ModelChange) =>
      before.some((entry) => entry.database === database && entry.key === key);
    const last = new Map(this.#changes.map((change) => [change.key, change]));
    const seen = [...last.values()].filter((change) => change.kind === "set" || existed(change));
    this.#changes = [...changes, ...seen];
    return { done: before.filter((entry) => this.get(entry.database, entry.key) === undefined).length };
  }

  acquireLock({ database, name, value, lease, wait }: AcquireLock): Outcome {
    const key = encodeTupleKey([database, name]);
    const isHeld = this.#findHolder({ database, name }) !== undefined;
    if (isHeld && !wait) return { lock: "busy" };
    const append = { ...MUTATION_DEFAULTS, kind: "setVersionstamped", key, value, lease } as const;
    const rejection = this.#mutate(LOCK_DATABASE, append);
    if (rejection !== undefined) return { rejected: rejection, mutation: 0 };
    return { lock: isHeld ? "queued" : "acquired" };
  }

  #findHolder({ database, name }: Pick<AcquireLock, "database" | "name">): ModelEntry | undefined {
    const prefix = `${encodeTupleKey([database, name]).toHex()}02`;
    return this.entries.find((entry) => entry.database === LOCK_DATABASE && entry.key.startsWith(prefix));
  }

  /** Returns the reason if the mutation is rejected. */
  #mutate(database: string, mutation: Mutation): string | undefined {
    const { kind, before, expiresAtMs, ttlMs, lease, encoding } = mutation;
    if (kind === "enqueue") return undefined; // changes no key; tests/sim/queue_model.ts checks the deliveries
    const key = mutation.key.toHex();
    if (kind === "delete" || kind === "deleteRange") {
      const shouldRemove = (own: string) =>
        kind === "delete" ? own === key : isInRange(own, key, before.toHex());
      this.delete((entry) => entry.database === database && shouldRemove(entry.key));
      return undefined;
    }
    if (lease > 0 && !this.leases.has(lease)) return "noSuchLease";
    const deadlineMs = ttlMs === 0 ? 0 : this.#now.elapsedMs + ttlMs;
    const value = mutation.value.toHex();
    const entry = {
      database,
      key,
      value,
      encoding,
      version: this.#now.index,
      expiresAtMs,
      deadlineMs,
      lease,
    };
    if (kind === "set") return this.#set(entry);
    if (kind === "setVersionstamped") {
      const stamp = new TextEncoder().encode(formatVersionstamp(this.#now.index));
      return this.#set({ ...entry, key: `${key}02${stamp.toHex()}00` });
    }
    if (kind === "increment" || kind === "touch") throw new Error(`the model has no ${kind} mutation`);
    if (kind !== "update" && encoding !== "u64") return "operandNotU64";
    const old = this.get(database, key);
    if (old === undefined) return this.#set(entry);
    const hasOwnExpiry = expiresAtMs + ttlMs + lease > 0;
    const { expiresAtMs: oldExpiresAtMs, deadlineMs: oldDeadlineMs, lease: oldLease } = old;
    const expiry = hasOwnExpiry
      ? {}
      : { expiresAtMs: oldExpiresAtMs, deadlineMs: oldDeadlineMs, lease: oldLease };
    if (kind === "update") return this.#set({ ...entry, ...expiry });
    if (old.encoding !== "u64") return "notU64";
    return this.#set({ ...entry, ...expiry, value: applyArithmetic(kind, old.value, value) });
  }

  get(database: string, key: string): ModelEntry | undefined {
    return this.entries.find((entry) => entry.database === database && entry.key === key);
  }

  /** Stores an entry and records the change. If the entry has already expired, deletes its key instead. */
  #set(entry: ModelEntry): undefined {
    const isSame = ({ database, key }: ModelEntry) => database === entry.database && key === entry.key;
    if (entry.expiresAtMs > 0 && entry.expiresAtMs <= this.#now.timeMs) {
      this.delete(isSame);
      return;
    }
    const others = this.entries.filter((other) => !isSame(other));
    this.entries = [...others, entry].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
    this.#changes.push({ kind: "set", database: entry.database, key: entry.key, value: entry.value });
  }

  #remove(shouldRemove: (entry: ModelEntry) => boolean, kind: "deleted" | "expired"): number {
    const removed = this.entries.filter(shouldRemove);
    if (removed.length === 0) return 0;
    this.entries = this.entries.filter((entry) => !removed.includes(entry));
    for (const { database, key } of removed) this.#changes.push({ kind, database, key, value: "" });
    return removed.length;
  }
}

/** Reads a range at the given elapsed time, in the format of `serializeEntry`. */
export function readRange(
  entries: readonly ModelEntry[],
  database: string,
  { from, before, limit, reverse, select }: Range,
  elapsedMs: number,
): { serialized: string[]; hasMore: boolean } {
  const found = entries.filter((entry) =>
    entry.database === database && isInRange(entry.key, from.toHex(), before.toHex())
  );
  if (reverse) found.reverse();
  const taken = limit === 0 ? found : found.slice(0, limit);
  const serialized = taken.map(({ key, value, encoding, version, expiresAtMs, deadlineMs, lease }) => {
    const ttlMs = deadlineMs === 0 ? 0 : deadlineMs - elapsedMs;
    return [key, select === "entries" ? value : "", encoding, version, expiresAtMs, ttlMs, lease].join();
  });
  return { serialized, hasMore: taken.length < found.length };
}

/** Serializes an entry for comparison with the model. */
export function serializeEntry(entry: StoredEntry): string {
  const { key, value, encoding, version, expiresAtMs, ttlMs, lease } = entry;
  return [key.toHex(), value.toHex(), encoding, version, expiresAtMs, ttlMs, lease].join();
}

function isInRange(key: string, from: string, before: string): boolean {
  return key >= from && (before === "" || key < before);
}

/** Operands and result are little-endian u64 values in hex. */
function applyArithmetic(kind: "sum" | "min" | "max", a: string, b: string): string {
  const [x = 0n, y = 0n] = [a, b].map((hex) => new BigUint64Array(Uint8Array.fromHex(hex).buffer)[0]);
  const result = kind === "sum" ? x + y : (kind === "min") === (x < y) ? x : y;
  return new Uint8Array(BigUint64Array.of(result).buffer).toHex();
}
