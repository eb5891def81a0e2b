/**
 * Typed key-value store requests, and their encoding.
 *
 * @module
 */
import {
  type AcquireLock,
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteArena,
  ByteReader,
  ByteWriter,
  type Codec,
  DATABASE_REPORT,
  type DatabaseReport,
  DENIED_KEY,
  type Duplicate,
  DUPLICATES,
  type HistoryEntry,
  LEASE_REPORT,
  type LeaseReport,
  LOCK_RESULT,
  type LockResult,
  MAX_RANGES,
  MAX_READ_KEY_BYTES,
  MAX_READ_KEYS,
  PackraftError,
  type Range,
  type Read,
  READ_RESULT,
  type ReadMany,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  type StoredEntry,
  type StoreQueries,
  type WatchEvents,
} from "../../packraft/mod.ts";
import { ProtocolError, RequestError } from "./errors.ts";
import { keyBounds } from "./keys.ts";
import { toKeyError, toRejectedError } from "./rejections.ts";
import { type CallOptions, type ReadOptions, type WriteOptions } from "./validation.ts";
import type { QueryResult } from "./read_results.ts";

/** One page of a read. */
export interface RangePage {
  /** The index of the range in the request. */
  readonly range: number;
  readonly entries: readonly StoredEntry[];
  /** The number of keys counted in the range so far, up to and including this page. */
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

export interface StreamedReadOptions extends ReadOptions {
  /** The client stops reading from the node while this many bytes are unconsumed. Default: no limit. */
  readonly maxBufferedBytes?: number | undefined;
  /** Gets a function to call for each consumed item, or the node gives up once reading has stopped. */
  readonly onOpen?: ((reportProgress: () => void) => void) | undefined;
  /**
   * Whether the caller starts again if the response is interrupted, so that a silent node is left quickly.
   * Otherwise each page may take `timeoutMs`, since no other node can continue the response.
   */
  readonly restartable?: boolean | undefined;
}

export interface SubmitOptions extends CallOptions {
  /** Skips the queue of writes that wait for the session's window. For keepalives. Implies `unordered`. */
  readonly urgent?: boolean;
  /**
   * Exempts the write from the order of a client's calls: it neither waits for earlier writes nor holds up
   * later ones. For a write that follows a read, and so has no place in that order.
   */
  readonly unordered?: boolean | undefined;
  /**
   * A 16-byte client id for a session of which this is the only write. Any client with the same identity can
   * then retry the write with this id. Retries are deduplicated until the cluster evicts the session.
   */
  readonly requestId?: Uint8Array | undefined;
}

/** The arguments of `AtomicOperation.complete()`. */
export interface Completion {
  readonly job: unknown;
  readonly result?: unknown;
}

export interface SubmitResult {
  readonly result: Uint8Array;
  readonly index: number;
  /** The encoded jobs that the command has claimed, if the response carried them. */
  readonly messages?: readonly Uint8Array[];
}

export interface WriteResult {
  readonly version: number;
  readonly result: AtomicResult;
  /** The enqueues that added nothing, if there are any. */
  readonly duplicates?: readonly Duplicate[];
}

/** One decoded subscription response. */
export interface WatchResponse {
  /** Oldest first. */
  readonly events: readonly WatchEvents[];
  /** All events up to this version have been delivered; 0 if more are pending. */
  readonly progressVersion: number;
}

/**
 * The first byte of every encoded command and query, except for a plain put, which starts with its nonzero
 * key length.
 */
const COMMAND_MARKER = 0;

/** The commands and queries of the key-value store. A subclass decides how they reach it. */
export abstract class StoreCalls {
  /** Sends a command and returns its encoded result. */
  abstract submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    options?: SubmitOptions,
  ): Promise<SubmitResult>;

