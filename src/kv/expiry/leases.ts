/**
 * Leases. Unless its holder renews it, a lease expires after its TTL in replicated time, along with all
 * attached keys.
 *
 * A lease is removed together with its keys. If many expire together, some wait for a later log entry, but
 * their keys are invisible immediately.
 *
 * @module
 */
import { finalizeHash, type LoggedTime, mixNumber, mixText } from "../../state_machine/mod.ts";
import { Heap, type HeapItem } from "./heap.ts";

/**
 * The most time that an election gives an etcd lease's client to reconnect and renew. gRPC waits up to 144 s
 * between attempts to reconnect.
 */
const MAX_GRACE_MS = 150_000;

/**
 * Records that wall-clock time had reached `timeMs` before it moved back. Keys written before `beforeVersion`
 * that had expired by then stay expired while they wait for removal.
 */
export interface ExpiryCutoff {
  readonly beforeVersion: number;
  readonly timeMs: number;
}

/** The store's time and version, against which expiry is evaluated. */
export interface StoreTime {
  readonly timeMs: number;
  readonly elapsedMs: number;
  /**
   * The points at which the wall clock moved back while expired keys awaited removal, oldest first. Almost
   * always empty.
   */
  readonly cutoffs: readonly ExpiryCutoff[];
  /** The version of the last applied entry: its log index plus the version offset. */
  readonly index: number;
}

/** The owner of a lease that was imported from etcd. No identity has this name. */
export const NO_OWNER = "\0";

export class Lease implements HeapItem {
  heapIndex = 0;
  /** The version at which the lease was granted. */
  readonly id: number;
  /** A second id, chosen by the client as etcd's API allows; 0 if there is none. */
  readonly alias: bigint;
  /** The name of the identity that created the lease; "" if it needed no credentials. */
  readonly owner: string;
  readonly ttlMs: number;
  /** When the lease expires, in the cluster's elapsed time and not in Unix time. */
  expiresAtMs: number;
  /** How far elections have moved `expiresAtMs` since the last renewal. */
  extendedMs = 0;
  /** The version at which the lease was revoked. */
  revokedVersion = Infinity;
  /** The databases with attached keys, sorted. Avoids scanning up to a thousand databases on expiry. */
  databaseNames: readonly string[] = [];
  keyCount = 0;

  constructor(id: number, owner: string, ttlMs: number, expiresAtMs: number, alias = 0n) {
    this.alias = alias;
    this.id = id;
    this.owner = owner;
    this.ttlMs = ttlMs;
    this.expiresAtMs = expiresAtMs;
  }

  attach(database: string): void {
    const index = this.databaseNames.findLastIndex((name) => name < database) + 1;
    this.databaseNames = this.databaseNames.toSpliced(index, 0, database);
  }

  detach(database: string): void {
    this.databaseNames = this.databaseNames.toSpliced(this.databaseNames.indexOf(database), 1);
  }

  isExpired({ elapsedMs, index }: StoreTime): boolean {
    return this.expiresAtMs <= elapsedMs || this.revokedVersion <= index;
  }

  /** When the lease is due for removal; 0 if it was revoked. */
  get dueMs(): number {
    return this.revokedVersion === Infinity ? this.expiresAtMs : 0;
  }
}

export class Leases {
  readonly #byId = new Map<number, Lease>();
  readonly #byAlias = new Map<bigint, Lease>();
  readonly #byDeadline = new Heap<Lease>((a, b) => a.dueMs - b.dueMs || a.id - b.id);
  readonly #countsByOwner = new Map<string, number>();
  #digest = 0;
  /**
   * The Raft term of the last applied entry. It is used to detect elections, which extend only the leases
   * that have an alias (etcd's leases).
   */
  term = 0;

  get count(): number {
    return this.#byId.size;
  }

  /** The sum of the digests of all leases. */
  get digest(): number {
    return this.#digest;
  }

  /** The lease with the earliest deadline. */
  get first(): Lease | undefined {
    return this.#byDeadline.first;
  }

