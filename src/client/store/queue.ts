/**
 * Work queues with at-least-once delivery.
 *
 * @module
 */
import {
  DEFAULT_BACKOFF_SCHEDULE_MS,
  encodeQueueMessage,
  formatVersionstamp,
  MAX_BACKOFF_INTERVAL_MS,
  MAX_BACKOFF_INTERVALS,
  MAX_CLAIMS,
  MAX_QUEUE_DELAY_MS,
  MAX_QUEUE_KEY_BYTES,
  MAX_QUEUE_PAYLOAD_BYTES,
  MAX_UNDELIVERED_KEYS,
  type Mutation,
  MUTATION_DEFAULTS,
  QUEUE_DATABASE,
  type QueueMessage,
} from "../../../packraft/mod.ts";
import { encodeQueueName, encodeV8, QUEUE_STATES, QueueKeys } from "../../encodings/mod.ts";
import { RequestError } from "../errors.ts";
import { CALL_OPTIONS, type CallOptions, checkInteger, MAX_TIMEOUT_MS, pickCallOptions } from "../options.ts";
import { describeType, type OptionSchema, validateOptions } from "../validation.ts";
import type { StoreCalls } from "./calls.ts";
import { Entry } from "./entry.ts";
import { type EncodedValue, type Key, keyBytes } from "./keys.ts";
import { type ListenOptions, QueueConsumer } from "./queue_consumer.ts";
import { toRejectedError } from "./rejections.ts";

/** When a message is delivered, and what happens if its handler throws. */
export interface EnqueueOptions {
  /** Delays the first delivery by up to 30 days, by the cluster's clock. */
  readonly delayMs?: number | undefined;
  /** The delay before each retry: up to ten, of at most an hour. Default: 100, 1,000, 5,000, 30,000 and 60,000. */
  readonly backoffScheduleMs?: readonly number[] | undefined;
  /** Up to ten dead-letter keys, which are set to the message if the last retry fails. Otherwise it is discarded. */
  readonly keysIfUndelivered?: readonly Key[] | undefined;
}

/** The depth and age of a queue. */
export interface QueueStats {
  /** The number of messages waiting for a consumer. */
  readonly ready: number;
  /** The number of messages waiting for their delay or a retry. */
  readonly delayed: number;
  /** The number of messages being handled. */
  readonly claimed: number;
  /** When the oldest ready message became ready, by the cluster's clock. */
  readonly readySince: Date | undefined;
}

export const ENQUEUE_OPTIONS: OptionSchema<EnqueueOptions> = {
  delayMs: "any",
  backoffScheduleMs: "any",
  keysIfUndelivered: "any",
};
const LISTEN_OPTIONS: OptionSchema<ListenOptions> = {
  concurrency: "any",
  claimTtlMs: "any",
  signal: "AbortSignal",
  onError: "function",
};
const MIN_CLAIM_TTL_MS = 100;

/**
 * A durable work queue, returned by `client.queue()`. Delivery is at least once, so handlers should be idempotent.
 *
 * @example
 * ```ts ignore
 * const mail = client.queue<{ to: string }>("mail");
 * await mail.enqueue({ to: "ada" });
 * const stop = new AbortController();
 * await mail.listen(({ to }) => {
 *   console.log(to); // ada
 *   stop.abort();
 * }, { signal: stop.signal });
 * ```
 */
export class Queue<T = unknown> {
  /** The name of the queue within its database. */
  readonly name: string;
  readonly #calls: StoreCalls;
  readonly #keys: QueueKeys;

  /** Use `client.queue()`. */
  constructor(calls: StoreCalls, database: string, name: string) {
    this.name = name;
    this.#calls = calls;
    this.#keys = new QueueKeys(database, checkedQueueName(database, name));
  }

