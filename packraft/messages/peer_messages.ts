/**
 * The messages between nodes.
 *
 * A response says what it answers (`requestTerm`, `matchIndex`, `readRound`), because peer messages are one-shot: a
 * reply arrives on a connection of its own and cannot be paired by the connection it came on.
 *
 * @module
 */
import { MAX_ENTRIES_PER_MESSAGE, MAX_SNAPSHOT_CHUNK_BYTES } from "../limits.ts";
import type { MessageTable } from "./message_table.ts";
import {
  CONFIGURATION,
  type Configuration,
  ENTRY,
  type Entry,
  RECALL,
  type Recall,
  VOTE_REFUSAL,
  type VoteRefusal,
} from "./records.ts";
import { bool, bytes, list, record, type Schema, varint, varintUpTo } from "../schema.ts";

/** Entries of the log, one behind the other. */
export const ENTRIES: Schema<readonly Entry[]> = list(ENTRY, { max: MAX_ENTRIES_PER_MESSAGE });
/** The hash of a node's state: 32 bits. */
export const STATE_HASH: Schema<number> = varintUpTo(2 ** 32 - 1);

/** Who stands for election, and with which log. */
export type VoteRequestFields = {
  readonly term: number;
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
};
const VOTE_REQUEST = { term: varint, lastLogIndex: varint, lastLogTerm: varint };
/** Whether the voter votes for the candidate, or would; and if not, why. */
export type VoteResponseFields = {
  /** The voter's currentTerm. */
  readonly term: number;
  /** The `term` of the request that this answers. */
  readonly requestTerm: number;
  readonly voteGranted: boolean;
  readonly refusal: VoteRefusal;
  /** The index of the voter's newest committed configuration: a candidate with a newer one knows better. */
  readonly configurationIndex: number;
};
const VOTE_RESPONSE = {
  term: varint,
  requestTerm: varint,
  voteGranted: bool,
  refusal: VOTE_REFUSAL,
  configurationIndex: varint,
};

/** "Would you vote for me?" `term` is the term the sender would stand in; nobody's state changes. */
export type PreVoteRequest = { readonly type: "PreVoteRequest" } & VoteRequestFields;

/** The answer to a {@linkcode PreVoteRequest}. */
export type PreVoteResponse = { readonly type: "PreVoteResponse" } & VoteResponseFields;

/** "Vote for me." The sender stands in `term`. */
export type RequestVoteRequest = {
  readonly type: "RequestVoteRequest";
  /** Whether the leader itself has asked the sender to stand: then a living leader is no reason to refuse. */
  readonly isTransfer: boolean;
} & VoteRequestFields;

/** The answer to a {@linkcode RequestVoteRequest}. */
export type RequestVoteResponse = { readonly type: "RequestVoteResponse" } & VoteResponseFields;

/** A leader sends entries, or none to say that it still leads. */
export type AppendEntriesRequest = {
  readonly type: "AppendEntriesRequest";
  readonly term: number;
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  readonly leaderCommit: number;
  /** The newest round of leadership checks (ReadIndex); the response carries it back. */
  readonly readRound: number;
  /** "What is the hash of your state right after this entry?" 0 to ask nothing. */
  readonly hashIndex: number;
  /** "Your state differs from that of the majority, and this is the first entry after which it does." 0: it does not. */
  readonly divergesAt: number;
  /** The hash that the receiver has shown for that entry, else 0. If it has another now, the verdict is not for it. */
  readonly wrongHash: number;
  /**
   * A `clockMs` of the receiver's: every write that was answered before its clock showed this is at or before
   * `leaderCommit`. 0 if nothing of the kind is known.
   */
  readonly currentAtMs: number;
  readonly entries: readonly Entry[];
};

