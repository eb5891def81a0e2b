/**
 * The consumer behind `Queue.listen` and `Kv.listenQueue`. It has one command in flight at a time, which settles
 * finished messages, renews running ones and claims more. When the queue is empty it only watches the queue's marker key.
 *
 * @module
 */
import {
  decodeQueueMessage,
  MAX_CLAIMS,
  QUEUE_DATABASE,
  type QueueMessage,
  RECEIPT_BYTES,
  type StoredEntry,
} from "../../../packraft/mod.ts";
import type { QueueKeys } from "../../encodings/mod.ts";
import { onAbort } from "../abort_listeners.ts";
import { CompactedError, ProtocolError } from "../errors.ts";
import type { StoreCalls } from "./calls.ts";
import { pause } from "./pause.ts";
import { isTransient, toRejectedError } from "./rejections.ts";
import { ResumableWatch } from "./watch.ts";

/** Options for `queue.listen()`. */
export interface ListenOptions {
  /** How many handlers may run concurrently, from 1 to 100. Default: 100. */
  readonly concurrency?: number | undefined;
  /** How long a claim outlives a crashed consumer. At least 100. Default: 10,000. */
  readonly claimTtlMs?: number | undefined;
  /** Stops claiming messages. `listen()` resolves when the running handlers have finished. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the errors that the handler throws. Default: `console.error`. If it throws, `listen()` rejects. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

const DEFAULT_CLAIM_TTL_MS = 10_000;
const RENEWALS_PER_TTL = 3;
const RETRY_PAUSE_MS = 100;
/** Check the queue after this many failed watch attempts, in case the nodes are at their watch limit. */
const MAX_WATCH_ATTEMPTS = 6;

export class QueueConsumer {
  readonly #calls: StoreCalls;
  readonly #keys: QueueKeys;
  readonly #handler: (message: QueueMessage) => unknown;
  readonly #options: ListenOptions;
  /** Receipts, by the state of their handler. */
  readonly #running = new Set<Uint8Array>();
  readonly #acknowledged: Uint8Array[] = [];
  readonly #failed: Uint8Array[] = [];
  /** The latest versions at which the queue was seen with and without ready messages. */
  #readyVersion = 0;
  #emptyVersion = 0;
  /** The version of a claim whose messages have not been read yet. */
  #unreadVersion: number | undefined;
  #renewAtMs = 0;
  #failure: { readonly error: unknown } | undefined;
  #wake = () => {};

  constructor(
    calls: StoreCalls,
    keys: QueueKeys,
    handler: (message: QueueMessage) => unknown,
    options: ListenOptions = {},
  ) {
    this.#calls = calls;
    this.#keys = keys;
    this.#handler = handler;
    this.#options = options;
  }

