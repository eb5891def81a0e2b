/**
 * The requests of the key-value store, over a client that knows only bytes: commands, reads and watches as packraft has
 * them. All that builds on the store goes through here.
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
  KEY_VALUE_NAME,
  NEWS,
  type News,
  PackraftError,
  type Read,
  READ_ANSWER,
  SPACE_REPORT,
  type SpaceReport,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoreCommands,
  type StoredPair,
  type StoreQuestions,
  type Watch,
} from "../../../packraft/mod.ts";
import type { RpcClient } from "../client.ts";
import { clientClosed, ProtocolError, RequestError } from "../errors.ts";
import type { CallOptions, StateMachineCallOptions } from "../options.ts";
import type { ClientPlatform } from "../transport/platform.ts";

/** One page of a read. */
export interface RangePage {
  /** The number of the range, from 0. */
  readonly range: number;
  /** The pairs in the order of the range. */
  readonly pairs: readonly StoredPair[];
  /** How many pairs of that range have been counted up to here. */
  readonly count: number;
  /** Whether the range has more pairs than its limit allowed. */
  readonly hasMore: boolean;
}

/** All ranges of a read, as they were right after one entry. */
export interface ReadResult {
  /** The version of the store that the read shows. */
  readonly version: number;
  /** The ranges in the order in which they were asked for. */
  readonly ranges: readonly Omit<RangePage, "range">[];
}

/** The result of a write, and its version. */
export interface WriteResult {
  /** The version of the write. */
  readonly version: number;
  /** What the store answered. */
  readonly result: AtomicResult;
}

/** One message of news. */
export interface Told {
  /** The news in the order in which it happened. */
  readonly news: readonly News[];
  /** The news up to this version is complete; 0 while more is to come. */
  readonly toldUpTo: number;
}

/**
 * The first byte of commands and questions that are no puts. A put begins with the length of its key, which is never 0.
 */
const NO_PUT = 0;

/** Short, because the lease expires anyway, but long enough to try another node if the leader does not respond. */
const REVOKE_TIMEOUT_MS = 3_000;

/**
 * Encodes the commands and queries of the key-value store.
 *
 * @internal
 */
export class StoreCalls {
  /** The client that sends them. */
  readonly client: RpcClient;
  /** Time and chance. */
  readonly platform: ClientPlatform;
  /** The lease ids of the locks that this client holds or waits for. `close()` revokes them. */
  readonly lockLeases: Set<number> = new Set();
  readonly #closing = new AbortController();
  #releasing: Promise<void> | undefined;

  /** `platform` must be that of the client. */
  constructor(client: RpcClient, platform: ClientPlatform) {
    this.client = client;
    this.platform = platform;
  }

  /** How many servers the client was told of. */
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
      await this.command("endLease", { lease }, { timeoutMs: REVOKE_TIMEOUT_MS });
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

  /** Carries out an atomic operation once. */
  write(atomic: Atomic, options?: CallOptions): Promise<WriteResult> {
    return this.command("atomic", atomic, options);
  }

  /** Sends any command whose answer has the form of an atomic operation's. */
  async command<Name extends Exclude<keyof StoreCommands, "delete">>(
    name: Name,
    fields: StoreCommands[Name],
    options?: CallOptions & { readonly urgent?: boolean },
  ): Promise<WriteResult> {
    const { number } = STORE_COMMANDS[name];
    const schema = STORE_COMMANDS[name].schema as unknown as Codec<typeof fields>;
    const bytes = ARENA.copy(bytesOf(number, schema, fields));
    const { result, index } = await this.client.submit(bytes, forStore(options));
    return { version: index, result: decoded(ATOMIC_RESULT, result) };
  }

  /** Reads several ranges as they are at one moment. */
  async read(read: Read, options?: CallOptions & { readonly stale?: boolean }): Promise<ReadResult> {
    const ranges = read.ranges.map(() => ({ pairs: [] as StoredPair[], count: 0, hasMore: false }));
    const { results: answers, appliedIndex } = await this.client.query(
      questionOf("read", read),
      forStore(options),
    );
    for (const answer of answers) {
      const { range, pairs, count, hasMore } = decoded(READ_ANSWER, answer);
      const read = ranges[range];
      if (read === undefined) continue;
      read.pairs.push(...pairs);
      read.count = count;
      read.hasMore = hasMore;
    }
    return { version: appliedIndex, ranges };
  }

  /** The same, page by page, as they arrive. If the node goes away before the end, this fails. */
  async *readStream(
    read: Read,
    options?: CallOptions,
  ): AsyncGenerator<RangePage & { readonly version: number }, void> {
    for await (
      const { results: answers, appliedIndex } of this.client.queryStream(
        questionOf("read", read),
        forStore(options),
      )
    ) {
      for (const answer of answers) {
        yield { ...decoded(READ_ANSWER, answer), version: appliedIndex };
      }
    }
  }

  /**
   * The news of one node, until that node goes away: then this fails. Another node can go on after the last version.
   */
  async *news(
    watch: Watch,
    options?: CallOptions & { readonly serverNumber?: number },
  ): AsyncGenerator<Told, void> {
    for await (
      const { events: news, progressIndex: toldUpTo } of this.client.subscribe(
        questionOf("watch", watch),
        forStore(options),
      )
    ) {
      yield { news: news.map((piece) => decoded(NEWS, piece)), toldUpTo };
    }
  }

  /** The spaces that exist. */
  async spaces(options?: CallOptions): Promise<SpaceReport[]> {
    const { results: answers } = await this.client.query(questionOf("spaces", {}), forStore(options));
    return answers.map((answer) => decoded(SPACE_REPORT, answer));
  }

  /** The present version of the store. Every later write has a greater one. */
  async version(options?: CallOptions): Promise<number> {
    const { version } = await this.read({ space: "", ranges: [] }, options);
    return version;
  }
}

/** Without the name, another state machine would take the store's bytes for its own commands and questions. */
function forStore<Options extends CallOptions>(
  options: Options | undefined,
): Partial<Options> & StateMachineCallOptions {
  return { ...options, machine: KEY_VALUE_NAME } as Partial<Options> & StateMachineCallOptions;
}

function decoded<T>(codec: Codec<T>, answer: Uint8Array): T {
  try {
    return codec.read(new ByteReader(answer));
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    throw new ProtocolError(`the answer is not one of the key-value store (${error.message})`);
  }
}

function questionOf<Name extends keyof StoreQuestions>(
  name: Name,
  fields: StoreQuestions[Name],
): Uint8Array {
  const { number } = STORE_QUESTIONS[name];
  return bytesOf(number, STORE_QUESTIONS[name].schema as unknown as Codec<typeof fields>, fields).slice();
}

/** Shared by all writes: a buffer for each would cost more than all that is written into it. */
const WRITER = new ByteWriter();
/** For commands, which live until they are answered. Questions may be those of watches, and would keep a whole buffer. */
const ARENA = new ByteArena();

/** Valid until the next call. */
function bytesOf<T>(number: number, codec: Codec<T>, fields: T): Uint8Array {
  WRITER.reset();
  WRITER.u8(NO_PUT);
  WRITER.u8(number);
  try {
    codec.write(WRITER, fields);
  } catch (error) {
    throw error instanceof PackraftError ? new RequestError(error.message) : error;
  }
  return WRITER.view();
}
