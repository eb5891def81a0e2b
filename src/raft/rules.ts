/**
 * The rules of "In Search of an Understandable Consensus Algorithm" (Ongaro and Ousterhout, extended version)
 * as pure functions, in the paper's order. The handlers decide when each applies. Start here to learn the
 * algorithm; what drafty adds is in `extension_rules.ts`.
 *
 * The rules are replaceable only for mutation testing: the simulator breaks each in turn and must detect the
 * resulting bug (`sim/mutants`). A parameter with a leading underscore is one that only a wrong rule would
 * use.
 *
 * @module
 */
import type { Configuration, Member, NodeId, RoleName } from "./types.ts";

export const PAPER_RULES = {
  // ---------------------------------------------------------------------------------- 5.1 Raft basics

  /** A server that sees a higher term adopts it and becomes a follower (section 5.1). */
  adoptsTerm: (messageTerm: number, currentTerm: number): boolean => messageTerm > currentTerm,

  /** A new term resets the vote (section 5.1). */
  votedForInNewTerm: (_votedFor: NodeId): NodeId => 0,

  /** Ignore responses to requests from another term (section 5.1). */
  countsForTerm: (requestTerm: number, currentTerm: number): boolean => requestTerm === currentTerm,

  // ------------------------------------------------------------------------------ 5.2 Leader election

  /** A candidate uses its one vote in the term for itself (section 5.2). */
  voteOfCandidate: (self: NodeId): NodeId => self,

  /** A majority (section 5.2). Safety depends on any two quorums overlapping. */
  quorum: (voterCount: number): number => Math.floor(voterCount / 2) + 1,

  /** Votes are counted per voter, not per reply: a duplicated reply is one vote (section 5.2). */
  countVotes: (granted: readonly NodeId[]): number => new Set(granted).size,

  /** One vote per term, first come first served; the same candidate may retry (section 5.2). */
  mayVoteFor: (candidate: NodeId, votedFor: NodeId): boolean => votedFor === 0 || votedFor === candidate,

  /** A candidate steps down when it discovers the leader of its term (section 5.2). */
  yieldsToLeader: (role: RoleName): boolean => role === "preCandidate" || role === "candidate",

  // ------------------------------------------------------------------------------ 5.3 Log replication

  /** The index of the entry immediately before those that the leader sends (section 5.3). */
  prevLogIndexFor: (nextIndex: number): number => nextIndex - 1,

  /** The consistency check: the entry before the new ones is there, with the same term (section 5.3). */
  prevMatches: (ownTerm: number | undefined, prevLogTerm: number): boolean => ownTerm === prevLogTerm,

  /**
   * Whether the follower's entry conflicts with the leader's at the same index, and must be truncated. Only
   * different terms conflict, because a delayed request must not remove entries that a later one appended
   * (section 5.3, Figure 2).
   */
  conflicts: (ownTerm: number, entryTerm: number): boolean => ownTerm !== entryTerm,

  /**
   * The index up to which a follower's log is known to match the leader's: that of the request's last entry.
   * The rest of the follower's log may be from another leader (raft.tla, `mmatchIndex`).
   */
  matchIndexAfter: (prevLogIndex: number, entryCount: number, _lastLogIndex: number): number =>
    prevLogIndex + entryCount,

  /** Only a successful response counts towards commitment (section 5.3). */
  acknowledges: (success: boolean): boolean => success,

  /**
   * The leader's `nextIndex` after a rejection, which skips the whole conflicting term in one round trip (end
   * of section 5.3). It resumes after the leader's last entry in that term, or else at the follower's first.
   * It always moves back, but never below 1.
   */
  nextIndexAfter: (conflict: Conflict, lastIndexOfTerm: number): number => {
    const hint = conflict.conflictTerm > 0 && lastIndexOfTerm > 0
      ? lastIndexOfTerm + 1
      : conflict.conflictIndex;
    return Math.max(1, Math.min(hint, conflict.prevLogIndex));
  },

  /** The highest index replicated on a quorum (section 5.3, Figure 2). */
  quorumIndex: quorumValue,

  /**
   * A follower's new commit index: min(leaderCommit, index of last new entry). Its later entries are not
   * known to match the leader's (Figure 2).
   */
  followerCommitIndex: (leaderCommit: number, matchIndex: number): number =>
    Math.min(leaderCommit, matchIndex),

  // --------------------------------------------------------------------------------------- 5.4 Safety

  /**
   * Whether the candidate's log is at least as up to date as the voter's. The later last term wins; in the
   * same term the longer log does (section 5.4.1).
   */
  isUpToDate: (candidate: LogEnd, own: LogEnd): boolean =>
    candidate.lastLogTerm > own.lastLogTerm ||
    (candidate.lastLogTerm === own.lastLogTerm && candidate.lastLogIndex >= own.lastLogIndex),

  /** Only entries of the leader's own term are committed by counting replicas (section 5.4.2, Figure 8). */
  mayCommit: (entryTerm: number, currentTerm: number): boolean => entryTerm === currentTerm,

  // --------------------------------------------------------------------- 6 Cluster membership changes

  /** The latest configuration in the log applies, committed or not (section 6; thesis, 4.1). */
  configurationInForce: (newest: Configuration, _committed: Configuration): Configuration => newest,

  /**
   * Whether the configuration at `index` survives truncating the log after `after`. Truncating a
   * configuration entry reverts it (section 6).
   */
  keepsConfiguration: (index: number, after: number): boolean => index <= after,

  /** Only voters count, not learners or removed members (section 6). */
  countsTowardsQuorum: (role: Member["role"] | undefined): boolean => role === "voter",

  /** A voter in recent contact with a leader disregards candidates (section 6; thesis, 4.2.3). */
  rejectsWhileLeaderAlive: (sinceLeaderMs: number, electionTimeoutMinMs: number): boolean =>
    sinceLeaderMs < electionTimeoutMinMs,

  // --------------------------------------------------------------------------------- 7 Log compaction

  /**
   * Whether a follower needs a snapshot, because the next entry to send has been compacted. The entry before
   * it is needed too, for the consistency check, so the log keeps the term at `baseIndex` (section 7).
   */
  needsSnapshot: (nextIndex: number, baseIndex: number): boolean => nextIndex <= baseIndex,

  /**
   * Whether a follower keeps its log when it installs a snapshot. If the log has the snapshot's last entry,
   * the entries after it stay. Otherwise the whole log is discarded (Figure 13, steps 6 and 7).
   */
  keepsLog: (ownTerm: number | undefined, lastIncludedTerm: number): boolean => ownTerm === lastIncludedTerm,

  // ----------------------------------------------------------------------------- 8 Client interaction

  /** A new leader's commit index is current only once it commits an entry in its own term (section 8). */
  mayServeReads: (commitIndex: number, termStartIndex: number): boolean => commitIndex >= termStartIndex,

  /** A leader may have been deposed, so it checks with a quorum before serving a read (section 8). */
  readConfirmed: (acknowledged: number, quorum: number): boolean => acknowledged >= quorum,
};

/** The last log position, which elections compare. */
export interface LogEnd {
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}

/** The hint in a follower's rejection after a failed consistency check. */
export interface Conflict {
  /** The rejected prevLogIndex. */
  readonly prevLogIndex: number;
  /** The term of the follower's entry at `prevLogIndex`, or 0 if its log is too short. */
  readonly conflictTerm: number;
  /**
   * The follower's first index in `conflictTerm`, or the index after its last entry if its log is too short.
   */
  readonly conflictIndex: number;
}

/** Returns the `quorum`-th largest value. For so few values, counting is faster than sorting. */
export function quorumValue(numbers: readonly number[], quorum: number): number {
  let reached = numbers.length < quorum ? 0 : -Infinity;
  // Use indexed loops for speed. Callers pass both integer and floating-point arrays, so `for...of` would be
  // polymorphic in V8 and allocate for each item.
  for (let at = 0; at < numbers.length; at++) {
    const number = numbers[at] as number;
    let count = 0;
    for (let other = 0; other < numbers.length; other++) if ((numbers[other] as number) >= number) count++;
    if (count >= quorum && number > reached) reached = number;
  }
  return reached;
}
