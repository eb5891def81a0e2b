/**
 * Per-role server state. Each role holds only its own fields, so stale state such as old votes or a previous
 * leader cannot survive a transition (as in Diego Ongaro's raft.model).
 *
 * @module
 */
import type { OpenBatch } from "./pacing.ts";
import type { Readings } from "./time/clock_readings.ts";
import type { Progress } from "./replication/progress.ts";
import type {
  Configuration,
  DiskState,
  GatedAction,
  LogPosition,
  NodeId,
  RaftEvent,
  RejoinResponse,
  VoteRejection,
} from "./types.ts";

export interface Follower {
  readonly name: "follower";
  /** The leader of currentTerm, or 0 while none is known. */
  leader: NodeId;
  /** When the leader's last message arrived. */
  lastContactMs: number;
  /**
   * Whether the election timeout has already been extended because of a process stall since the leader's last
   * message. It is extended only once.
   */
  hasWaited: boolean;
  /**
   * The committed index that the leader's log conflicts with, and the times of the first and latest conflict.
   */
  contradiction:
    | { readonly index: number; readonly sinceMs: number; readonly reportedMs: number }
    | undefined;
  readonly reads: FollowerReads;
}

/** Linearizable reads pending on a follower. */
export interface FollowerReads {
  /** Reads not yet covered by a ReadIndexRequest. */
  waiting: number[];
  /**
   * The ReadIndexRequests that await a response, oldest first. Each has its nonce (`round`) and the tokens of
   * the reads that no earlier request covers.
   */
  readonly inFlight: (OpenBatch & { readonly round: number; readonly tokens: readonly number[] })[];
  requestedMs: number;
  /** How long the network delays a request, according to the leader's last response (`pacing.ts`). */
  networkDelayMs: number;
  /** Reads that have a read index from the leader. Each is released once its `readIndex` is applied. */
  confirmed: ConfirmedRead[];
}

export interface ConfirmedRead {
  readonly token: number;
  readonly readIndex: number;
}

export interface PreCandidate {
  readonly name: "preCandidate";
  /** The election in currentTerm that timed out, if any. Late votes can still win it. */
  readonly election: Candidate | undefined;
  /** The nodes that granted a pre-vote, including this one. */
  readonly granted: NodeId[];
  readonly rejected: Map<NodeId, VoteRejection>;
}

export interface Candidate {
  readonly name: "candidate";
  /** The nodes that granted a vote. Includes this one once its vote is durable. */
  readonly granted: NodeId[];
  readonly rejected: Map<NodeId, VoteRejection>;
}

export interface Leader {
  readonly name: "leader";
  /** The replication progress of each other member, including recently removed ones. */
  readonly progress: Map<NodeId, Progress>;
  /** The index of this term's initial no-op. */
  readonly termStartIndex: number;
  heartbeatDueMs: number;
  /** The network delay to the nearest quorum that is responding (`pacing.ts`). */
  quorumDelayMs: number;
  /** When the last write or read arrived. */
  lastRequestMs: number;
  /**
   * Commit latencies, which tell whether a commit is overdue (`timestamps.ts`). `currentMs` is how long
   * uncommitted entries have been waiting since the last commit. `previousMs` is a decaying maximum of the
   * earlier waits.
   */
  readonly commitWait: { currentMs: number; previousMs: number };
  readonly reads: LeaderReads;
  /** The leader's own clock readings (`staleness.ts`). */
  readonly readings: Readings;
  transfer: LeaderTransfer | undefined;
  /** The index whose digest is requested from followers. */
  digestIndex: number;
  /**
   * The index that becomes `digestIndex` at the next heartbeat. It is normally the leader's `lastApplied` at
   * the latest heartbeat, which followers should have applied by the next one.
   */
  nextDigestIndex: number;
}

/** A leadership transfer in progress. */
export interface LeaderTransfer {
  readonly to: NodeId;
  readonly deadlineMs: number;
  /** The tokens of the requests that wait for the outcome. */
  readonly tokens: number[];
  /** When the last TimeoutNowRequest was sent. */
  sentMs: number;
}

/** A follower's ReadIndexRequest. */
export interface FollowerRead {
  readonly from: NodeId;
  readonly round: number;
}

