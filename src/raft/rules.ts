/**
 * Raft's rules as pure functions: Figure 2 of "In Search of an Understandable Consensus Algorithm" (Ongaro
 * and Ousterhout, extended version) plus drafty's extensions. The handlers decide when each applies. Start
 * here to learn the algorithm.
 *
 * They are behind an interface only for mutation testing: the simulator breaks one rule at a time and must
 * detect the resulting bug (`sim/mutants`).
 *
 * @module
 */
import { isPlausible } from "./integrity/range_checks.ts";
import type { Configuration, Member, NodeId, RoleName } from "./types.ts";

/** The last log position, which elections compare. */
export interface LogEnd {
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}

/** The hint in a follower's rejection after a failed consistency check. */
export interface Conflict {
  /** The rejected prevLogIndex. */
  readonly prevLogIndex: number;
  /** The term of the follower's entry there, or 0 where its log is too short. */
  readonly conflictTerm: number;
  /** The follower's first index of that term, or the index after its last. */
  readonly conflictIndex: number;
}

/** See {@linkcode RAFT_RULES} for each rule's definition. */
export interface Rules {
  quorum(voterCount: number): number;
  countVotes(granted: readonly NodeId[]): number;
  voteOfCandidate(self: NodeId): NodeId;
  mayVoteFor(candidate: NodeId, votedFor: NodeId): boolean;
  isUpToDate(candidate: LogEnd, own: LogEnd): boolean;
  isPlausible(value: number, own: number): boolean;
  adoptsTerm(messageTerm: number, currentTerm: number): boolean;
  votedForInNewTerm(votedFor: NodeId): NodeId;
  rejectsWhileLeaderAlive(sinceLeaderMs: number, electionTimeoutMinMs: number): boolean;
  yieldsToLeader(role: RoleName): boolean;
  prevMatches(ownTerm: number | undefined, prevLogTerm: number): boolean;
  conflicts(ownTerm: number, entryTerm: number): boolean;
  prevLogIndexFor(nextIndex: number): number;
  matchIndexAfter(prevLogIndex: number, entryCount: number, lastLogIndex: number): number;
  followerCommitIndex(leaderCommit: number, matchIndex: number): number;
  acknowledges(success: boolean): boolean;
  countsForTerm(requestTerm: number, currentTerm: number): boolean;
  nextIndexAfter(conflict: Conflict, lastIndexOfTerm: number): number;
  quorumIndex(matchIndexes: readonly number[], quorum: number): number;
  mayCommit(entryTerm: number, currentTerm: number): boolean;
  mayServeReads(commitIndex: number, termStartIndex: number): boolean;
  readConfirmed(acknowledged: number, quorum: number): boolean;
  readIndexFor(commitIndex: number): number;
  mayReleaseRead(lastApplied: number, readIndex: number): boolean;
  mayConfirmFreshness(followed: number, quorum: number): boolean;
  currentSince(readingMs: number, nowMs: number): number;
  reachedTime(times: readonly number[], quorum: number): number;
  countsTimeFrom(countedUpToMs: number, beforeMs: number): number;
  configurationInForce(newest: Configuration, committed: Configuration): Configuration;
  keepsConfiguration(index: number, after: number): boolean;
  isFromCurrentIncarnation(readRound: number, sinceRound: number): boolean;
  countsTowardsQuorum(role: Member["role"] | undefined): boolean;
  mayChangeMembers(commitIndex: number, termStartIndex: number, configurationIndex: number): boolean;
  levelToRaise(known: readonly number[]): number;
  isCaughtUp(matchIndex: number, upTo: number, passMs: number, electionTimeoutMinMs: number): boolean;
  trustsState(agreesUpTo: number, incarnation: number): boolean;
  isBackedByMajority(agreeing: number, quorum: number): boolean;
  matchesDivergedHash(ownHash: number | undefined, wrongHash: number): boolean;
  acceptsRejoinRequest(isRequestFresh: boolean): boolean;
  matchesAdmission(admission: number, round: number): boolean;
  mayBootstrap(isForced: boolean, hasSeenPriorState: boolean): boolean;
  usesPreVote(): boolean;
  adaptsElectionTimeout(): boolean;
  matchesRound(round: number, requestRound: number): boolean;
  readRequestsCovered(position: number, inFlightCount: number): number;
  requiredRejoinResponses(voterCount: number): number;
  rejoinTerm(newestTerm: number): number;
  countsForIncarnation(incarnation: number, knownIncarnation: number): boolean;
  acceptsRequestFrom(incarnation: number, committedIncarnation: number, knownIncarnation: number): boolean;
  mayCountVotes(isInLog: boolean): boolean;
  isVoteForIncarnation(candidateIncarnation: number, ownIncarnation: number): boolean;
  admissionTerm(configurationTerm: number): number;
  ownMatchIndex(durableIndex: number, lastLogIndex: number): number;
  needsSnapshot(nextIndex: number, baseIndex: number): boolean;
  keepsLog(ownTerm: number | undefined, lastIncludedTerm: number): boolean;
}