/** The answer to an {@linkcode AppendEntriesRequest}. */
export type AppendEntriesResponse = {
  readonly type: "AppendEntriesResponse";
  readonly term: number;
  /** The `term` of the request that this answers: a stale term's acknowledgement must not count. */
  readonly requestTerm: number;
  readonly success: boolean;
  /** On success: the log is known to equal the leader's up to here, and is durable. Otherwise 0. */
  readonly matchIndex: number;
  /** The request's prevLogIndex: says which probe was answered. */
  readonly prevLogIndex: number;
  /** On a mismatch: the term of the conflicting entry, or 0 where the log is too short. */
  readonly conflictTerm: number;
  /** On a mismatch: the first index of that term, or the index after the last where it is too short. */
  readonly conflictIndex: number;
  readonly readRound: number;
  /** The entry that the hash is of: the request's hashIndex, or 0 if the hash is not known (any more, or yet). */
  readonly hashIndex: number;
  readonly stateHash: number;
  /** What the sender's clock shows, to come back as `currentAtMs`. Only the sender knows where it counts from. */
  readonly clockMs: number;
  /** Whether clients watch the sender's state. Then it wants to hear of each commit at once. */
  readonly isWatched: boolean;
};

/**
 * A piece of a snapshot for a follower that lacks entries which the leader's log no longer has. What is sent
 * is the part of the snapshot file that is the same on all nodes.
 */
export type InstallSnapshotRequest = {
  readonly type: "InstallSnapshotRequest";
  readonly term: number;
  /** The snapshot stands for all entries up to this one, which has that term. */
  readonly lastIncludedIndex: number;
  readonly lastIncludedTerm: number;
  /** The size of the whole, and its checksum: what makes two snapshots of one index the same. */
  readonly totalBytes: number;
  readonly checksum: number;
  /** Where `data` belongs. */
  readonly offset: number;
  readonly data: Uint8Array;
};

/** The answer to an {@linkcode InstallSnapshotRequest}. */
export type InstallSnapshotResponse = {
  readonly type: "InstallSnapshotResponse";
  readonly term: number;
  readonly requestTerm: number;
  readonly lastIncludedIndex: number;
  /** How much of it the follower has: the next piece begins here, whatever was sent. */
  readonly nextOffset: number;
  /** Whether all of it is durable and in use: the log equals the leader's up to lastIncludedIndex. */
  readonly installed: boolean;
  /** The newest readRound that the sender has heard from this leader: it shows that this is no earlier life. */
  readonly readRound: number;
};

/** "I do not know what I have promised: let me begin anew." */
export type RejoinRequest = {
  readonly type: "RejoinRequest";
  readonly term: number;
  /** Drawn at random when the node started: the number of its question, and of the life that is to begin with it. */
  readonly round: number;
  /** The `term` and `readRound` of the receiver's last answer to this round, or 0: they show that it still asks. */
  readonly answerTerm: number;
  readonly readRound: number;
};

/** The answer to a {@linkcode RejoinRequest}: what a node needs to know before it begins anew. */
export type RejoinResponse = {
  readonly type: "RejoinResponse";
  /** Durable. */
  readonly term: number;
  readonly round: number;
  readonly recall: Recall;
  /**
   * The sender leads, and it is committed that the node begins a new life with this round. It begins in this term as
   * one that voted for this leader.
   */
  readonly isAdmitted: boolean;
  /** That life; otherwise the newest life of the node that is known to be committed. */
  readonly life: number;
  /** The sender leads, and another life of the node was heard from just now: two directories run under one id. */
  readonly isElsewhere: boolean;
  /** The sender's newest round of heartbeats if it leads, else 0. The next request repeats it. */
  readonly readRound: number;
  /** The newest entry that the sender knows to be committed. */
  readonly commitIndex: number;
  readonly commitTerm: number;
  /** The last entry that the sender has, durably. */
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
  /** The newest configuration that is known to be committed, then the newest of all if that is another. */
  readonly configurations: readonly Configuration[];
};

/** "You have forgotten something: begin anew." Any node that notices sends it. */
export type LifeNotice = {
  readonly type: "LifeNotice";
  readonly term: number;
  /** The life of the receiver that the sender knows to be committed. */
  readonly life: number;
  /** The receiver is in that life, and lacks what it has acknowledged in it. */
  readonly hasForgotten: boolean;
};

/** From a leader: "stand for election now, without waiting". */
export type TimeoutNowRequest = {
  readonly type: "TimeoutNowRequest";
  readonly term: number;
};

/** From a follower to its leader: "let me lead". Answered by a TimeoutNowRequest when it can, or not at all. */
export type LeadershipRequest = {
  readonly type: "LeadershipRequest";
  readonly term: number;
};

