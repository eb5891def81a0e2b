/**
 * The controls of queues as applications see them: a job's group, priority and deduplication, and a queue's
 * settings.
 *
 * @module
 */
import {
  decodeQueueMessage,
  type GroupReport,
  MAX_DEDUPLICATED_ENQUEUES,
  MAX_GROUP_BYTES,
  MAX_PRIORITY,
  MAX_QUEUE_DELAY_MS,
  type MessageControls,
  type Mutation,
  type SettingChange,
  type StoredSettings,
} from "../../packraft/mod.ts";
import { RequestError } from "./errors.ts";
import { checkInteger, describeType, formatValue, validateOptions } from "./validation.ts";

/** Keeps a job from being enqueued while another with the same id is in the queue. */
export interface Deduplication {
  /** Up to 256 bytes. Each queue has its own ids. */
  readonly id: string;
  /**
   * How long the job holds the id: until a worker first claims it, or until it is completed. A final failure,
   * a cancellation and a purge free the id too.
   */
  readonly until: "started" | "finished";
}

/** The options that decide when a job starts, relative to the others in its queue. */
export interface ControlOptions {
  /**
   * A name of up to 256 bytes. The jobs of a group start in order, by default one at a time, and groups take
   * turns.
   */
  readonly group?: string | undefined;
  /** An integer from -1,000 to 1,000. Higher goes first, but never reorders a group. Default: 0. */
  readonly priority?: number | undefined;
  /** Adds nothing while a job with the same id has not started, or has not finished. */
  readonly deduplication?: Deduplication | undefined;
}

/** At most `max` jobs start in any period of `windowMs`. */
export interface RateLimit {
  /** The number of starts, including retries. */
  readonly max: number;
  /** The length of the period, up to 366 days. */
  readonly windowMs: number;
}

/** The settings of a queue, which hold for all of its workers together. */
export interface QueueSettings {
  /** The most jobs that are claimed at a time, or null for no limit, which is the default. */
  readonly concurrency: number | null;
  /**
   * The most jobs of one group that are claimed at a time. With 1, the default, a job that waits for a retry
   * or has failed also holds its group back.
   */
  readonly groupConcurrency: number;
  /** The limit on how fast jobs start, or null for none, which is the default. */
  readonly rateLimit: RateLimit | null;
  /**
   * How long a failed job is kept, or null for until it is retried or deleted. That is the default, except in
   * Deno KV's queue, where it is 14 days.
   */
  readonly failedRetentionMs: number | null;
  /** Whether the queue is paused. */
  readonly isPaused: boolean;
}

/**
 * The argument of `queue.configure()`. A setting that is left out stays as it is, and null restores its
 * default.
 */
export type QueueConfiguration = {
  readonly [Name in Exclude<keyof QueueSettings, "isPaused">]?: QueueSettings[Name] | null | undefined;
};

/** A group, as listed by `queue.groups()`. */
export interface GroupInfo {
  /** The `group` of its jobs. */
  readonly name: string;
  /** The number of its jobs that wait for a worker or for their turn. */
  readonly ready: number;
  /** The number of its jobs that wait for their delay or a retry. */
  readonly delayed: number;
  /** The number of its jobs that are being handled. */
  readonly claimed: number;
  /** The number of its jobs that have failed for good. */
  readonly failed: number;
  /** Whether none of its jobs can start until a failed one is retried or cancelled. */
  readonly isBlocked: boolean;
}

/** The highest `concurrency`, `groupConcurrency` and `rateLimit.max`. */
export const MAX_QUEUE_LIMIT = 1_000_000_000;
/** The longest `failedRetentionMs`: 100 years. */
export const MAX_FAILED_RETENTION_MS = 3_155_760_000_000;
export const DEDUPLICATION_ENDS: readonly Deduplication["until"][] = ["started", "finished"];

const EMPTY: Uint8Array = new Uint8Array();
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Returns undefined if the options ask for nothing, so that a cluster at feature level 0 accepts the job. */
export function encodeControls(
  { group, priority = 0, deduplication }: ControlOptions,
): MessageControls | undefined {
  if (group === undefined && priority === 0 && deduplication === undefined) return undefined;
  checkInteger("priority", priority, -MAX_PRIORITY, MAX_PRIORITY);
  validateOptions(deduplication, { id: "any", until: "any" }, "deduplication");
  if (deduplication !== undefined && !DEDUPLICATION_ENDS.includes(deduplication.until)) {
    throw new RequestError(
      `deduplication.until must be "started" or "finished", got ${describeText(deduplication.until)}`,
    );
  }
  return {
    group: group === undefined ? EMPTY : encodeGroup(group),
    rank: MAX_PRIORITY - priority,
    deduplicationId: deduplication === undefined ? EMPTY : encodeName("deduplication.id", deduplication.id),
    until: deduplication?.until ?? "finished",
    sequence: 0,
  };
}

