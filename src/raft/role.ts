/**
 * The roles of a server. Each holds only the state that exists in that role. So a follower has no old vote count, and a
 * leader has no other leader that it could mistake for the present one (raft.model by Diego Ongaro has the same shape).
 *
 * @module
 */
import type { Readings } from "./time/clock_readings.ts";
import type { Progress } from "./replication/progress.ts";
import type { Configuration, NodeId, RaftEvent, Recall, RejoinResponse, VoteRefusal } from "./types.ts";

export interface Follower {
  readonly name: "follower";
  /** The leader of currentTerm, or 0 while none is known. */
  leader: NodeId;
  /** When it was last heard from. */
  heardMs: number;
  /** Whether it got more time since then, because this server stood still. */
  hasWaited: boolean;
  /** The committed entry that the leader's log contradicts, since when the leader has said so, and when last. */
  contradiction: { readonly index: number; readonly sinceMs: number; readonly saidMs: number } | undefined;
  readonly reads: FollowerReads;
}

/** Reads that a follower serves: it asks its leader from which index on they are current. */
export interface FollowerReads {
  /** Not asked for yet. */
  waiting: number[];
  /** What was asked last, and for which reads; 0 for nothing. */
  round: number;
  asked: readonly number[];
  askedMs: number;
  /** Answered when `readIndex` is applied. */
  confirmed: ConfirmedRead[];
}

export interface ConfirmedRead {
  readonly token: number;
  readonly readIndex: number;
}

export interface PreCandidate {
  readonly name: "preCandidate";
  /** Who would vote for this server, itself included. */
  readonly granted: NodeId[];
  /** Who would not, and why. */
  readonly refused: Map<NodeId, VoteRefusal>;
}

export interface Candidate {
  readonly name: "candidate";
  /** Who did vote for this server. Its own vote is in here once it is durable. */
  readonly granted: NodeId[];
  /** Who did not, and why. */
  readonly refused: Map<NodeId, VoteRefusal>;
}

export interface Leader {
  readonly name: "leader";
  /** The other members, and those who have just left and are told so. */
  readonly progress: Map<NodeId, Progress>;
  /** The index of the no-op that this leader began its term with. */
  readonly termStartIndex: number;
  heartbeatDueMs: number;
  readonly reads: LeaderReads;
  /** The readings of its own clock. */
  readonly readings: Readings;
  /** Set while it hands over. */
  transfer: LeaderTransfer | undefined;
  /** The leader asks its followers for the hash of their states after this entry. */
  hashIndex: number;
  /** The entry to ask about next: by then, followers will have applied what this leader had at the last heartbeat. */
  nextHashIndex: number;
}

/** A leader on its way out of the leadership. */
export interface LeaderTransfer {
  readonly to: NodeId;
  readonly deadlineMs: number;
  /** The tokens of the requests that wait for the outcome. */
  readonly tokens: number[];
  /** When the other was last told to stand. */
  sentMs: number;
}

/** A read of this server's own client, or of another server that serves one. */
export type Read =
  | { readonly token: number }
  | { readonly from: NodeId; readonly round: number };

/** Reads on their way through a leader: waiting for a round, then for its answers, then for the application. */
export interface LeaderReads {
  /** Not in a round yet. */
  waiting: Read[];
  /** The newest round. Each heartbeat begins one. */
  round: number;
  /** The reads that wait for answers, and to which round. */
  inRound: readonly Read[];
  awaitedRound: number;
  /** What must be applied before the reads of the round are answered. */
  roundReadIndex: number;
  /** Leadership confirmed; answered when `readIndex` is applied. */
  confirmed: ConfirmedRead[];
}

/** A server whose recall is not whole. It asks the others, and takes no part until it knows enough (`rejoin.ts`). */
export interface Rejoining {
  readonly name: "rejoining";
  readonly recall: Exclude<Recall, "whole">;
  /** The number of its question, and of the life that is to begin with it. */
  readonly round: number;
  /** The newest answer of each. */
  readonly answers: Map<NodeId, RejoinAnswer>;
  /** Configurations that others have told of, the committed ones apart. */
  committed: Configuration;
  others: Configuration[];
  /** Whether nodes of more than one cluster have answered. */
  isMixed: boolean;
  /** Nodes that have spoken to it though it had not asked them. They may know of members of whom it has never heard. */
  readonly heard: Set<NodeId>;
  readonly beganMs: number;
  askDueMs: number;
  /** The leader that says that another life of this node is alive, and since when it does. */
  elsewhere: { readonly saidBy: NodeId; readonly term: number; readonly sinceMs: number } | undefined;
  /** Since when too few of the others have remembered anything. */
  hopelessSinceMs: number | undefined;
  /** What people were last told of its progress, for each kind of event. */
  readonly told: Map<RaftEvent["kind"], string>;
}

/** What another has told of itself, and of what it knows of this server. */
export interface RejoinAnswer extends
  Pick<
    RejoinResponse,
    "recall" | "term" | "readRound" | "life" | "commitIndex" | "commitTerm" | "lastLogIndex" | "lastLogTerm"
  > {
  /** The life of the one that answers; `life` is that of the one that asks. */
  readonly ownLife: number;
}

export type Role = Follower | PreCandidate | Candidate | Leader | Rejoining;

/** When a server in this role next has something to do. */
export function dueMsOf(role: Role, electionDeadlineMs: number): number {
  switch (role.name) {
    case "leader":
      return role.heartbeatDueMs;
    case "rejoining":
      return role.askDueMs;
    default:
      return electionDeadlineMs;
  }
}
