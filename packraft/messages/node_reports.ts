/**
 * What nodes report of themselves and of the others, for whoever explains a cluster or draws a picture of it.
 *
 * @module
 */
import { MAX_EVENT_KIND_BYTES, MAX_REASON_BYTES } from "../limits.ts";
import { VOTE_REFUSAL, type VoteRefusal } from "./records.ts";
import { bool, oneOf, record, type Schema, text, varint } from "../schema.ts";

/** How old the result of a read may be. */
export type AgeFields = {
  /** The state is the one right after this entry. */
  readonly appliedIndex: number;
  /** Whether the node has ever had all that was committed, since it started; if not, ageMs is 0 and says nothing. */
  readonly isAgeKnown: boolean;
  /** The state has every write answered more than this many milliseconds before the question; 0 if linearizable. */
  readonly ageMs: number;
};
/** The forms in bytes of {@linkcode AgeFields}. */
export const AGE_FIELDS: {
  readonly appliedIndex: Schema<number>;
  readonly isAgeKnown: Schema<boolean>;
  readonly ageMs: Schema<number>;
} = {
  appliedIndex: varint,
  isAgeKnown: bool,
  ageMs: varint,
};

/** What a leader knows of another member. */
export type FollowerReport = {
  readonly id: number;
  readonly role: "voter" | "learner";
  readonly mode: "probe" | "replicate" | "snapshot";
  readonly matchIndex: number;
  /** How long ago it was last heard from. */
  readonly silentMs: number;
};
/** The form in bytes of {@linkcode FollowerReport}. */
export const FOLLOWER_REPORT: Schema<FollowerReport> = record({
  id: varint,
  role: oneOf("voter", "learner"),
  mode: oneOf("probe", "replicate", "snapshot"),
  matchIndex: varint,
  silentMs: varint,
});

/** What a node that stands for election has heard from another. */
export type VoteReport = {
  readonly id: number;
  readonly answer: "none" | "granted" | "refused";
  readonly refusal: VoteRefusal;
};
/** The form in bytes of {@linkcode VoteReport}. */
export const VOTE_REPORT: Schema<VoteReport> = record({
  id: varint,
  answer: oneOf("none", "granted", "refused"),
  refusal: VOTE_REFUSAL,
});

/** How many messages a node has sent to another since it started, by what they were about; and when it last heard from it. */
export type TrafficReport = {
  /** The other node. */
  readonly id: number;
  /** That a leader still leads, and that it was heard. */
  readonly heartbeats: number;
  /** Entries of the log, and what became of them. */
  readonly entries: number;
  /** Who is to lead. */
  readonly elections: number;
  readonly snapshots: number;
  /** All else. */
  readonly others: number;
  /** How long ago a message came from there; if none ever did, how long ago the node started. */
  readonly silentMs: number;
};
/** The form in bytes of {@linkcode TrafficReport}. */
export const TRAFFIC_REPORT: Schema<TrafficReport> = record({
  id: varint,
  heartbeats: varint,
  entries: varint,
  elections: varint,
  snapshots: varint,
  others: varint,
  silentMs: varint,
});

/** Something that happened in a node, which a person may want to know. */
export type EventReport = {
  /** What the node's wall clock showed, in ms since 1970. */
  readonly wallMs: number;
  /** What kind of thing it was, in one word for programs, such as "elected". New versions have new words. */
  readonly kind: string;
  /** For people, to be put after "Node 1 ". */
  readonly text: string;
  /** If the node came to lead: how long it had heard from no leader. Otherwise 0. */
  readonly leaderlessMs: number;
};
/** The form in bytes of {@linkcode EventReport}. */
export const EVENT_REPORT: Schema<EventReport> = record({
  wallMs: varint,
  kind: text({ max: MAX_EVENT_KIND_BYTES }),
  text: text({ max: MAX_REASON_BYTES }),
  leaderlessMs: varint,
});

/** What a node did for clients in an interval of some seconds. */
export type PaceReport = {
  /** When the interval ended, by the node's wall clock, in ms since 1970; and how long it was. */
  readonly wallMs: number;
  readonly lastedMs: number;
  readonly reads: number;
  readonly writes: number;
  /**
   * Half of the reads, and 99 of 100, were answered within this many microseconds; 0 if there were none. The same goes
   * for writes.
   */
  readonly readP50Us: number;
  readonly readP99Us: number;
  readonly writeP50Us: number;
  readonly writeP99Us: number;
};
/** The form in bytes of {@linkcode PaceReport}. */
export const PACE_REPORT: Schema<PaceReport> = record({
  wallMs: varint,
  lastedMs: varint,
  reads: varint,
  writes: varint,
  readP50Us: varint,
  readP99Us: varint,
  writeP50Us: varint,
  writeP99Us: varint,
});

/** What keeps a node from writing to its disk. It waits that out: it promises nothing new, and serves reads. */
export type WriteObstacle =
  | "none"
  /** The disk is full, or a quota is used up. */
  | "noSpace"
  /** It may open no more files. */
  | "noDescriptor"
  /** A file may not grow. */
  | "fileTooLarge"
  /** Its files were removed, moved or replaced while it ran. Its memory may hold the last copy of the data. */
  | "displacedFiles";
/** The form in bytes of {@linkcode WriteObstacle}. */
export const WRITE_OBSTACLE: Schema<WriteObstacle> = oneOf(
  "none",
  "noSpace",
  "noDescriptor",
  "fileTooLarge",
  "displacedFiles",
);
