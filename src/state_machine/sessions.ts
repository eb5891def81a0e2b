/**
 * Client sessions give writes exactly-once semantics (Raft paper, section 8; thesis, 6.3).
 *
 * Suppose that a leader commits an increment and crashes before it responds. The client retries at the next
 * leader, and the log now has the increment twice. Both copies carry the same client id and sequence number.
 * Applying the first caches its result in the client's session, and the second only returns that result.
 * Sessions are replicated state, so this works with any leader, but they cannot keep every result forever.
 *
 * Eviction must be deterministic, so it depends on counts and sizes, never on a clock:
 *
 * - Each write acknowledges responses up to a sequence number, which evicts their results.
 * - Beyond {@linkcode MAX_RESULTS_PER_CLIENT} results, a client's lowest sequence number is evicted.
 * - Beyond {@linkcode MAX_CLIENTS} clients, the least recently used session is evicted.
 * - Beyond {@linkcode MAX_SESSION_BYTES} in total, the writing client loses its oldest results while it
 *   exceeds its fair share; otherwise the least recently used session is evicted. A client that tries to
 *   exhaust the nodes' memory thus loses its own results.
 *
 * Each identity has its own table, and a write only reads, changes or evicts sessions in that table. The last
 * two limits apply to the sum of all tables, but an identity below its fair share may exceed them: otherwise
 * the first identity to reach a limit would leave the others without deduplication
 * (docs/internals/design/client.md).
 *
 * A different command that reuses a sequence number is rejected. A retry whose result was evicted is not
 * reapplied and returns `stale`, as does a write from an unknown client that has already acknowledged a
 * response.
 *
 * A session also keeps its **ordered** writes in order. Such a write names its predecessor (`after`), and is
 * applied only once that one or a later one has been. From then on, no ordered write with a lower sequence
 * number is applied, so a write that its client has given up takes effect in its place or never.
 *
 * Known limitation: a write sent before the client's first response can be redelivered after the session is
 * evicted. It is then reapplied and creates a new session, in which retries of the client's later writes are
 * reapplied too.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";
import { byteStringEquals, fromByteString, toByteString } from "./byte_strings.ts";
import { mixNumber } from "./digests.ts";
import { ResultCache } from "./result_cache.ts";
import { ownerName, type SessionFields } from "./logged_command.ts";
import { UNFINISHED } from "./slicer.ts";
import type { Principal } from "./state_machine.ts";

export const MAX_CLIENTS = 65_536;
export const MAX_RESULTS_PER_CLIENT = 1_024;

/** Memory limit for the cached results of all clients. */
const MAX_SESSION_BYTES = 64 * 1024 * 1024;
/** Accounting overhead per result. Must be the same on all nodes, or they would evict different results. */
const RESULT_OVERHEAD_BYTES = 128;
/**
 * Each identity is guaranteed an equal share of the session limits, but at least one part in this many, so
 * that a share stays useful with many identities.
 */
const MAX_SHARES = 64;

export type WriteResult =
  | AppliedWrite
  /** Not applied: the client already used this sequence number for a different write, applied at `index`. */
  | { readonly kind: "conflict"; readonly index: number }
  /** Not applied now: its result has been evicted, or a later ordered write has taken effect without it. */
  | { readonly kind: "stale" }
  /** Not applied: the write is ordered, and its predecessor has not been applied yet. */
  | { readonly kind: "early" }
  | PutOff;

/**
 * Not applied yet: the write is ordered, and has only done a part of the work that must precede it. Its
 * successors are `early` until it has been sent again and applied, or given up.
 */
export interface PutOff {
  readonly kind: "putOff";
}

/**
 * A write applied at `index`. `digest` is the command's int32 hash, which distinguishes retries from other
 * writes.
 */
export interface AppliedWrite {
  readonly kind: "done";
  readonly index: number;
  readonly digest: number;
  readonly result: Uint8Array;
}

/** The compact form of an applied write. */
export interface CachedResult {
  readonly index: number;
  readonly digest: number;
  /**
   * The command's result, with one character per byte. A Uint8Array would take 200 B more and could pin a
   * larger buffer.
   */
  readonly result: string;
}

export interface Session {
  /** The name of the identity that created it. */
  readonly owner: string;
  /** Results up to and including this sequence number have been evicted. */
  evictedUpTo: number;
  /** The sequence number of the last ordered write that was applied, or 0. */
  orderedUpTo: number;
  readonly results: ResultCache<CachedResult>;
  /** Memory charged for the results. */
  bytes: number;
  /**
   * The value of the snapshot counter when this object was created. If the counter has advanced since, a
   * snapshot may refer to the session, so it is copied before it is changed.
   */
  readonly epoch: number;
}

/**
 * The limits beyond which sessions and cached results are evicted. They must be the same on every node,
 * because eviction changes the replicated state.
 */
export interface SessionLimits {
  readonly maxClients: number;
  readonly maxResultsPerClient: number;
  readonly maxBytes: number;
}