  /** Sends a query and returns its encoded results. */
  abstract query<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options?: ReadOptions,
  ): Promise<QueryResult>;

  /** Like `query()`, but yields the results as they arrive. */
  abstract queryStream<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options?: StreamedReadOptions,
  ): AsyncGenerator<QueryResult, void>;

  /**
   * Commits a transaction exactly once. This base method implements neither `fence` nor `completions`: only a
   * client has locks and jobs, so its subclass `RpcCalls` does.
   */
  write(
    atomic: Atomic,
    options?: SubmitOptions & WriteOptions,
    _completions?: readonly Completion[],
  ): Promise<WriteResult> {
    return this.command("atomic", atomic, options);
  }

  /** Sends a command that returns an `AtomicResult`. */
  async command<Name extends Exclude<keyof StoreCommands, "delete">>(
    name: Name,
    fields: StoreCommands[Name],
    options?: SubmitOptions,
  ): Promise<WriteResult> {
    const { result, index } = await this.submit(name, fields, options);
    const read = (reader: ByteReader): WriteResult => {
      const written = { version: index, result: ATOMIC_RESULT.read(reader) };
      const { rejection } = written.result;
      if (rejection === "deadLetterKeys" || rejection === "notOutcome") {
        throw toKeyError(rejection, (fields as Atomic).database, DENIED_KEY.read(reader));
      }
      return name === "atomic" && reader.remaining > 0
        ? { ...written, duplicates: DUPLICATES.read(reader) }
        : written;
    };
    return decodeResult({ read }, result);
  }

  /** Takes a lock or joins its queue. `version` is the contender's fencing token. */
  async acquireLock(request: AcquireLock, options?: CallOptions): Promise<LockResult & { version: number }> {
    const { result, index } = await this.submit("acquireLock", request, { ...options, unordered: true });
    const read = (reader: ByteReader) => {
      const status = ATOMIC_RESULT.read(reader);
      if (status.status !== "done") throw toRejectedError(status);
      return LOCK_RESULT.read(reader);
    };
    return { ...decodeResult({ read }, result), version: index };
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

  /**
   * Reads keys and whole ranges at a single point in time. Returns the entries of the keys that exist, in
   * order, and then those of each range.
   */
  async readMany(
    read: ReadMany,
    options?: ReadOptions,
  ): Promise<{ version: number; entries: StoredEntry[] }> {
    const { database, keys, ranges } = read;
    const keyBytes = keys.reduce((sum, { length }) => sum + length, 0);
    if (keys.length > MAX_READ_KEYS || keyBytes > MAX_READ_KEY_BYTES) {
      throw new RequestError(
        `too many keys for one read: ${keys.length} keys of ${keyBytes} B, limit ${MAX_READ_KEYS} keys and ` +
          `${MAX_READ_KEY_BYTES} B; read them in several calls, or list a prefix`,
      );
    }
    let result: QueryResult;
    if (keys.length + ranges.length <= MAX_RANGES) {
      // A plain read is quicker for a few keys, because the node serves it in one step.
      const bounds = [...keys.map(keyBounds), ...ranges];
      result = await this.query("read", { database, ranges: bounds.map(toWholeRange) }, options);
    } else result = await this.query("readMany", read, options);
    const entries = result.results.flatMap((page) => decodeResult(READ_RESULT, page).entries);
    return { version: result.appliedIndex, entries };
  }

  /**
   * Streams one range at a single point in time. A small range costs one ordinary request, and only a large
   * one needs `readStream` with its connection.
   */
  async *readRange(
    database: string,
    range: Range,
    options?: StreamedReadOptions,
  ): AsyncGenerator<RangePage & { readonly version: number }, void> {
    const { maxBufferedBytes: _, onOpen: __, restartable: ___, ...plainOptions } = options ?? {};
    const small = await this.query("readIfSmall", { database, range }, { ...plainOptions, onAge: undefined });
    if (small.results.length === 0) return yield* this.readStream({ database, ranges: [range] }, options);
    const { results, appliedIndex, ageMs } = small;
    options?.onAge?.({ appliedIndex, ageMs });
    for (const result of results) yield { ...decodeResult(READ_RESULT, result), version: appliedIndex };
  }

  /** Like `read()`, but yields pages as they arrive. Throws if the node fails before the last one. */
  async *readStream(
    read: Read,
    options?: StreamedReadOptions,
  ): AsyncGenerator<RangePage & { readonly version: number }, void> {
    for await (const { results, appliedIndex } of this.queryStream("read", read, options)) {
      for (const result of results) {
        yield { ...decodeResult(READ_RESULT, result), version: appliedIndex };
      }
    }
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

function toWholeRange(bounds: Pick<Range, "from" | "before">): Range {
  return { ...bounds, limit: 0, reverse: false, select: "entries" };
}

export function decodeResult<T>(codec: Pick<Codec<T>, "read">, result: Uint8Array): T {
  try {
    return codec.read(new ByteReader(result));
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    throw new ProtocolError(`invalid key-value store response: ${error.message}`);
  }
}

export function encodeCommand<Name extends keyof StoreCommands>(
  name: Name,
  fields: StoreCommands[Name],
): Uint8Array {
  const { number, schema } = STORE_COMMANDS[name];
  return ARENA.copy(encodeRequest(number, schema as unknown as Codec<typeof fields>, fields));
}

export function encodeQuery<Name extends keyof StoreQueries>(
  name: Name,
  fields: StoreQueries[Name],
): Uint8Array {
  const { number } = STORE_QUERIES[name];
  return encodeRequest(number, STORE_QUERIES[name].schema as unknown as Codec<typeof fields>, fields).slice();
}

/**
 * The buffer in which commands and queries are encoded. It is shared, because allocating a buffer per write
 * would cost more than the encoding.
 */
const WRITER = new ByteWriter();
/**
 * The memory into which encoded commands are copied, which suits them because they are short-lived. Queries
 * do not use it, because a watch's long-lived query would pin a whole arena block.
 */
const ARENA = new ByteArena();

/** Encodes a command or query into a shared buffer. The result is valid until the next call. */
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

/**
 * A change to a watched key, optionally with the `previous` entry that it replaced. A change that comes from
 * a read of the watched keys, rather than from the subscription, has its own `version`.
 */
export type WatchChange = WatchEvents["changes"][number] & {
  readonly version?: number;
  readonly previous?: HistoryEntry | undefined;
};