/** A local client's read, or a follower's. */
export type Read = { readonly token: number } | FollowerRead;

/** Reads that wait for a quorum to acknowledge a round of heartbeats. */
export interface ReadRound extends OpenBatch {
  readonly round: number;
  readonly readIndex: number;
  readonly reads: readonly Read[];
}

/** Linearizable reads pending on the leader. They move from `waiting` to `rounds` to `confirmed`. */
export interface LeaderReads {
  /** Reads that wait for the next heartbeat round to start. */
  waiting: Read[];
  /** The number of the latest heartbeat round. Each broadcast of heartbeats starts a new round. */
  round: number;
  /** The heartbeat rounds with reads that a quorum has yet to acknowledge, oldest first. */
  readonly rounds: ReadRound[];
  /** Local reads whose round a quorum has acknowledged. Each is released once its `readIndex` is applied. */
  confirmed: ConfirmedRead[];
}

/** A server whose disk is not intact. It does not participate in Raft until it has rejoined (`rejoin.ts`). */
export interface Rejoining {
  readonly name: "rejoining";
  readonly diskState: Exclude<DiskState, "intact">;
  /** The nonce of this rejoin attempt. */
  readonly round: number;
  /** The latest response from each peer. */
  readonly responses: Map<NodeId, PeerRejoinState>;
  /**
   * The latest configuration that this server or a responding peer knows to be committed. `others` has the
   * possibly uncommitted ones.
   */
  committed: Configuration;
  others: Configuration[];
  /** Whether nodes from more than one cluster have responded. */
  isMixed: boolean;
  /**
   * The first committed cluster uid that this server has learned of, or "". It outlasts the peer's response,
   * which a restart on an empty disk would replace.
   */
  heardUid: string;
  /**
   * The nodes that have contacted this server on their own initiative. It queries them too, because they may
   * know of newer members.
   */
  readonly contactedBy: Set<NodeId>;
  readonly startedMs: number;
  retryDueMs: number;
  /** The leader that reports another active incarnation of this node, and since when. */
  duplicate: { readonly reportedBy: NodeId; readonly term: number; readonly sinceMs: number } | undefined;
  /**
   * Since when the peers' `RejoinResponse`s have shown that no quorum has an intact or restored log.
   * Undefined before that, and again once they show such a quorum or a peer falls silent.
   */
  noQuorumSinceMs: number | undefined;
  /** The latest question to the operator, and whether its answer is all that this server still waits for. */
  question: Question | undefined;
  isAwaitingConsent: boolean;
  /** The last emitted event of each kind, as JSON, so that repeats can be suppressed. */
  readonly emitted: Map<RaftEvent["kind"], string>;
}

/** A step for which a server needs the operator's consent (`consent.ts`). */
export interface Question {
  readonly action: GatedAction;
  /** The random number with which the operator names this question. */
  readonly id: number;
  /** The action and the state that it would start from, as a string to compare. */
  readonly subject: string;
  /** Where the cluster's log would end. Any later write is lost. */
  readonly logEnd: LogPosition;
}

/** The retained fields of a peer's RejoinResponse. */
export interface PeerRejoinState extends
  Pick<
    RejoinResponse,
    | "diskState"
    | "term"
    | "readRound"
    | "incarnation"
    | "commitIndex"
    | "commitTerm"
    | "lastLogIndex"
    | "lastLogTerm"
  > {
  /**
   * The incarnation of the peer that responded. By contrast, the `incarnation` field is this server's, as
   * that peer knows it.
   */
  readonly senderIncarnation: number;
  /** When this response arrived. It may have been sent much earlier. */
  readonly receivedMs: number;
}

export type Role = Follower | PreCandidate | Candidate | Leader | Rejoining;

/** Returns the election in currentTerm that this server can still win, if any. */
export function openElection(role: Role): Candidate | undefined {
  return role.name === "candidate" ? role : role.name === "preCandidate" ? role.election : undefined;
}

/** Returns when the role's next timer fires. */
export function nextDeadlineMs(role: Role, electionDeadlineMs: number): number {
  switch (role.name) {
    case "leader":
      return role.heartbeatDueMs;
    case "rejoining":
      return role.retryDueMs;
    case "follower":
    case "preCandidate":
    case "candidate":
      return electionDeadlineMs;
  }
}