  /** All leases in the order in which they were granted. */
  all(): readonly Lease[] {
    return [...this.#byId.values()];
  }

  /**
   * Lists the unexpired leases as of this call. Only their deadlines and key counts are copied up front, so
   * that a long list can be encoded in slices.
   */
  listActive(now: StoreTime): IteratorObject<{ lease: Lease; expiresAtMs: number; keyCount: number }> {
    const active = this.all().filter((lease) => !lease.isExpired(now));
    const deadlines = active.map(({ expiresAtMs }) => expiresAtMs);
    const keyCounts = active.map(({ keyCount }) => keyCount);
    return active.values().map((lease, at) => ({
      lease,
      expiresAtMs: deadlines[at]!,
      keyCount: keyCounts[at]!,
    }));
  }

  get(id: number): Lease | undefined {
    return this.#byId.get(id);
  }

  get hasAliases(): boolean {
    return this.#byAlias.size > 0;
  }

  getByAlias(alias: bigint): Lease | undefined {
    return this.#byAlias.get(alias);
  }

  countOwnedBy(owner: string): number {
    return this.#countsByOwner.get(owner) ?? 0;
  }

  add(lease: Lease): void {
    this.#countsByOwner.set(lease.owner, this.countOwnedBy(lease.owner) + 1);
    this.#byId.set(lease.id, lease);
    if (lease.alias !== 0n) this.#byAlias.set(lease.alias, lease);
    this.#byDeadline.add(lease);
    this.#digest = (this.#digest + hashLease(lease)) | 0;
  }

  renew(lease: Lease, elapsedMs: number): void {
    lease.extendedMs = 0;
    this.#change(lease, () => lease.expiresAtMs = expiryAfter(elapsedMs, lease.ttlMs));
  }

  /**
   * After an election, extends the leases that have an alias (etcd's leases), so that their clients have time
   * to find the new leader. A lease gets a whole TTL plus the length of the outage, because the clients'
   * backoff grows with the outage. This grace period is at most `MAX_GRACE_MS`, and never starts after the
   * original expiry, so elections cannot keep an abandoned lease alive.
   *
   * @param before the time of the last entry before the election
   */
  *extendAliased(before: LoggedTime, now: LoggedTime): Generator<undefined, void> {
    const outageMs = before.timeMs &&
      Math.max(0, now.timeMs - before.timeMs - (now.elapsedMs - before.elapsedMs));
    for (const lease of this.#byAlias.values()) {
      const originalMs = lease.expiresAtMs - lease.extendedMs;
      const expiresAtMs = expiryAfter(
        Math.min(now.elapsedMs, originalMs),
        Math.min(lease.ttlMs + outageMs, MAX_GRACE_MS),
      );
      if (lease.dueMs > before.elapsedMs && expiresAtMs > lease.expiresAtMs) {
        lease.extendedMs = expiresAtMs - originalMs;
        this.#change(lease, () => lease.expiresAtMs = expiresAtMs);
      }
      yield;
    }
  }

  revoke(lease: Lease, index: number): void {
    this.#change(lease, () => lease.revokedVersion = index);
  }

  remove(lease: Lease): void {
    this.#countsByOwner.set(lease.owner, this.countOwnedBy(lease.owner) - 1);
    this.#byId.delete(lease.id);
    this.#byAlias.delete(lease.alias);
    this.#byDeadline.remove(lease);
    this.#digest = (this.#digest - hashLease(lease)) | 0;
  }

  #change(lease: Lease, change: () => void): void {
    this.#digest = (this.#digest - hashLease(lease)) | 0;
    change();
    this.#byDeadline.update(lease);
    this.#digest = (this.#digest + hashLease(lease)) | 0;
  }
}

/** The time `ttlMs` after `elapsedMs`. It saturates at `MAX_SAFE_INTEGER`, which in practice means never. */
export function expiryAfter(elapsedMs: number, ttlMs: number): number {
  return Math.min(elapsedMs + ttlMs, Number.MAX_SAFE_INTEGER);
}

function hashLease({ id, alias, owner, ttlMs, dueMs }: Lease): number {
  const seed = alias === 0n ? 0 : mixText(0, alias.toString(16));
  return finalizeHash(mixText(mixNumber(mixNumber(mixNumber(seed, id), ttlMs), dueMs), owner));
}
