/**
 * The records in a status report, used by `explain` and the dashboard.
 *
 * @module
 */
import { MAX_EVENT_KIND_BYTES, MAX_REASON_BYTES } from "../limits.ts";
import { VOTE_REJECTION, type VoteRejection } from "./records.ts";
import { bool, oneOf, record, type Schema, text, varint } from "../schema.ts";

/** The staleness bound of a read. */
export type AgeFields = {
  /** The last entry reflected in the result. */
  readonly appliedIndex: number;
  /** Whether the node has caught up at least once since it started. If not, `ageMs` is 0 and meaningless. */
  readonly isAgeKnown: boolean;
  /** The result includes every write acknowledged more than this long before the read; 0 if linearizable. */
  readonly ageMs: number;
};
/** Field schemas for {@linkcode AgeFields}. */
export const AGE_FIELDS: {
  readonly appliedIndex: Schema<number>;
  readonly isAgeKnown: Schema<boolean>;
  readonly ageMs: Schema<number>;
} = {
  appliedIndex: varint,
  isAgeKnown: bool,
  ageMs: varint,
};

/** The leader's replication progress for one member. */
export type FollowerReport = {
  readonly id: number;
  readonly role: "voter" | "learner";
  readonly mode: "probe" | "replicate" | "snapshot";
  readonly matchIndex: number;
  /** Time since the member's last response. */
  readonly sinceContactMs: number;
  /** How long the member took to respond to a recent heartbeat; 0 if unknown. */
  readonly roundTripMs: number;
  /** How long the member took to acknowledge recent entries, including its fsync; 0 if unknown. */
  readonly ackMs: number;
  /** Whether the member's state digest differs from the leader's. Either of the two may be the wrong one. */
  readonly stateDiffers: boolean;
  /**
   * Whether the digests differed at an earlier entry and then matched again. Either may have been the wrong
   * one.
   */
  readonly hadMismatch: boolean;
  /**
   * The member's own clock reading (`StatusResponse.clockMs`) at the latest comparison of its state with the
   * leader's, or 0 unless its current and earlier digests all matched then. The reading shows whether the
   * match dates from the member's current process.
   */
  readonly matchedClockMs: number;
  /**
   * Whether the leader has compared the member's wall clock with its own. If not, `wallAheadMs` and
   * `wallBehindMs` are 0.
   */
  readonly isWallClockKnown: boolean;
  /**
   * A lower bound on how far the member's wall clock is ahead of the leader's. `wallBehindMs` is the same for
   * a clock that is behind. At most one of the two is not 0.
   */
  readonly wallAheadMs: number;
  readonly wallBehindMs: number;
};
/** Schema for {@linkcode FollowerReport}. */
export const FOLLOWER_REPORT: Schema<FollowerReport> = record({
  id: varint,
  role: oneOf("voter", "learner"),
  mode: oneOf("probe", "replicate", "snapshot"),
  matchIndex: varint,
  sinceContactMs: varint,
  roundTripMs: varint,
  ackMs: varint,
  stateDiffers: bool,
  hadMismatch: bool,
  matchedClockMs: varint,
  isWallClockKnown: bool,
  wallAheadMs: varint,
  wallBehindMs: varint,
});

/** One voter's response to a candidate or pre-candidate. */
export type VoteReport = {
  readonly id: number;
  readonly result: "none" | "granted" | "rejected";
  readonly rejection: VoteRejection;
};
/** Schema for {@linkcode VoteReport}. */
export const VOTE_REPORT: Schema<VoteReport> = record({
  id: varint,
  result: oneOf("none", "granted", "rejected"),
  rejection: VOTE_REJECTION,
});

/** Counts of the messages sent to one peer since startup, by category. */
export type TrafficReport = {
  /** The peer's node id. */
  readonly id: number;
  /** Heartbeats and their responses. */
  readonly heartbeats: number;
  /** Appends with entries and their responses. */
  readonly entries: number;
  /** Election messages. */
  readonly elections: number;
  readonly snapshots: number;
  readonly others: number;
  /** Time since the peer's last message, or since startup if there has been none. */
  readonly sinceContactMs: number;
};
/** Schema for {@linkcode TrafficReport}. */
export const TRAFFIC_REPORT: Schema<TrafficReport> = record({
  id: varint,
  heartbeats: varint,
  entries: varint,
  elections: varint,
  snapshots: varint,
  others: varint,
  sinceContactMs: varint,
});

