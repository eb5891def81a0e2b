/**
 * Exactly once: the results of clients' writes, kept in the replicated state, so that a retry is answered
 * with what happened the first time, on whichever node leads by then (section 8; thesis, 6.3).
 *
 * Every node applies the same entries in the same order, so every node keeps and forgets the same results. What
 * is kept is bounded by counts alone, never by a clock:
 *
 * - a client says with each write up to which sequence it holds all answers; those results are forgotten;
 * - a client has at most {@linkcode MAX_RESULTS_PER_CLIENT} results: the lowest sequence is forgotten first;
 * - there are at most {@linkcode MAX_CLIENTS} clients: the one that has not written for longest is forgotten;
 * - all results together take at most {@linkcode MAX_SESSION_BYTES}: if they take more, the client that writes loses
 *   its lowest results as long as it has more than its share. Otherwise the client that has not written for longest is
 *   forgotten. With the two other bounds alone, anybody could fill the memory of every node. With this one, a client
 *   that tries loses its own results.
 *
 * Each identity has its own table, and a write only ever reads, changes or evicts sessions in that table. The last two
 * limits apply to the sum of all tables, but an identity below its equal share may exceed them: otherwise the first
 * identity to reach a limit would leave the others without deduplication (docs/internals/design/client.md).
 *
 * A sequence belongs to one write: another one that comes with it is refused, never answered with the first one's result.
 *
 * A write whose result has been forgotten is not applied again but answered `stale`. A client that is not known
 * (any more) is taken for a new one only if it says that it has no answers yet: one that has some was forgotten.
 * What remains possible: a write that a client sent before its first answer arrives again when the client is forgotten.
 * It is applied again, and makes a new session. Then retries of that client's later writes are applied again too.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";
import { bytesOfName, isNameOf, nameOfBytes } from "./byte_strings.ts";
import { mixed } from "./digests.ts";
import { KeptResults } from "./result_cache.ts";
import { ownerName, type SessionFields } from "./logged_command.ts";
import type { Principal } from "./state_machine.ts";

/** How many clients' results are kept. */
export const MAX_CLIENTS = 65_536;
/** How many results of one client are kept. */
export const MAX_RESULTS_PER_CLIENT = 1_024;

/** How much all results may take, of all clients together. */
export const MAX_SESSION_BYTES = 64 * 1024 * 1024;
/**
 * What a result counts for besides its bytes. This number is part of the replicated rule: nodes with another one would
 * forget other results.
 */
const RESULT_OVERHEAD_BYTES = 128;
/** The limits are split into at most this many shares, so that a share stays useful with many identities. */
const MAX_SHARES = 64;

/** What became of a write. */
export type WriteResult =
  /** It was done by the entry at `index`, and `result` is what the machine said. */
  | Done
  /** The client has given the same sequence to another write, which the entry at `index` did; nothing was done now. */
  | { readonly kind: "taken"; readonly index: number }
  /** The result of this sequence is not kept any more; nothing was done now. */
  | { readonly kind: "stale" }
  /** The entry holds no write that this version understands; nothing was done, here or on any node. */
  | { readonly kind: "invalid" };

/** What a write has done. `digest` is that of its command, as 32 bits with a sign: it tells a retry from another write. */
export interface Done {
  readonly kind: "done";
  readonly index: number;
  readonly digest: number;
  readonly result: Uint8Array;
}

/** The same, in the form that takes least memory. */
export interface Kept {
  readonly index: number;
  readonly digest: number;
  /** One character for each byte. An array of bytes would take 200 B more, and could be a view of a larger buffer. */
  readonly result: string;
}

/** What is known of one client. */
export interface Session {
  /** The name of the identity that created it. */
  readonly owner: string;
  /** All sequences up to this one are forgotten. */
  forgottenUpTo: number;
  readonly results: KeptResults<Kept>;
  /** The memory that the results take. */
  bytes: number;
  /** How many times the sessions had been captured when this object was made. */
  readonly epoch: number;
}

/** How much is kept. Equal on every node of a cluster: the limits are part of the replicated rule. */
export interface SessionLimits {
  readonly maxClients: number;
  readonly maxResultsPerClient: number;
  readonly maxBytes: number;
}

/** A client in the order of the last writes. */
interface Client {
  readonly name: string;
  readonly table: SessionTable;
  session: Session;
  /** Who wrote last before this one, and after. */
  older: Client | undefined;
  newer: Client | undefined;
}

/** What the sessions need to know of a write. */
export interface SessionWrite extends SessionFields {
  /** The digest of its command. */
  readonly digest: number;
  readonly principal?: Principal | undefined;
}

/** The sessions of one identity, in least recently used order. */
class SessionTable {
  readonly clients = new Map<string, Client>();
  oldest: Client | undefined;
  newest: Client | undefined;
  /** The memory that their results take. */
  bytes = 0;

