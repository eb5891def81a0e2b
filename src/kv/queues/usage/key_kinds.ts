/**
 * What each kind of queue key (see `queue_keys.ts`) adds to the totals in `totals.ts`.
 *
 * The columns `space`, `headroom` and `counts` determine the replicated state, so changing a row requires a
 * feature level.
 *
 * @module
 */
import { ByteReader, STORED_SETTINGS } from "../../../../packraft/mod.ts";
import { QueueKeys, type QueuePart } from "../../../encodings/mod.ts";
import { keyPrefixBytes } from "../../engine/entry_records.ts";
import {
  measureJobHeadroom,
  measureKey,
  measureWaiterHeadroom,
  OUTCOME_HEADROOM_BYTES,
} from "./job_space.ts";
import { INDEX_FLAGS, measureLongestKey, STATE_COUNTS, SUBQUEUE_TOTALS, TENANT } from "../records.ts";
import type { KeyCount, QueueSummary, QueueTotals, StatisticsKind } from "./totals.ts";

/** The size to which a queue's activity record grows in an hour, with up to 127 jobs a minute. */
const ACTIVITY_BYTES = 128;

/** A key that is being added (`sign` is 1) or removed (-1), and the totals that it changes. */
interface CountedKey {
  /** The encoded key and value. They are read in place, because views of them are slow to create. */
  readonly entry: Uint8Array;
  readonly keyLength: number;
  readonly valueStart: number;
  /** Its quota usage. */
  readonly bytes: number;
  readonly hasExpiry: boolean;
  readonly version: number;
  readonly sign: 1 | -1;
  readonly keys: QueueKeys;
  readonly queue: QueueSummary;
  readonly usage: QueueTotals;
}

interface KeyKind {
  /**
   * Which limit its bytes count towards. A "waits" key is in no queue, and uses an "after" key's headroom.
   */
  readonly space: "queue" | "settings" | StatisticsKind | "waits";
  /** The space that it sets aside. That is negative if it uses what another key has set aside. */
  readonly headroom?: (key: CountedKey) => number;
  /** The counts of its queue that include it. */
  readonly counts?: readonly KeyCount[];
  /** Updates the totals that need more than a count. */
  readonly track?: (key: CountedKey) => void;
  /** The rules for a tenant's own key of this kind, unless they are those of "in". */
  readonly inTenant?: KeyKind;
}

const PLAIN: KeyKind = { space: "queue" };
const CONTROL: KeyKind = { space: "queue", counts: ["controlCount"] };
const JOB: KeyKind = {
  space: "queue",
  headroom: ({ entry, valueStart, hasExpiry }) => measureJobHeadroom(entry, valueStart, hasExpiry),
};
const READY: KeyKind = { ...JOB, track: trackReady };
/** A subqueue or a tenant gets a turn when its next job can start, so it has set that space aside. */
const TURN: KeyKind = { space: "queue", headroom: ({ bytes }) => -bytes };
const SUBQUEUES: KeyKind = { ...CONTROL, track: trackSubqueues };
const SETTINGS: KeyKind = { ...CONTROL, space: "settings" };
const PAUSE: KeyKind = { space: "settings", counts: ["controlCount", "timedPauseCount"] };
const WAIT_LIST: KeyKind = {
  space: "queue",
  headroom: (key) => measureWaiterHeadroom(key.keys, measureLongestKey(readValue(key))),
};