/** A follower asks its leader from which index on a read is current (ReadIndex). */
export type ReadIndexRequest = {
  readonly type: "ReadIndexRequest";
  readonly term: number;
  /** Drawn anew for each question: an answer to an earlier one says nothing about later reads. */
  readonly round: number;
};

/** The answer to a {@linkcode ReadIndexRequest}. */
export type ReadIndexResponse = {
  readonly type: "ReadIndexResponse";
  readonly term: number;
  readonly requestTerm: number;
  readonly round: number;
  /** Whether the sender leads, and a majority has said so since the question came. */
  readonly confirmed: boolean;
  readonly readIndex: number;
};

/** Any message between nodes, told apart by `type`. */
export type PeerMessage =
  | PreVoteRequest
  | PreVoteResponse
  | RequestVoteRequest
  | RequestVoteResponse
  | AppendEntriesRequest
  | AppendEntriesResponse
  | InstallSnapshotRequest
  | InstallSnapshotResponse
  | RejoinRequest
  | RejoinResponse
  | LifeNotice
  | TimeoutNowRequest
  | LeadershipRequest
  | ReadIndexRequest
  | ReadIndexResponse;

/** The messages between nodes: number, name, fields. */
export const PEER_MESSAGES: MessageTable<PeerMessage> = {
  PreVoteRequest: { number: 0x01, schema: record(VOTE_REQUEST) },
  PreVoteResponse: { number: 0x02, schema: record(VOTE_RESPONSE) },
  RequestVoteRequest: {
    number: 0x03,
    schema: record({
      ...VOTE_REQUEST,
      isTransfer: bool,
    }),
  },
  RequestVoteResponse: { number: 0x04, schema: record(VOTE_RESPONSE) },
  AppendEntriesRequest: {
    number: 0x05,
    schema: record({
      term: varint,
      prevLogIndex: varint,
      prevLogTerm: varint,
      leaderCommit: varint,
      readRound: varint,
      hashIndex: varint,
      divergesAt: varint,
      wrongHash: STATE_HASH,
      currentAtMs: varint,
      entries: ENTRIES,
    }),
  },
  AppendEntriesResponse: {
    number: 0x06,
    schema: record({
      term: varint,
      requestTerm: varint,
      success: bool,
      matchIndex: varint,
      prevLogIndex: varint,
      conflictTerm: varint,
      conflictIndex: varint,
      readRound: varint,
      hashIndex: varint,
      stateHash: STATE_HASH,
      clockMs: varint,
      isWatched: bool,
    }),
  },
  InstallSnapshotRequest: {
    number: 0x07,
    schema: record({
      term: varint,
      lastIncludedIndex: varint,
      lastIncludedTerm: varint,
      totalBytes: varint,
      checksum: varintUpTo(2 ** 32 - 1),
      offset: varint,
      data: bytes({ max: MAX_SNAPSHOT_CHUNK_BYTES }),
    }),
  },
  InstallSnapshotResponse: {
    number: 0x08,
    schema: record({
      term: varint,
      requestTerm: varint,
      lastIncludedIndex: varint,
      nextOffset: varint,
      installed: bool,
      readRound: varint,
    }),
  },
  RejoinRequest: {
    number: 0x09,
    schema: record({
      term: varint,
      round: varint,
      answerTerm: varint,
      readRound: varint,
    }),
  },
  RejoinResponse: {
    number: 0x0a,
    schema: record({
      term: varint,
      round: varint,
      recall: RECALL,
      isAdmitted: bool,
      life: varint,
      isElsewhere: bool,
      readRound: varint,
      commitIndex: varint,
      commitTerm: varint,
      lastLogIndex: varint,
      lastLogTerm: varint,
      configurations: list(CONFIGURATION, { max: 2 }),
    }),
  },
  LifeNotice: {
    number: 0x0e,
    schema: record({
      term: varint,
      life: varint,
      hasForgotten: bool,
    }),
  },
  TimeoutNowRequest: { number: 0x0b, schema: record({ term: varint }) },
  LeadershipRequest: { number: 0x0f, schema: record({ term: varint }) },
  ReadIndexRequest: {
    number: 0x0c,
    schema: record({
      term: varint,
      round: varint,
    }),
  },
  ReadIndexResponse: {
    number: 0x0d,
    schema: record({
      term: varint,
      requestTerm: varint,
      round: varint,
      confirmed: bool,
      readIndex: varint,
    }),
  },
};