  /** Retries through outages, until the consumer is stopped or the client is closed. */
  async run(): Promise<void> {
    const { closed, platform } = this.#calls;
    const finished = new AbortController();
    const removers = [closed, this.#options.signal].map((signal) => onAbort(signal, () => this.#wake()));
    const watching = this.#watch(finished.signal).catch(this.#fail);
    try {
      while (!closed.aborted) {
        try {
          if (!await this.#step()) break;
        } catch (error) {
          if (closed.aborted) break;
          if (!isTransient(error)) throw error;
          // An outage must not block a shutdown. Unsettled claims will lapse.
          if (this.#isStopping && this.#running.size === 0) break;
          await pause(platform, RETRY_PAUSE_MS, closed);
        }
      }
      if (this.#failure !== undefined && !closed.aborted) throw this.#failure.error;
    } finally {
      for (const remove of removers) remove();
      finished.abort();
      await watching;
    }
  }

  get #isStopping(): boolean {
    return this.#failure !== undefined || this.#options.signal?.aborted === true;
  }

  readonly #fail = (error: unknown): void => {
    this.#failure ??= { error };
    this.#wake();
  };

  /** Returns false once the consumer has stopped and settled its claims. */
  async #step(): Promise<boolean> {
    if (this.#unreadVersion !== undefined) await this.#dispatch(this.#unreadVersion);
    const { platform, closed } = this.#calls;
    const { concurrency = MAX_CLAIMS } = this.#options;
    const shouldClaim = !this.#isStopping && this.#readyVersion >= this.#emptyVersion;
    const limit = shouldClaim ? concurrency - this.#running.size : 0;
    const renewInMs = this.#running.size === 0 ? Infinity : this.#renewAtMs - platform.now();
    if (limit + this.#acknowledged.length + this.#failed.length > 0 || renewInMs <= 0) {
      await this.#consume(limit);
      return true;
    }
    if (closed.aborted || (this.#isStopping && this.#running.size === 0)) return false;
    const cancel = renewInMs === Infinity ? undefined : platform.after(renewInMs, () => this.#wake());
    await new Promise<void>((resolve) => this.#wake = resolve);
    cancel?.();
    return true;
  }

  async #consume(limit: number): Promise<void> {
    const { database, queue } = this.#keys;
    const { claimTtlMs: ttlMs = DEFAULT_CLAIM_TTL_MS } = this.#options;
    const sentMs = this.#calls.platform.now();
    const renews = this.#running.size === 0 || sentMs >= this.#renewAtMs;
    const [acknowledged, failed] = [[...this.#acknowledged], [...this.#failed]];
    const renewed = renews ? [...this.#running] : [];
    const command = { database, queue, acknowledged, failed, renewed, limit, ttlMs };
    // Urgent, or claims could lapse while the command waits behind this client's bulk writes.
    const { version, result } = await this.#calls.command("consume", command, { urgent: true });
    if (result.status !== "done") throw toRejectedError(result);
    this.#acknowledged.splice(0, acknowledged.length);
    this.#failed.splice(0, failed.length);
    if (renews) this.#renewAtMs = sentMs + ttlMs / RENEWALS_PER_TTL;
    if (result.hasMore) this.#readyVersion = Math.max(this.#readyVersion, version);
    else this.#emptyVersion = version;
    if (result.deletedCount > 0) this.#unreadVersion = version;
  }

  /** Messages need a separate read, because a command's result is limited to 1 KiB. */
  async #dispatch(version: number): Promise<void> {
    const range = {
      ...this.#keys.range("claimed", version),
      limit: 0,
      reverse: false,
      select: "entries",
    } as const;
    const { ranges } = await this.#calls.read({ database: QUEUE_DATABASE, ranges: [range] });
    this.#unreadVersion = undefined;
    for (const entry of ranges[0]?.entries ?? []) {
      if (!this.#calls.closed.aborted) this.#handle(entry).catch(this.#fail);
    }
  }

  async #handle({ key, value }: StoredEntry): Promise<void> {
    const message = decodeQueueMessage(value);
    if (message === undefined) throw new ProtocolError("the node returned a malformed queue message");
    const receipt = key.slice(-RECEIPT_BYTES);
    this.#running.add(receipt);
    try {
      await this.#handler(message);
      this.#acknowledged.push(receipt);
    } catch (error) {
      this.#failed.push(receipt);
      if (this.#options.onError !== undefined) this.#options.onError(error);
      else console.error("Exception in queue handler", error);
    } finally {
      this.#running.delete(receipt);
      this.#wake();
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const onReady = (version: number) => {
      this.#readyVersion = Math.max(this.#readyVersion, version);
      this.#wake();
    };
    while (!signal.aborted) {
      try {
        const afterVersion = await this.#calls.version({ signal });
        onReady(afterVersion); // messages may have arrived while there was no watch
        const watch = { database: QUEUE_DATABASE, keys: [this.#keys.marker], ranges: [], afterVersion };
        const events = new ResumableWatch(this.#calls, watch, signal).iterate(MAX_WATCH_ATTEMPTS);
        for await (const { version, changes } of events) {
          if (changes.some(({ kind }) => kind === "set")) onReady(version);
        }
      } catch (error) {
        if (!signal.aborted && !isTransient(error) && !(error instanceof CompactedError)) throw error;
        await pause(this.#calls.platform, RETRY_PAUSE_MS, signal);
      }
    }
  }
}