export const KEY_KINDS: Readonly<Record<QueuePart | "marker", KeyKind>> = {
  marker: PLAIN,
  idle: PLAIN,
  wake: PLAIN,
  offer: { ...PLAIN, counts: ["offerCount"] },
  precedence: { ...PLAIN, counts: ["precedenceCount"] },

  ready: READY,
  ordinary: READY,
  subqueued: READY,
  suspect: READY,
  delayed: JOB,
  claimed: { ...JOB, track: trackClaimed },
  failed: { ...JOB, track: trackFailed },
  index: { ...PLAIN, headroom: (key) => hasOutcome(key) ? OUTCOME_HEADROOM_BYTES : 0, track: trackIndex },
  deduplication: CONTROL,

  totals: {
    space: "totals",
    track: ({ queue, version, sign }) => queue.lastDropVersion = sign > 0 ? version : 0,
  },
  activity: {
    space: "activity",
    headroom: ({ entry, valueStart }) => Math.max(0, ACTIVITY_BYTES - (entry.length - valueStart)),
  },

  settings: { ...SETTINGS, track: trackSettings, inTenant: SETTINGS },
  pause: { ...PAUSE, track: trackPause, inTenant: PAUSE },
  starts: {
    ...PLAIN,
    inTenant: {
      ...CONTROL,
      headroom: ({ bytes, keyLength }) => -Math.min(bytes, measureKey(keyLength, true)),
    },
  },

  subqueues: { ...SUBQUEUES, inTenant: SUBQUEUES },
  subqueue: {
    ...CONTROL,
    headroom: ({ keys }) => measureKey(keys.marker.length),
    inTenant: { ...CONTROL, headroom: ({ keyLength }) => measureKey(keyLength) },
  },
  member: PLAIN,
  ordinaryTurn: { ...TURN, inTenant: { ...TURN, counts: ["controlCount"] } },
  suspectTurn: {
    ...TURN,
    counts: ["suspectTurnCount"],
    inTenant: { ...TURN, counts: ["controlCount", "suspectTurnCount"] },
  },

  in: CONTROL,
  tenants: PLAIN,
  tenant: {
    space: "queue",
    // For its turn and its "starts" key.
    headroom: ({ keyLength }) => measureKey(keyLength) + measureKey(keyLength, true),
    counts: ["controlCount", "tenantCount"],
    track: trackTenant,
  },
  ordinaryTenantTurn: TURN,
  suspectTenantTurn: TURN,

  retention: PLAIN,
  purge: { ...PLAIN, counts: ["controlCount", "purgeCount"] },
  purged: { ...PLAIN, track: trackPurged },
  refresh: { ...PLAIN, counts: ["refreshCount"] },
  sweep: PLAIN,

  after: { ...WAIT_LIST, counts: ["afterCount"], track: ({ usage, sign }) => usage.waitCounts.after += sign },
  again: { ...WAIT_LIST, counts: ["againCount"] },
  waiter: { space: "waits", track: ({ usage, sign }) => usage.waitCounts.waiter += sign },
  ended: { space: "waits", track: ({ usage, sign }) => usage.waitCounts.ended += sign },
};

function trackReady(key: CountedKey): void {
  const { queue, sign } = key;
  queue.readyCount += sign;
  if (queue.readyCount === 0) queue.minReadySinceMs = Infinity;
  if (sign === 1) queue.minReadySinceMs = Math.min(queue.minReadySinceMs, readOrder(key));
}

function trackClaimed(key: CountedKey): void {
  const { queue, sign } = key;
  queue.claimedCount += sign;
  if (queue.claimedCount === 0) queue.minClaimVersion = Infinity;
  if (sign === 1) queue.minClaimVersion = Math.min(queue.minClaimVersion, readOrder(key));
}

function trackFailed({ usage, queue, version, sign }: CountedKey): void {
  usage.failedCount += sign;
  queue.failedCount += sign;
  queue.lastFailureVersion = Math.max(queue.lastFailureVersion, version);
}

function trackIndex(key: CountedKey): void {
  if (readIndexFlags(key) > 0) key.queue.controlCount += key.sign;
  if (hasOutcome(key)) key.queue.outcomeCount += key.sign;
}

function trackSettings(key: CountedKey): void {
  if (STORED_SETTINGS.read(readValue(key)).isPaused) trackPause(key);
}

function trackPause({ usage, queue, sign }: CountedKey): void {
  usage.pausedCount += sign;
  queue.isPaused = sign === 1;
}

function trackSubqueues(key: CountedKey): void {
  const { usage, queue, sign } = key;
  const { waiting, blockedGroups } = SUBQUEUE_TOTALS.read(readValue(key));
  usage.blockedGroupCount += sign * blockedGroups;
  queue.blockedGroups += sign * blockedGroups;
  queue.waiting += sign * waiting;
}

function trackTenant(key: CountedKey): void {
  const { isPaused, isThrottled, isFull } = TENANT.read(readValue(key));
  for (const { holds } of [key.usage, key.queue]) {
    holds.pausedTenants += key.sign * Number(isPaused);
    holds.throttledTenants += key.sign * Number(isThrottled);
    holds.fullTenants += key.sign * Number(isFull);
  }
}

function trackPurged(key: CountedKey): void {
  const { usage, queue, sign } = key;
  const { ready, failed } = STATE_COUNTS.read(readValue(key));
  usage.failedCount -= sign * failed;
  queue.failedCount -= sign * failed;
  queue.readyCount -= sign * ready;
}

function readIndexFlags({ entry, valueStart }: CountedKey): number {
  return (entry[valueStart] ?? 0) & INDEX_FLAGS.all;
}

function hasOutcome(key: CountedKey): boolean {
  return (readIndexFlags(key) & INDEX_FLAGS.hasOutcome) > 0;
}

/** The time or the claim's version in a job's key. */
function readOrder({ entry, keyLength }: CountedKey): number {
  return QueueKeys.parseOrder(entry, keyPrefixBytes(keyLength) + keyLength);
}

function readValue({ entry, valueStart }: CountedKey): ByteReader {
  return new ByteReader(entry, valueStart);
}
