/**
 * Typed key-value store requests on top of the byte-oriented `RpcClient`.
 *
 * @module
 */
import {
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteArena,
  ByteReader,
  ByteWriter,
  type Codec,
  DATABASE_REPORT,
  type DatabaseReport,
  KEY_VALUE_NAME,
  LEASE_REPORT,
  type LeaseReport,
  MAX_RANGES,
  PackraftError,
  type Range,
  type Read,
  READ_RESULT,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  type StoredEntry,
  type StoreQueries,
  type Watch,
  WATCH_EVENTS,
  type WatchEvents,
} from "../../packraft/mod.ts";
import type { RpcClient } from "../client/client.ts";
import { clientClosed, ProtocolError, RequestError } from "./errors.ts";
import type { CallOptions, ReadOptions, StateMachineCallOptions } from "../client/options.ts";
import type { QueryResult } from "./read_results.ts";
import type { ResponseStream, StreamOptions } from "../client/routing/page_stream.ts";
import type { ClientPlatform } from "../client/transport/platform.ts";

/** One page of a read. */
export interface RangePage {
  /** The index of the range in the request. */
  readonly range: number;
  readonly entries: readonly StoredEntry[];
  /** The running total of keys in the range. */
  readonly count: number;
  /** Whether the limit truncated the range. */
  readonly hasMore: boolean;
}

/** All ranges of a read, at a single store version. */
export interface ReadResult {
  readonly version: number;
  /** In request order. */
  readonly ranges: readonly Omit<RangePage, "range">[];
}

export interface WriteResult {
  readonly version: number;
  readonly result: AtomicResult;
}

/** One decoded subscription response. */
export interface WatchResponse {
  /** Oldest first. */
  readonly events: readonly WatchEvents[];
  /** All events up to this version have been delivered; 0 if more are pending. */
  readonly progressVersion: number;
}

/** The first byte of everything but a plain put, which starts with its nonzero key length. */
const COMMAND_MARKER = 0;

const MAX_CONCURRENT_READS = 100;

/** Short, because the lease expires anyway, but long enough to try another node if the leader does not respond. */
const REVOKE_TIMEOUT_MS = 3_000;

/**
 * Encodes the commands and queries of the key-value store.
 *
 * @internal
 */
export class StoreCalls {
  /** The underlying RPC client. */
  readonly client: RpcClient;
  /** The clock and random source. */
  readonly platform: ClientPlatform;
  /** The lease ids of the locks that this client holds or waits for. `close()` revokes them. */
  readonly lockLeases: Set<number> = new Set();
  readonly #closing = new AbortController();
  #releasing: Promise<void> | undefined;

  /** `platform` must be the one that `client` uses. */
  constructor(client: RpcClient, platform: ClientPlatform) {
    this.client = client;
    this.platform = platform;
  }

  /** The number of configured servers. */
  get serverCount(): number {
    return this.client.serverCount;
  }

  /** Aborted when the client is closed. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Closes the client immediately. Resolves when its locks are released, or the attempt has timed out. */
  close(): Promise<void> {
    // The revocations are sent asynchronously, so lock holders see the abort first.
    this.#releasing ??= this.#releaseLocks();
    this.#closing.abort(clientClosed());
    this.client.close();
    return this.#releasing;
  }

  /** Revokes a lease on a best-effort basis. Never rejects. */
  async revokeLease(lease: number): Promise<void> {
    try {
      await this.command("revokeLease", { lease }, { timeoutMs: REVOKE_TIMEOUT_MS });
    } catch {
      // The lease will expire.
    }
    this.lockLeases.delete(lease);
  }