/** An element of the LRU list. */
interface Client {
  readonly name: string;
  readonly table: SessionTable;
  session: Session;
  older: Client | undefined;
  newer: Client | undefined;
}

export interface SessionWrite extends SessionFields {
  /** The hash of the command. */
  readonly digest: number;
  readonly principal?: Principal | undefined;
}

/** The sessions of one identity, in least recently used order. */
class SessionTable {
  readonly clients = new Map<string, Client>();
  oldest: Client | undefined;
  newest: Client | undefined;
  /** Memory charged for this table's results. */
  bytes = 0;

  /** Finds a client and marks it as most recently used. Consecutive writes of one client need no lookup. */
  touch(clientId: Uint8Array): Client | undefined {
    if (this.newest !== undefined && byteStringEquals(this.newest.name, clientId)) return this.newest;
    const client = this.clients.get(toByteString(clientId));
    if (client === undefined) return undefined;
    this.#unlink(client);
    this.#append(client);
    return client;
  }

  add(client: Client): void {
    this.clients.set(client.name, client);
    this.#append(client);
  }

  delete(client: Client): void {
    this.clients.delete(client.name);
    this.#unlink(client);
  }

  #append(client: Client): void {
    client.older = this.newest;
    client.newer = undefined;
    if (this.newest === undefined) this.oldest = client;
    else this.newest.newer = client;
    this.newest = client;
  }

  #unlink({ older, newer }: Client): void {
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.newest = older;
    else newer.older = older;
  }
}

export class Sessions {
  deduplicatedCount = 0;
  /**
   * The session tables, by owner. No table is ever empty, so a snapshot restores the same tables in the same
   * order.
   */
  readonly #tables = new Map<string, SessionTable>();
  readonly #limits: SessionLimits;
  #clientCount = 0;
  /** Memory charged for all results. */
  #bytes = 0;
  /** Incremented by each snapshot. Sessions from earlier epochs are copy-on-write. */
  #epoch = 0;