/** The correct rules. Section numbers refer to the paper. */
export const RAFT_RULES: Rules = {
  /** A majority (section 5.2). Safety depends on any two quorums overlapping. */
  quorum: (voterCount) => Math.floor(voterCount / 2) + 1,

  /** Votes are counted per voter, not per reply: a duplicated reply is one vote (section 5.2). */
  countVotes: (granted) => new Set(granted).size,

  /** A candidate uses its one vote in the term for itself (section 5.2). */
  voteOfCandidate: (self) => self,

  /** One vote per term, first come first served; the same candidate may retry (section 5.2). */
  mayVoteFor: (candidate, votedFor) => votedFor === 0 || votedFor === candidate,

  /** The later last term wins; in the same term the longer log does (section 5.4.1). */
  isUpToDate: (candidate, own) =>
    candidate.lastLogTerm > own.lastLogTerm ||
    (candidate.lastLogTerm === own.lastLogTerm && candidate.lastLogIndex >= own.lastLogIndex),

  /** Treat an out-of-range number as corrupt, because adopting it is irreversible (`range_checks.ts`). */
  isPlausible,

  /** A server that sees a higher term adopts it and becomes a follower (section 5.1). */
  adoptsTerm: (messageTerm, currentTerm) => messageTerm > currentTerm,

  /** A new term resets the vote (section 5.1). */
  votedForInNewTerm: () => 0,

  /** A voter in recent contact with a leader disregards candidates (section 6; thesis, 4.2.3). */
  rejectsWhileLeaderAlive: (sinceLeaderMs, electionTimeoutMinMs) => sinceLeaderMs < electionTimeoutMinMs,

  /** A candidate steps down when it discovers the leader of its term (section 5.2). */
  yieldsToLeader: (role) => role === "preCandidate" || role === "candidate",

  /** The consistency check: the entry before the new ones is there, with the same term (section 5.3). */
  prevMatches: (ownTerm, prevLogTerm) => ownTerm === prevLogTerm,

  /**
   * Truncate only if the terms differ, because a delayed request must not remove entries that a later one
   * appended (section 5.3, Figure 2).
   */
  conflicts: (ownTerm, entryTerm) => ownTerm !== entryTerm,

  /** The entry immediately before the ones that are sent (section 5.3). */
  prevLogIndexFor: (nextIndex) => nextIndex - 1,

  /**
   * The logs match only up to the request's last entry. The rest of the follower's log may be from another
   * leader (raft.tla, `mmatchIndex`).
   */
  matchIndexAfter: (prevLogIndex, entryCount) => prevLogIndex + entryCount,

  /** min(leaderCommit, index of last new entry), since later entries are unverified (Figure 2). */
  followerCommitIndex: (leaderCommit, matchIndex) => Math.min(leaderCommit, matchIndex),

  /** Only a successful response counts towards commitment (section 5.3). */
  acknowledges: (success) => success,

  /** Ignore responses to requests from another term. */
  countsForTerm: (requestTerm, currentTerm) => requestTerm === currentTerm,

  /**
   * Skip the whole conflicting term in one round trip (end of section 5.3): resume after the leader's last
   * entry in that term, or else at the follower's first. Always moves back, but never below 1.
   */
  nextIndexAfter: (conflict, lastIndexOfTerm) => {
    const hint = conflict.conflictTerm > 0 && lastIndexOfTerm > 0
      ? lastIndexOfTerm + 1
      : conflict.conflictIndex;
    return Math.max(1, Math.min(hint, conflict.prevLogIndex));
  },

  /** The highest index replicated on a quorum (section 5.3, Figure 2). */
  quorumIndex: quorumValue,

  /** Only entries of the leader's own term are committed by counting replicas (section 5.4.2, Figure 8). */
  mayCommit: (entryTerm, currentTerm) => entryTerm === currentTerm,

  /** A new leader's commit index is current only once it commits an entry in its own term (section 8). */
  mayServeReads: (commitIndex, termStartIndex) => commitIndex >= termStartIndex,

  /** A leader may have been deposed, so it checks with a quorum before serving a read (section 8). */
  readConfirmed: (acknowledged, quorum) => acknowledged >= quorum,

  /** A read sees at least what was committed when it arrived (thesis, 6.4). */
  readIndexFor: (commitIndex) => commitIndex,

  /** A read waits until its read index is applied (thesis, 6.4). */
  mayReleaseRead: (lastApplied, readIndex) => lastApplied >= readIndex,

  /**
   * A clock reading is confirmed only if a quorum followed this leader at that time or later
   * (`staleness.ts`).
   */
  mayConfirmFreshness: (followed, quorum) => followed >= quorum,

  /** Staleness is measured from the reading, because the delay in either direction is unknown. */
  currentSince: (readingMs) => readingMs,

  /**
   * Log the time that a quorum's clocks have reached, so that one wrong clock has no effect
   * (`timestamps.ts`).
   */
  reachedTime: quorumValue,

  /** A timestamp must not count time that the previous one covered. */
  countsTimeFrom: (countedUpToMs) => countedUpToMs,

  /** The latest configuration in the log applies, committed or not (section 6; thesis, 4.1). */
  configurationInForce: (newest) => newest,

  /** Truncating a configuration entry reverts it (section 6). */
  keepsConfiguration: (index, after) => index <= after,

  /** Ignore responses to requests sent before the member rejoined: it may have lost that data. */
  isFromCurrentIncarnation: (readRound, sinceRound) => readRound >= sinceRound,

  /** Only voters count, not learners or removed members. */
  countsTowardsQuorum: (role) => role === "voter",

  /**
   * Allow one change at a time, and only after the leader commits an entry in its own term. Otherwise it
   * could conflict with another leader's change (Ongaro's 2015 correction to the thesis, 4.1).
   */
  mayChangeMembers: (commitIndex, termStartIndex, configurationIndex) =>
    commitIndex >= termStartIndex && commitIndex >= configurationIndex,

  /**
   * Enable only what all members support, because an unsupported entry stops a node (`feature_levels.ts`).
   */
  levelToRaise: (known) => Math.min(...known),

  /**
   * A learner has caught up when a catch-up pass completes within an election timeout. Promoting it then
   * delays commits by less than an election would (thesis, 4.2.1).
   */
  isCaughtUp: (matchIndex, upTo, passMs, electionTimeoutMinMs) =>
    matchIndex >= upTo && passMs <= electionTimeoutMinMs,

  /**
   * Promote a learner only once its state hash matches at or after the entry that admitted it. It can
   * acknowledge a long log seconds before applying it.
   */
  trustsState: (agreesUpTo, incarnation) => agreesUpTo >= incarnation,

  /**
   * Blame a follower only if a majority matches the leader, which may itself have diverged (`divergence.ts`).
   */
  isBackedByMajority: (agreeing, quorum) => agreeing >= quorum,

  /** A follower stops only if it still has the diverged state, not if it has rebuilt it since. */
  matchesDivergedHash: (ownHash, wrongHash) => ownHash === wrongHash,

  /**
   * Ignore stale rejoin requests: a delayed one must not fence off a healthy incarnation
   * (`rejoin_requests.ts`).
   */
  acceptsRejoinRequest: (isRequestFresh) => isRequestFresh,

  /** Admit only the attempt whose nonce is in the log, so that each incarnation starts once (`rejoin.ts`). */
  matchesAdmission: (admission, round) => admission === round,

  /** Never bootstrap if a peer has prior state. Forcing only overrides unreachable peers (`bootstrap.ts`). */
  mayBootstrap: (_isForced, hasSeenPriorState) => !hasSeenPriorState,

  /** Check that an election is winnable before incrementing the term (PreVote; thesis, 9.6). */
  usesPreVote: () => true,

  /** No fixed timeout suits both a fast cluster and a slow one (`election_timeout.ts`). */
  adaptsElectionTimeout: () => true,

  /** A response to an earlier ReadIndexRequest is not valid for later reads (thesis, 6.4). */
  matchesRound: (round, requestRound) => round === requestRound,

  /** However late, a response is valid for the reads of its own request and of earlier ones, and for no others. */
  readRequestsCovered: (position) => position + 1,

  /**
   * Rejoining without a leader needs all other voters, since any one may hold the lost data (`rejoin.ts`).
   */
  requiredRejoinResponses: (voterCount) => voterCount - 1,

  /** Resume from restored files in a new term, in which this server cannot have voted. */
  rejoinTerm: (newestTerm) => newestTerm + 1,

  /**
   * Count votes and acknowledgements only from the incarnation in the log. An earlier one has lost data, and
   * a later one means that this log is behind (`incarnations.ts`).
   */
  countsForIncarnation: (incarnation, knownIncarnation) => incarnation === knownIncarnation,

  /**
   * Only a committed entry fences off requests. The others may have discarded an uncommitted one and elected
   * the earlier incarnation (`incarnations.ts`).
   */
  acceptsRequestFrom: (incarnation, committedIncarnation) => incarnation >= committedIncarnation,

  /**
   * Count votes only under a configuration that is in the log, so the winner has every voter's incarnation
   * entry.
   */
  mayCountVotes: (isInLog) => isInLog,

  /**
   * A vote is for the incarnation whose log the voter compared. A superseded directory may campaign in the same
   * term, and receive it.
   */
  isVoteForIncarnation: (candidateIncarnation, ownIncarnation) => candidateIncarnation === ownIncarnation,

  /**
   * An index alone does not identify the entry that started an incarnation: a log from an earlier term may have
   * an uncommitted one there. A rejoined server helps elect no such log (`rejoin.ts`).
   */
  admissionTerm: (configurationTerm) => configurationTerm,

  /**
   * The leader counts only its durable entries, since it replicates in parallel with its own write (thesis,
   * 10.2.1).
   */
  ownMatchIndex: (durableIndex) => durableIndex,

  /** The entry before the next one to send is needed for the consistency check (section 7). */
  needsSnapshot: (nextIndex, baseIndex) => nextIndex <= baseIndex,

  /** A log that has the snapshot's last entry keeps what follows it; any other is discarded (Figure 13, 6 and 7). */
  keepsLog: (ownTerm, lastIncludedTerm) => ownTerm === lastIncludedTerm,
};

/** Returns the `quorum`-th largest value. For so few values, counting is faster than sorting. */
function quorumValue(numbers: readonly number[], quorum: number): number {
  let reached = numbers.length < quorum ? 0 : -Infinity;
  // Indexed loops: callers pass both integer and double arrays, and a polymorphic iterator allocates per
  // item.
  for (let at = 0; at < numbers.length; at++) {
    const number = numbers[at] as number;
    let count = 0;
    for (let other = 0; other < numbers.length; other++) if ((numbers[other] as number) >= number) count++;
    if (count >= quorum && number > reached) reached = number;
  }
  return reached;
}