  /** Uses a second client: keeping this one open would let it retry pending writes after their lock is released. */
  async #releaseLocks(): Promise<void> {
    if (this.lockLeases.size === 0) return;
    const calls = new StoreCalls(this.client.clone(), this.platform);
    await Promise.all([...this.lockLeases].map((lease) => calls.revokeLease(lease)));
    await calls.close();
  }

  /** Commits a transaction exactly once. */
  write(atomic: Atomic, options?: CallOptions): Promise<WriteResult> {
    return this.command("atomic", atomic, options);
  }

  /** Sends a command that returns an `AtomicResult`. */
  async command<Name extends Exclude<keyof StoreCommands, "delete">>(
    name: Name,
    fields: StoreCommands[Name],
    options?: CallOptions & { readonly urgent?: boolean; readonly requestId?: Uint8Array | undefined },
  ): Promise<WriteResult> {
    const { result, index } = await this.submit(name, fields, options);
    return { version: index, result: decodeResult(ATOMIC_RESULT, result) };
  }

  /** Sends a command and returns its encoded result. */
  submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    options?: CallOptions & { readonly urgent?: boolean },
  ): Promise<{ result: Uint8Array; index: number }> {
    const { number } = STORE_COMMANDS[name];
    const schema = STORE_COMMANDS[name].schema as unknown as Codec<typeof fields>;
    const bytes = ARENA.copy(encodeRequest(number, schema, fields));
    return this.client.submit(bytes, forStore(options));
  }

  /** Sends a query and returns its encoded results. */
  query<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options?: ReadOptions,
  ): Promise<QueryResult> {
    return this.client.query(encodeQuery(name, fields), forStore(options));
  }

  /** Like `query()`, but yields the results as they arrive. */
  queryStream<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options?: ReadOptions,
  ): AsyncGenerator<QueryResult, void> {
    return this.client.queryStream(encodeQuery(name, fields), forStore(options));
  }

  /** Reads several ranges at a single point in time. */
  async read(read: Read, options?: CallOptions & { readonly stale?: boolean }): Promise<ReadResult> {
    const ranges = read.ranges.map(() => ({ entries: [] as StoredEntry[], count: 0, hasMore: false }));
    const { results, appliedIndex } = await this.query("read", read, options);
    for (const result of results) {
      const { range, entries, count, hasMore } = decodeResult(READ_RESULT, result);
      const read = ranges[range];
      if (read === undefined) continue;
      read.entries.push(...entries);
      read.count = count;
      read.hasMore = hasMore;
    }
    return { version: appliedIndex, ranges };
  }

  /** Reads any number of whole ranges, `MAX_RANGES` per request. `version` is that of the oldest response. */
  async readMany(
    database: string,
    bounds: readonly Pick<Range, "from" | "before">[],
    options?: ReadOptions,
  ): Promise<ReadResult> {
    const unread = bounds.map((range): Range => ({ ...range, limit: 0, reverse: false, select: "entries" }));
    const results: ReadResult[] = [];
    for (let at = 0; at < unread.length;) {
      const reads: Promise<ReadResult>[] = [];
      for (; at < unread.length && reads.length < MAX_CONCURRENT_READS; at += MAX_RANGES) {
        reads.push(this.read({ database, ranges: unread.slice(at, at + MAX_RANGES) }, options));
      }
      results.push(...await Promise.all(reads));
    }
    return {
      version: results.reduce((oldest, { version }) => Math.min(oldest, version), Infinity),
      ranges: results.flatMap(({ ranges }) => ranges),
    };
  }

  /** Like `read()`, but yields pages as they arrive. Throws if the node fails before the last one. */
  async *readStream(
    read: Read,
    options?: ReadOptions,
  ): AsyncGenerator<RangePage & { readonly version: number }, void> {
    for await (const { results, appliedIndex } of this.queryStream("read", read, options)) {
      for (const result of results) {
        yield { ...decodeResult(READ_RESULT, result), version: appliedIndex };
      }
    }
  }

  /** Streams events from one node. Throws if it fails; the caller can resume on another. */
  subscribe(watch: Watch, options?: StreamOptions): ResponseStream<WatchResponse> {
    return this.client.openSubscription(encodeQuery("watch", watch), forStore(options), decodeWatchResponse);
  }

  /** Lists all databases, including internal ones. */
  async databases(options?: CallOptions): Promise<DatabaseReport[]> {
    const { results } = await this.query("databases", {}, options);
    return results.map((result) => decodeResult(DATABASE_REPORT, result));
  }

  /** Lists all leases, oldest first. Needs the admin role. */
  async leases(options?: CallOptions): Promise<LeaseReport[]> {
    const { results } = await this.query("leases", {}, options);
    return results.map((result) => decodeResult(LEASE_REPORT, result));
  }

  /** Returns the current store version. Every later write has a greater one. */
  async version(options?: ReadOptions): Promise<number> {
    const { version } = await this.read({ database: "", ranges: [] }, options);
    return version;
  }
}

/** Names the state machine, so that a custom one rejects the request instead of misinterpreting it. */
function forStore<Options extends CallOptions>(
  options: Options | undefined,
): Partial<Options> & StateMachineCallOptions {
  return { ...options, machine: KEY_VALUE_NAME } as Partial<Options> & StateMachineCallOptions;
}

function decodeWatchResponse(events: readonly Uint8Array[], progressVersion: number): WatchResponse {
  return { events: events.map((event) => decodeResult(WATCH_EVENTS, event)), progressVersion };
}

export function decodeResult<T>(codec: Pick<Codec<T>, "read">, result: Uint8Array): T {
  try {
    return codec.read(new ByteReader(result));
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    throw new ProtocolError(`invalid key-value store response: ${error.message}`);
  }
}

export function encodeQuery<Name extends keyof StoreQueries>(
  name: Name,
  fields: StoreQueries[Name],
): Uint8Array {
  const { number } = STORE_QUERIES[name];
  return encodeRequest(number, STORE_QUERIES[name].schema as unknown as Codec<typeof fields>, fields).slice();
}

/** Shared, because allocating a buffer per write would cost more than the encoding. */
const WRITER = new ByteWriter();
/** For commands, which are short-lived. A watch's query would pin a whole arena block. */
const ARENA = new ByteArena();

/** Valid until the next call. */
function encodeRequest<T>(opcode: number, codec: Codec<T>, fields: T): Uint8Array {
  WRITER.reset();
  WRITER.u8(COMMAND_MARKER);
  WRITER.u8(opcode);
  try {
    codec.write(WRITER, fields);
  } catch (error) {
    throw error instanceof PackraftError ? new RequestError(error.message) : error;
  }
  return WRITER.view();
}