/** The `group` and `priority` of a job. */
export function decodeControls(
  controls: MessageControls | undefined,
): { group: string | undefined; priority: number } {
  if (controls === undefined) return { group: undefined, priority: 0 };
  const { group, rank } = controls;
  return { group: group.length === 0 ? undefined : decoder.decode(group), priority: MAX_PRIORITY - rank };
}

/** @throws RequestError unless `group` is a valid name for one */
export function encodeGroup(group: unknown): Uint8Array {
  return encodeName("group", group);
}

function encodeName(option: string, name: unknown): Uint8Array {
  if (typeof name !== "string" || name === "") {
    throw new RequestError(`${option} must be a non-empty string, got ${describeText(name)}`);
  }
  // Encoding would replace an unpaired surrogate, and so could give two names the same bytes.
  if (!name.isWellFormed()) {
    throw new RequestError(`${option} must be valid Unicode, got an unpaired surrogate`);
  }
  const bytes = encoder.encode(name);
  if (bytes.length <= MAX_GROUP_BYTES) return bytes;
  throw new RequestError(
    `${option} must be at most ${MAX_GROUP_BYTES} bytes, got ${bytes.length}; use a hash of it`,
  );
}

function describeText(value: unknown): string {
  return typeof value === "string" ? formatValue(value.slice(0, 40)) : describeType(value);
}

/** @throws RequestError if a transaction's result might not have space to report all its duplicates */
export function checkDeduplicatedCount(mutations: readonly Mutation[]): void {
  if (mutations.length <= MAX_DEDUPLICATED_ENQUEUES) return;
  const deduplicated = mutations.filter(({ kind, value }) =>
    kind === "enqueue" && decodeQueueMessage(value)?.controls?.deduplicationId.length
  );
  const count = deduplicated.length + mutations.filter(({ kind }) => kind === "increment").length;
  if (deduplicated.length === 0 || count <= MAX_DEDUPLICATED_ENQUEUES) return;
  throw new RequestError(
    `a transaction with deduplication can have at most ${MAX_DEDUPLICATED_ENQUEUES} deduplicated enqueues and sums ` +
      `together, got ${count}; split it into several transactions`,
  );
}

/** @throws RequestError if a setting is unknown or invalid */
export function encodeConfiguration(configuration: QueueConfiguration): SettingChange[] {
  // An absent argument is an error, like any other that is not an object.
  validateOptions(configuration ?? null, {
    concurrency: "any",
    groupConcurrency: "any",
    rateLimit: "any",
    failedRetentionMs: "any",
  });
  const { concurrency, groupConcurrency, rateLimit, failedRetentionMs } = configuration;
  const changes: SettingChange[] = [];
  const add = (name: SettingChange["name"], value: number | null | undefined, max: number) => {
    if (value === undefined) return;
    if (value !== null) checkInteger(name, value, 1, max);
    changes.push({ name, value: value ?? 0 });
  };
  add("concurrency", concurrency, MAX_QUEUE_LIMIT);
  add("groupConcurrency", groupConcurrency, MAX_QUEUE_LIMIT);
  add("failedRetentionMs", failedRetentionMs, MAX_FAILED_RETENTION_MS);
  if (rateLimit === undefined) return changes;
  if (rateLimit !== null) {
    validateOptions(rateLimit, { max: "any", windowMs: "any" }, "rateLimit");
    checkInteger("rateLimit.max", rateLimit.max, 1, MAX_QUEUE_LIMIT);
    checkInteger("rateLimit.windowMs", rateLimit.windowMs, 1, MAX_QUEUE_DELAY_MS);
  }
  return [...changes, { name: "rateMax", value: rateLimit?.max ?? 0 }, {
    name: "rateWindowMs",
    value: rateLimit?.windowMs ?? 0,
  }];
}

export function decodeSettings(stored: StoredSettings): QueueSettings {
  return {
    concurrency: stored.concurrency || null,
    groupConcurrency: stored.groupConcurrency,
    rateLimit: stored.rateMax === 0 ? null : { max: stored.rateMax, windowMs: stored.rateWindowMs },
    failedRetentionMs: stored.failedRetentionMs || null,
    isPaused: stored.isPaused,
  };
}

export function decodeGroup({ group, ...counts }: GroupReport): GroupInfo {
  return { name: decoder.decode(group), ...counts };
}