  constructor(limits: Partial<SessionLimits> = {}) {
    this.#limits = {
      maxClients: MAX_CLIENTS,
      maxResultsPerClient: MAX_RESULTS_PER_CLIENT,
      maxBytes: MAX_SESSION_BYTES,
      ...limits,
    };
  }

  get clientCount(): number {
    return this.#clientCount;
  }

  /**
   * Returns a copy-on-write view of all sessions, by owner and then in LRU order. Costs two references per
   * client.
   */
  snapshot(): Iterable<readonly [string, Session]> {
    this.#epoch++;
    // Parallel arrays, because allocating 65,536 tuples would block the apply loop for several milliseconds.
    const names: string[] = [];
    const sessions: Session[] = [];
    for (const { oldest } of this.#tables.values()) {
      for (let client = oldest; client !== undefined; client = client.newer) {
        names.push(client.name);
        sessions.push(client.session);
      }
    }
    return (function* () {
      for (const [i, session] of sessions.entries()) yield [names[i] ?? "", session] as const;
    })();
  }

  /** Loads a session from a snapshot as the most recently used. Returns false for a duplicate client. */
  restore(name: string, session: Session): boolean {
    if (this.#tables.get(session.owner)?.clients.has(name)) return false;
    this.#add(name, session);
    return true;
  }

  clear(): void {
    this.#tables.clear();
    this.#clientCount = 0;
    this.#bytes = 0;
  }

  /** Runs `execute` and caches its result, unless the write is out of order or may be a duplicate. */
  once<Write extends SessionWrite>(
    write: Write,
    execute: (write: Write) => AppliedWrite | PutOff,
  ): WriteResult {
    const owner = ownerName(write.principal);
    const client = this.#tables.get(owner)?.touch(write.clientId) ?? this.#newClient(owner, write);
    if (client === undefined) return { kind: write.acknowledgedUpTo > 0 ? "stale" : "early" };

    const { session, table } = client;
    const known = session.results.get(write.sequence);
    if (known !== undefined) {
      this.deduplicatedCount++;
      return resultOfRetry(known, write);
    }
    if (write.sequence <= session.evictedUpTo) return { kind: "stale" };
    if (write.after !== undefined) {
      if (write.sequence <= session.orderedUpTo) return { kind: "stale" };
      if (write.after > session.orderedUpTo) return { kind: "early" };
    }
    const result = execute(write);
    // A paused command has no result to cache yet. The caller repeats this call once the command has
    // finished.
    if (result.kind === "putOff" || result.result === UNFINISHED) return result;
    const bytesBefore = table.bytes;
    const mutable = this.#mutableSession(client);
    const cached = toCachedResult(result);
    if (write.after !== undefined) mutable.orderedUpTo = write.sequence;
    mutable.results.add(write.sequence, cached);
    mutable.bytes += cachedResultBytes(cached);
    this.#count(table, cachedResultBytes(cached));
    this.#evictResults(client, write.acknowledgedUpTo);
    if (this.#bytes > this.#limits.maxBytes) this.#reclaimBytes(client, bytesBefore);
    return result;
  }

  /** Returns the client's session for modification, copying it first if a snapshot may reference it. */
  #mutableSession(client: Client): Session {
    const { session } = client;
    if (session.epoch === this.#epoch) return session;
    const { owner, evictedUpTo, orderedUpTo, bytes } = session;
    const results = session.results.copy();
    return client.session = { owner, evictedUpTo, orderedUpTo, results, bytes, epoch: this.#epoch };
  }

  #count(table: SessionTable, bytes: number): void {
    table.bytes += bytes;
    this.#bytes += bytes;
  }

  #add(name: string, session: Session): Client {
    const table = this.#tables.getOrInsertComputed(session.owner, () => new SessionTable());
    const client: Client = { name, table, session, older: undefined, newer: undefined };
    table.add(client);
    this.#clientCount++;
    this.#count(table, session.bytes);
    return client;
  }

  /** The part of a limit that each identity may use, whatever the others use. */
  #guaranteed(limit: number): number {
    return limit / Math.min(this.#tables.size, MAX_SHARES);
  }

  #evictOldest(table: SessionTable): void {
    const { oldest, newest } = table;
    if (oldest === undefined || oldest === newest) return;
    table.delete(oldest);
    this.#clientCount--;
    this.#count(table, -oldest.session.bytes);
  }

  #evictResults(client: Client, acknowledgedUpTo: number): void {
    const { session } = client;
    while (session.results.lowest <= acknowledgedUpTo) this.#evictLowest(client);
    session.evictedUpTo = Math.max(session.evictedUpTo, acknowledgedUpTo);
    if (session.results.size > this.#limits.maxResultsPerClient) this.#evictLowest(client);
  }

  /**
   * Frees memory in the table of the client that just wrote, keeping at least one of that client's results.
   * The table never has to shrink below `bytesBefore`, its size before the write: it must not pay for the
   * growth of other identities.
   */
  #reclaimBytes(client: Client, bytesBefore: number): void {
    const { session, table } = client;
    const { maxBytes } = this.#limits;
    const availableBytes = maxBytes - (this.#bytes - table.bytes);
    const budgetBytes = Math.max(availableBytes, this.#guaranteed(maxBytes), bytesBefore);
    while (table.bytes > budgetBytes) {
      const exceedsFairShare = session.bytes * table.clients.size > budgetBytes;
      if (exceedsFairShare && session.results.size > 1) this.#evictLowest(client);
      else if (table.clients.size > 1) this.#evictOldest(table);
      else return;
    }
  }

  #evictLowest({ session, table }: Client): void {
    const { lowest } = session.results;
    const result = session.results.shift();
    if (result === undefined) return;
    session.evictedUpTo = Math.max(session.evictedUpTo, lowest);
    session.bytes -= cachedResultBytes(result);
    this.#count(table, -cachedResultBytes(result));
  }

  /**
   * Creates a session for an unknown client. Returns undefined if the client has already acknowledged
   * responses, because its session must then have been evicted, or if the write must follow another.
   */
  #newClient(owner: string, { clientId, acknowledgedUpTo, after = 0 }: SessionFields): Client | undefined {
    if (acknowledgedUpTo > 0 || after > 0) return undefined;
    const session: Session = {
      owner,
      evictedUpTo: 0,
      orderedUpTo: 0,
      results: new ResultCache(),
      bytes: 0,
      epoch: this.#epoch,
    };
    const client = this.#add(toByteString(clientId), session);
    const { maxClients } = this.#limits;
    if (this.#clientCount > maxClients && client.table.clients.size > this.#guaranteed(maxClients)) {
      this.#evictOldest(client.table);
    }
    return client;
  }
}

export function cachedResultBytes({ result }: CachedResult): number {
  return RESULT_OVERHEAD_BYTES + result.length;
}

export function toCachedResult({ index, digest, result }: Omit<AppliedWrite, "kind">): CachedResult {
  return { index, digest, result: result.length === 0 ? "" : toByteString(result) };
}

/**
 * Returns the cached result for a retry, or a conflict if the command differs. A different command with the
 * same sequence number must not be reported as applied.
 */
function resultOfRetry(known: CachedResult, write: SessionWrite): WriteResult {
  const { index, digest } = known;
  if (digest !== (write.digest | 0)) return { kind: "conflict", index };
  return { kind: "done", index, digest, result: fromByteString(known.result) };
}

/** Extends a log digest with a write's result. */
export function mixResult(logDigest: number, result: WriteResult): number {
  switch (result.kind) {
    case "done": {
      const digest = mixNumber(logDigest, result.index * 4);
      return result.result.length === 0 ? digest : mixNumber(digest, crc32(result.result) + 1);
    }
    case "stale":
      return mixNumber(logDigest, 3);
    case "conflict":
      return mixNumber(logDigest, 11);
    case "early":
      return mixNumber(logDigest, 7);
    case "putOff":
      return mixNumber(logDigest, 15);
  }
}