  /** Finds a client and marks it as most recently used. Consecutive writes of one client need no lookup. */
  touch(clientId: Uint8Array): Client | undefined {
    if (this.newest !== undefined && isNameOf(this.newest.name, clientId)) return this.newest;
    const client = this.clients.get(nameOfBytes(clientId));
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
  /** How many retries of finished writes have come. */
  repeatedCount = 0;
  /** By owner. No table is ever empty, so a snapshot restores the same tables in the same order. */
  readonly #tables = new Map<string, SessionTable>();
  readonly #limits: SessionLimits;
  #clientCount = 0;
  /** The memory that all results take. */
  #bytes = 0;
  /** Counts captures: a session of an earlier epoch is copied before it is changed, as a capture may see it. */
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
   * All sessions as they are now, whatever is written later, by owner and then by last write. It takes two references
   * for each client; what a session holds is copied only if it is written to.
   */
  capture(): Iterable<readonly [string, Session]> {
    this.#epoch++;
    // Two arrays, not one of pairs: 65,536 small objects would take several milliseconds, in which nothing is applied.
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

  /** Takes in a session of a snapshot, as the one that wrote last. Returns false if the client has one already. */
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

  /**
   * Runs `execute` if this write of this client has not been applied before, keeps its result, and returns it;
   * otherwise returns what is known of the first time.
   */
  once<Write extends SessionWrite>(write: Write, execute: (write: Write) => Done): WriteResult {
    const owner = ownerName(write.principal);
    const client = this.#tables.get(owner)?.touch(write.clientId) ?? this.#newClient(owner, write);
    if (client === undefined) return { kind: "stale" };

    const { session, table } = client;
    const known = session.results.get(write.sequence);
    if (known !== undefined) {
      this.repeatedCount++;
      return resultOfRetry(known, write);
    }
    if (write.sequence <= session.forgottenUpTo) return { kind: "stale" };
    const result = execute(write);
    const bytesBefore = table.bytes;
    const own = this.#ownOf(client);
    const kept = keptOf(result);
    own.results.add(write.sequence, kept);
    own.bytes += bytesOf(kept);
    this.#count(table, bytesOf(kept));
    this.#forgetResults(client, write.answeredUpTo);
    if (this.#bytes > this.#limits.maxBytes) this.#reclaimBytes(client, bytesBefore);
    return result;
  }

  /** The session to be changed: a copy, if a capture may see this one. */
  #ownOf(client: Client): Session {
    const { owner, forgottenUpTo, results, bytes, epoch } = client.session;
    if (epoch === this.#epoch) return client.session;
    return client.session = { owner, forgottenUpTo, results: results.copy(), bytes, epoch: this.#epoch };
  }

  #count(table: SessionTable, bytes: number): void {
    table.bytes += bytes;
    this.#bytes += bytes;
  }

  #add(name: string, session: Session): Client {
    let table = this.#tables.get(session.owner);
    if (table === undefined) this.#tables.set(session.owner, table = new SessionTable());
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

  #forgetResults(client: Client, answeredUpTo: number): void {
    const { session } = client;
    while (session.results.lowest <= answeredUpTo) this.#forgetLowest(client);
    session.forgottenUpTo = Math.max(session.forgottenUpTo, answeredUpTo);
    if (session.results.size > this.#limits.maxResultsPerClient) this.#forgetLowest(client);
  }

  /**
   * Frees memory in the table of the client that just wrote, keeping at least one of its results. The table only has to
   * return to `bytesBefore`: it must not pay for the growth of other identities.
   */
  #reclaimBytes(client: Client, bytesBefore: number): void {
    const { session, table } = client;
    const { maxBytes } = this.#limits;
    const availableBytes = maxBytes - (this.#bytes - table.bytes);
    const budgetBytes = Math.max(availableBytes, this.#guaranteed(maxBytes), bytesBefore);
    while (table.bytes > budgetBytes) {
      const hasMoreThanItsShare = session.bytes * table.clients.size > budgetBytes;
      if (hasMoreThanItsShare && session.results.size > 1) this.#forgetLowest(client);
      else if (table.clients.size > 1) this.#evictOldest(table);
      else return;
    }
  }

  #forgetLowest({ session, table }: Client): void {
    const { lowest } = session.results;
    const result = session.results.shift();
    if (result === undefined) return;
    session.forgottenUpTo = Math.max(session.forgottenUpTo, lowest);
    session.bytes -= bytesOf(result);
    this.#count(table, -bytesOf(result));
  }

  /** A client that holds answers already is not new: it has been forgotten. */
  #newClient(owner: string, { clientId, answeredUpTo }: SessionFields): Client | undefined {
    if (answeredUpTo > 0) return undefined;
    const session: Session = {
      owner,
      forgottenUpTo: 0,
      results: new KeptResults(),
      bytes: 0,
      epoch: this.#epoch,
    };
    const client = this.#add(nameOfBytes(clientId), session);
    const { maxClients } = this.#limits;
    if (this.#clientCount > maxClients && client.table.clients.size > this.#guaranteed(maxClients)) {
      this.#evictOldest(client.table);
    }
    return client;
  }
}

/** The memory that a kept result takes. */
export function bytesOf({ result }: Kept): number {
  return RESULT_OVERHEAD_BYTES + result.length;
}

export function keptOf({ index, digest, result }: Omit<Done, "kind">): Kept {
  return { index, digest, result: result.length === 0 ? "" : nameOfBytes(result) };
}

/** "Done" would be a lie for any write but the one that was done. */
function resultOfRetry(known: Kept, write: SessionWrite): WriteResult {
  const { index, digest } = known;
  if (digest !== (write.digest | 0)) return { kind: "taken", index };
  return { kind: "done", index, digest, result: bytesOfName(known.result) };
}

/** Different for different results of one entry, and hardly ever equal for two. */
export function digestWithResult(history: number, result: WriteResult): number {
  switch (result.kind) {
    case "done": {
      const digest = mixed(history, result.index * 4);
      return result.result.length === 0 ? digest : mixed(digest, crc32(result.result) + 1);
    }
    case "stale":
      return mixed(history, 3);
    case "taken":
      return mixed(history, 11);
    case "invalid":
      return mixed(history, 7);
  }
}