/** An event of interest to operators. */
export type EventReport = {
  /** The node's wall clock, as Unix time in ms. */
  readonly wallMs: number;
  /** A machine-readable kind such as "elected". Later versions may add kinds. */
  readonly kind: string;
  /** A description, phrased to follow "Node 1 ". */
  readonly text: string;
  /** If the node was elected, how long it had been without a leader. Otherwise 0. */
  readonly leaderlessMs: number;
  /** For "peerDown" and "peerUp", the node that stopped or started responding. Otherwise 0. */
  readonly peer: number;
};
/** Schema for {@linkcode EventReport}. */
export const EVENT_REPORT: Schema<EventReport> = record({
  wallMs: varint,
  kind: text({ max: MAX_EVENT_KIND_BYTES }),
  text: text({ max: MAX_REASON_BYTES }),
  leaderlessMs: varint,
  peer: varint,
});

/** Client request counts and latencies for an interval of a few seconds. */
export type RateReport = {
  /** The end of the interval on the node's wall clock, as Unix time in ms. */
  readonly wallMs: number;
  readonly durationMs: number;
  /** The number of reads that succeeded. `writes` is the same for writes. */
  readonly reads: number;
  readonly writes: number;
  /**
   * The median latency of successful reads in microseconds, or 0 if there were none. The other `Us` fields
   * give the 99th percentile, and the same for writes.
   */
  readonly readP50Us: number;
  readonly readP99Us: number;
  readonly writeP50Us: number;
  readonly writeP99Us: number;
  /** The number of requests that failed. `slowFailures` counts the failures that took more than 500 ms. */
  readonly failures: number;
  readonly slowFailures: number;
};
/** Schema for {@linkcode RateReport}. */
export const RATE_REPORT: Schema<RateReport> = record({
  wallMs: varint,
  durationMs: varint,
  reads: varint,
  writes: varint,
  readP50Us: varint,
  readP99Us: varint,
  writeP50Us: varint,
  writeP99Us: varint,
  failures: varint,
  slowFailures: varint,
});

/** A number in a status report that is identified by an id, so that older clients can ignore it. */
export type StatusNumber = {
  /** What the number measures. `docs/reference/protocol.md` lists the ids. */
  readonly id: number;
  readonly value: number;
};
/** Schema for {@linkcode StatusNumber}. */
export const STATUS_NUMBER: Schema<StatusNumber> = record({ id: varint, value: varint });

/** The id of each {@linkcode StatusNumber}. Never change or reuse an id that has been released. */
export const STATUS_NUMBER_IDS = {
  /** No node sends this id, so tests can use it as one that a client does not know. */
  reservedForTests: 0,
  /** What the node waits for an operator's consent to: 0 for nothing, 1 to bootstrap, 2 to resume. */
  question: 1,
  /** The id to send in a ConsentRequest, or 0. */
  questionId: 2,
  /** The index at which the cluster's log would end after that consent, or 0. */
  questionIndex: 3,
  /** The Unix time in ms of the node's last log entry, or 0 if unknown. */
  lastEntryMs: 4,
  /** 1 if the node may bootstrap without hearing from every voter. */
  newCluster: 5,
  /** 1 if the node has resumed from a copied directory since it started. */
  resumed: 6,
  /** The number of queues that are paused. */
  pausedQueues: 7,
  /** The number of groups, in all queues, that a failed job blocks. */
  blockedGroups: 8,
  /** The numbers of tenants, in all queues, that are paused, at a limit, and full. */
  pausedTenants: 9,
  throttledTenants: 10,
  fullTenants: 11,
  /** The number of queues whose workers run one job at a time because of suspects, up to 200. */
  isolatingQueues: 12,
} as const;

/** The values of the status number `question`, by position. */
export const QUESTIONS = [undefined, "bootstrap", "resume"] as const;

/** Returns the value with this id, or `undefined` if the node is too old to report it. */
export function findStatusNumber(
  report: { readonly numbers?: readonly StatusNumber[] },
  id: number,
): number | undefined {
  return report.numbers?.find((number) => number.id === id)?.value;
}

/**
 * A node's free disk space, or null if unknown. Nodes report unknown as 0, so 0 is trusted only when the disk
 * is full.
 */
export function knownFreeBytes(
  { freeBytes, writeBlock }: { readonly freeBytes: number; readonly writeBlock: WriteBlock },
): number | null {
  return freeBytes === 0 && writeBlock !== "noSpace" ? null : freeBytes;
}

/** Why a node cannot write to disk. While blocked, it serves reads but acknowledges nothing new. */
export type WriteBlock =
  | "none"
  /** The disk is full or a quota is exceeded. */
  | "noSpace"
  /** The file descriptor limit has been reached. */
  | "noDescriptor"
  /** The file size limit has been reached. */
  | "fileTooLarge"
  /**
   * The node's files were removed, moved or replaced while it ran. Its memory may hold the last copy of the
   * data.
   */
  | "displacedFiles"
  /** The node lacks permission to create files in its data directory. */
  | "noPermission";
/** Schema for {@linkcode WriteBlock}. */
export const WRITE_BLOCK: Schema<WriteBlock> = oneOf(
  "none",
  "noSpace",
  "noDescriptor",
  "fileTooLarge",
  "displacedFiles",
  "noPermission",
);
