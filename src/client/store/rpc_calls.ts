/**
 * Typed key-value store requests on top of the byte-oriented `RpcClient`.
 *
 * @module
 */
import {
  KEY_VALUE_NAME,
  type StoreCommands,
  type StoreQueries,
  type Watch,
  WATCH_EVENTS,
} from "../../../packraft/mod.ts";
import {
  type CallOptions,
  clientClosed,
  decodeResult,
  encodeCommand,
  encodeQuery,
  type QueryResult,
  type ReadOptions,
  StoreCalls,
  type SubmitOptions,
  type SubmitResult,
  type WatchResponse,
} from "../../calls/mod.ts";
import type { RpcClient } from "../rpc_client.ts";
import type { StateMachineCallOptions } from "../options.ts";
import type { ResponseStream, StreamOptions } from "../routing/page_stream.ts";
import type { ClientPlatform } from "../transport/platform.ts";
import { FailureLog, RetryReporter, type StatusOptions } from "./retry_reporter.ts";

/** Short, because the lease expires anyway, but long enough to try another node if the leader does not respond. */
const REVOKE_TIMEOUT_MS = 3_000;

/** Sends the store's commands and queries to a cluster. */
export class RpcCalls extends StoreCalls {
  /** The underlying RPC client. */
  readonly client: RpcClient;
  /** The clock and random source. */
  readonly platform: ClientPlatform;
  /** The lease ids of the locks that this client holds or waits for. `close()` revokes them. */
  readonly lockLeases: Set<number> = new Set();
  readonly #closing = new AbortController();
  readonly #failureLogs = new Map<string, FailureLog>();
  #releasing: Promise<void> | undefined;

  /** `platform` must be the one that `client` uses. */
  constructor(client: RpcClient, platform: ClientPlatform) {
    super();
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

  /** For a call that retries in the background. `name` is that of its queue or lock. */
  createReporter(operation: string, name: string | undefined, { onStatus }: StatusOptions): RetryReporter {
    const { platform, client } = this;
    const log = this.#failureLogs.get(operation) ?? new FailureLog(platform);
    this.#failureLogs.set(operation, log);
    const label = `${operation}(${typeof name === "string" ? JSON.stringify(name) : ""})`;
    return new RetryReporter({ platform, log, client }, label, onStatus);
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
    const calls = new RpcCalls(this.client.clone(), this.platform);
    await Promise.all([...this.lockLeases].map((lease) => calls.revokeLease(lease)));
    await calls.close();
  }

  /** Sends a command and returns its encoded result. */
  submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    options?: SubmitOptions,
  ): Promise<SubmitResult> {
    return this.client.submit(encodeCommand(name, fields), forStore(options));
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

  /** Streams events from one node. Throws if it fails; the caller can resume on another. */
  subscribe(watch: Watch, options?: StreamOptions): ResponseStream<WatchResponse> {
    return this.client.openSubscription(encodeQuery("watch", watch), forStore(options), decodeWatchResponse);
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