  /**
   * Adds a message: any value that Deno KV can store, up to 64 KiB. Resolves to the write's version.
   *
   * @throws {QuotaExceededError} if the store is full
   *
   * @example
   * ```ts ignore
   * await client.queue("reminders").enqueue({ user: 7 }, { delayMs: 60_000, keysIfUndelivered: ["failed/7"] });
   * ```
   */
  async enqueue(message: T, options?: EnqueueOptions & CallOptions): Promise<{ readonly version: string }> {
    validateOptions("enqueue()", options, { ...ENQUEUE_OPTIONS, ...CALL_OPTIONS });
    const { database } = this.#keys;
    const mutations = [createEnqueue(database, this.name, encodePayload(message), options)];
    const { version, result } = await this.#calls.write(
      { database, checks: [], mutations },
      pickCallOptions(options),
    );
    if (result.status !== "done") throw toRejectedError(result);
    return { version: formatVersionstamp(version) };
  }

  /**
   * Handles messages until `signal` is aborted or the client is closed, waiting through outages. A message is
   * acknowledged when its handler returns, and retried if it throws.
   *
   * @example
   * ```ts ignore
   * const signal = AbortSignal.timeout(50);
   * await client.queue<string>("evictions").listen((key) => client.delete(key), { concurrency: 4, signal });
   * ```
   */
  async listen(handler: (message: T) => unknown, options?: ListenOptions): Promise<void> {
    validateOptions("listen()", options, LISTEN_OPTIONS);
    if (typeof handler !== "function") {
      throw new RequestError(`listen(): handler must be a function, got ${describeType(handler)}`);
    }
    const { concurrency, claimTtlMs } = options ?? {};
    if (concurrency !== undefined) checkInteger("concurrency", concurrency, 1, MAX_CLAIMS);
    if (claimTtlMs !== undefined) checkInteger("claimTtlMs", claimTtlMs, MIN_CLAIM_TTL_MS, MAX_TIMEOUT_MS);
    this.#calls.closed.throwIfAborted();
    const handle = ({ value, encoding }: QueueMessage) =>
      handler(new Entry({ ...MUTATION_DEFAULTS, value, encoding, version: 0 }).data as T);
    await new QueueConsumer(this.#calls, this.#keys, handle, options).run();
  }

  /**
   * Counts the queue's messages. One whose delay or claim has just expired may briefly be in no count.
   *
   * @example
   * ```ts ignore
   * const queue = client.queue("reports");
   * await queue.enqueue("daily");
   * console.log((await queue.stats()).ready > 0); // true
   * ```
   */
  async stats(options?: CallOptions): Promise<QueueStats> {
    validateOptions("stats()", options, CALL_OPTIONS);
    return await readQueueStats(this.#calls, this.#keys, options);
  }
}

export async function readQueueStats(
  calls: StoreCalls,
  keys: QueueKeys,
  options?: CallOptions,
): Promise<QueueStats> {
  const { ranges: [ready, delayed, claimed, first] } = await calls.read({
    database: QUEUE_DATABASE,
    ranges: [
      ...QUEUE_STATES.map((
        state,
      ) => ({ ...keys.range(state), limit: 0, reverse: false, select: "count" } as const)),
      { ...keys.range("ready"), limit: 1, reverse: false, select: "keys" },
    ],
  }, options);
  const oldest = first?.entries[0];
  return {
    ready: ready?.count ?? 0,
    delayed: delayed?.count ?? 0,
    claimed: claimed?.count ?? 0,
    readySince: oldest && new Date(QueueKeys.parseReadyTimeMs(oldest.key)),
  };
}

export function encodePayload(message: unknown): EncodedValue {
  try {
    return { value: encodeV8(message), encoding: "v8" };
  } catch (error) {
    throw new RequestError(
      `enqueue(): cannot serialize the message: ${error instanceof Error ? error.message : error}`,
    );
  }
}

/** Builds the mutation that adds a message to a queue. @throws RequestError */
export function createEnqueue(
  database: string,
  name: string,
  { value, encoding }: EncodedValue,
  options: EnqueueOptions = {},
): Mutation {
  const { delayMs = 0, backoffScheduleMs = DEFAULT_BACKOFF_SCHEDULE_MS, keysIfUndelivered = [] } = options;
  checkInteger("delayMs", delayMs, 0, MAX_QUEUE_DELAY_MS);
  checkList("backoffScheduleMs", backoffScheduleMs, MAX_BACKOFF_INTERVALS);
  for (const ms of backoffScheduleMs) checkInteger("a backoff interval", ms, 0, MAX_BACKOFF_INTERVAL_MS);
  checkList("keysIfUndelivered", keysIfUndelivered, MAX_UNDELIVERED_KEYS);
  if (value.length > MAX_QUEUE_PAYLOAD_BYTES) {
    throw new RequestError(
      `message must be at most ${MAX_QUEUE_PAYLOAD_BYTES} bytes, got ${value.length}; store the data and enqueue its key`,
    );
  }
  return {
    ...MUTATION_DEFAULTS,
    kind: "enqueue",
    key: checkedQueueName(database, name),
    value: encodeQueueMessage({
      value,
      encoding,
      failureCount: 0,
      backoffScheduleMs,
      keysIfUndelivered: keysIfUndelivered.map((key) => keyBytes(database, key)),
    }),
    ttlMs: delayMs,
  };
}

function checkList(name: string, list: unknown, maxLength: number): void {
  if (Array.isArray(list) && list.length <= maxLength) return;
  const got = Array.isArray(list) ? list.length : describeType(list);
  throw new RequestError(
    `${name} must be an array of at most ${maxLength} items, got ${got}`,
    "invalidOption",
  );
}

function checkedQueueName(database: string, name: string): Uint8Array {
  if (typeof name !== "string" || name === "") {
    throw new RequestError(
      `queue name must be a non-empty string, got ${name === "" ? '""' : describeType(name)}`,
    );
  }
  const key = encodeQueueName(database, name);
  if (key.length <= MAX_QUEUE_KEY_BYTES) return key;
  throw new RequestError(`queue name must encode to at most ${MAX_QUEUE_KEY_BYTES} bytes, got ${key.length}`);
}
