/**
 * The controls of queues: groups, priorities, deduplication and a queue's settings. All of them need feature
 * level 1.
 *
 * @module
 */
import { bool, bytes, list, oneOf, record, type Schema, varint, varintUpTo } from "../schema.ts";

/** The feature level of everything in this module, and of keeping failed messages. */
export const QUEUE_CONTROLS_LEVEL = 1;
/** The maximum size of a group's name, and of a deduplication id. */
export const MAX_GROUP_BYTES = 256;
/** The highest priority. The lowest is its negative. */
export const MAX_PRIORITY = 1_000;
/**
 * The most deduplicated enqueues in a transaction, counted together with its increments. The result has up to
 * 13 bytes for each, and must fit in `MAX_RESULT_BYTES`.
 */
export const MAX_DEDUPLICATED_ENQUEUES = 64;
/** The most groups that a `queueGroups` query returns. */
export const MAX_LISTED_GROUPS = 1_000;
/**
 * How long failed messages are kept in Deno KV's queue by default, and in every queue at level 0: 14 days.
 */
export const DENO_FAILED_RETENTION_MS = 1_209_600_000;

/** A group's name, in UTF-8. */
export const GROUP_NAME: Schema<Uint8Array> = bytes({ min: 1, max: MAX_GROUP_BYTES });

/**
 * What decides when a message starts. It follows the `QueueMessage`, unless all fields have their defaults.
 */
export type MessageControls = {
  /** Empty for a message without a group. */
  readonly group: Uint8Array;
  /** {@linkcode MAX_PRIORITY} minus the priority, so the lowest rank starts first. */
  readonly rank: number;
  /** Empty if the message has no deduplication id, or has freed it. */
  readonly deduplicationId: Uint8Array;
  /** When the message frees that id. */
  readonly until: "finished" | "started";
  /** Orders the messages of a group. The store assigns it when the message is first ready; 0 until then. */
  readonly sequence: number;
};
/** Schema for {@linkcode MessageControls}. */
export const MESSAGE_CONTROLS: Schema<MessageControls> = record({
  group: bytes({ max: MAX_GROUP_BYTES }),
  rank: varintUpTo(2 * MAX_PRIORITY),
  deduplicationId: bytes({ max: MAX_GROUP_BYTES }),
  until: oneOf("finished", "started"),
  sequence: varint,
});

/** A queue's settings as they are stored. A number is 0 for its default. */
export type StoredSettings = {
  readonly isPaused: boolean;
  /** The most messages that are claimed at a time. Default: no limit. */
  readonly concurrency: number;
  /** The most messages of one group that are claimed at a time. Default: 1. */
  readonly groupConcurrency: number;
  /** The most messages that are claimed in any `rateWindowMs`. Default: no limit. */
  readonly rateMax: number;
  readonly rateWindowMs: number;
  /** How long failed messages are kept. Default: for ever, except in Deno KV's queue. */
  readonly failedRetentionMs: number;
};
/** Schema for {@linkcode StoredSettings}. */
export const STORED_SETTINGS: Schema<StoredSettings> = record({
  isPaused: bool,
  concurrency: varint,
  groupConcurrency: varint,
  rateMax: varint,
  rateWindowMs: varint,
  failedRetentionMs: varint,
});
/** The settings of a queue that has not been configured. */
export const DEFAULT_SETTINGS: StoredSettings = {
  isPaused: false,
  concurrency: 0,
  groupConcurrency: 0,
  rateMax: 0,
  rateWindowMs: 0,
  failedRetentionMs: 0,
};

/** A new value for one of a queue's settings. For `isPaused`, it is 0 or 1. */
export type SettingChange = { readonly name: keyof StoredSettings; readonly value: number };
/** Schema for {@linkcode SettingChange}. */
export const SETTING_CHANGE: Schema<SettingChange> = record({
  name: oneOf("isPaused", "concurrency", "groupConcurrency", "rateMax", "rateWindowMs", "failedRetentionMs"),
  value: varint,
});
/** Schema for the changes of one `configureQueue` command. */
export const SETTING_CHANGES: Schema<readonly SettingChange[]> = list(SETTING_CHANGE, { max: 6 });

/** What holds a queue's ready messages back. */
export type ControlReport = {
  readonly isPaused: boolean;
  /** Whether the concurrency limit or the rate limit lets no message start now. */
  readonly isAtLimit: boolean;
  /** The number of ready messages that wait for others of their group. */
  readonly waiting: number;
  /** The number of groups that a failed message blocks. */
  readonly blockedGroups: number;
};
/** Schema for {@linkcode ControlReport}. */
export const CONTROL_REPORT: Schema<ControlReport> = record({
  isPaused: bool,
  isAtLimit: bool,
  waiting: varint,
  blockedGroups: varint,
});

/** A group, with the number of its messages in each state. */
export type GroupReport = {
  readonly group: Uint8Array;
  readonly ready: number;
  readonly delayed: number;
  readonly claimed: number;
  readonly failed: number;
  readonly isBlocked: boolean;
};
/** Schema for {@linkcode GroupReport}. */
export const GROUP_REPORT: Schema<GroupReport> = record({
  group: GROUP_NAME,
  ready: varint,
  delayed: varint,
  claimed: varint,
  failed: varint,
  isBlocked: bool,
});
