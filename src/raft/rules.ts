/**
 * The decisions of Raft on one page: Figure 2 of the paper ("In Search of an Understandable Consensus
 * Algorithm", Ongaro and Ousterhout, extended version) as pure functions. The handlers decide *when* to ask;
 * each answer is here, with the section that states it. To learn what Raft is, read this file.
 *
 * They stand behind an interface because the simulator has to prove that it finds bugs. It passes a copy with one rule
 * wrong, and must notice (`src/sim/mutants`). Nothing else ever passes another copy.
 *
 * @module
 */
import { isBelievable } from "./integrity/range_checks.ts";
import type { Configuration, Member, NodeId, RoleName } from "./types.ts";

/** The end of a log: what an election compares. */
export interface LogEnd {
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}

/** A follower's answer to entries that do not fit. */
export interface Conflict {
  /** The prevLogIndex that did not fit. */
  readonly prevLogIndex: number;
  /** The term of the follower's entry there, or 0 where its log is too short. */
  readonly conflictTerm: number;
  /** The follower's first index of that term, or the index after its last. */
  readonly conflictIndex: number;
}

/** The decisions of Raft. See {@linkcode RAFT_RULES} for what each must answer. */
export interface Rules {
  quorum(voterCount: number): number;
  votesOf(granted: readonly NodeId[]): number;
  voteOfCandidate(self: NodeId): NodeId;
  mayVoteFor(candidate: NodeId, votedFor: NodeId): boolean;
  isUpToDate(candidate: LogEnd, own: LogEnd): boolean;
  isBelievable(value: number, own: number): boolean;
  adoptsTerm(messageTerm: number, currentTerm: number): boolean;
  votedForInNewTerm(votedFor: NodeId): NodeId;
  refusesWhileLeaderAlive(sinceLeaderMs: number, electionTimeoutMinMs: number): boolean;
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
  mayAnswerRead(lastApplied: number, readIndex: number): boolean;
  mayTellAge(followed: number, quorum: number): boolean;
  currentSince(askedMs: number, nowMs: number): number;
  reachedTime(times: readonly number[], quorum: number): number;
  countsTimeFrom(toldMs: number, beforeMs: number): number;
  configurationInForce(newest: Configuration, committed: Configuration): Configuration;
  keepsConfiguration(index: number, after: number): boolean;
  isOfThisLife(readRound: number, sinceRound: number): boolean;
  counts(role: Member["role"] | undefined): boolean;
  mayChangeMembers(commitIndex: number, termStartIndex: number, configurationIndex: number): boolean;
  levelToRaise(known: readonly number[]): number;
  isCaughtUp(matchIndex: number, upTo: number, passMs: number, electionTimeoutMinMs: number): boolean;
  trustsState(agreesUpTo: number, life: number): boolean;
  isBackedByMajority(agreeing: number, quorum: number): boolean;
  isVerdictForThis(ownHash: number | undefined, wrongHash: number): boolean;
  isQuestionHeeded(isStillAsked: boolean): boolean;
  mayBegin(admission: number, round: number): boolean;
  mayBeNew(isVouchedFor: boolean, isToldOfPast: boolean): boolean;
  asksBeforeStanding(): boolean;
  answersRound(round: number, askedRound: number): boolean;
  rejoinAnswers(voterCount: number): number;
  rejoinTerm(newestTerm: number): number;
  countsForLife(life: number, knownLife: number): boolean;
  mayAsk(life: number, committedLife: number, knownLife: number): boolean;
  mayCountBy(isInLog: boolean): boolean;
  ownMatchIndex(durableIndex: number, lastLogIndex: number): number;
  needsSnapshot(nextIndex: number, baseIndex: number): boolean;
  keepsLog(ownTerm: number | undefined, lastIncludedTerm: number): boolean;
}

/** Raft as the paper has it. */
export const RAFT_RULES: Rules = {
  /** A majority (section 5.2): any two of them share a voter, which is what all safety rests on. */
  quorum: (voterCount) => Math.floor(voterCount / 2) + 1,

  /** Votes are counted per voter, not per reply: a duplicated reply is one vote (section 5.2). */
  votesOf: (granted) => new Set(granted).size,

  /** A candidate votes for itself, and that is its vote of the term (section 5.2). */
  voteOfCandidate: (self) => self,

  /** One vote per term, first come first served; the same candidate may ask again (section 5.2). */
  mayVoteFor: (candidate, votedFor) => votedFor === 0 || votedFor === candidate,

  /** The later last term wins; in the same term the longer log does (section 5.4.1). */
  isUpToDate: (candidate, own) =>
    candidate.lastLogTerm > own.lastLogTerm ||
    (candidate.lastLogTerm === own.lastLogTerm && candidate.lastLogIndex >= own.lastLogIndex),

  /** A server takes an absurd number for a damaged one: once taken over, it could not be taken back (`range_checks.ts`). */
  isBelievable,

  /** A server that meets a larger term takes it and follows (section 5.1). */
  adoptsTerm: (messageTerm, currentTerm) => messageTerm > currentTerm,

  /** In a new term no vote has been given yet (section 5.1). */
  votedForInNewTerm: () => 0,

  /** A voter that has just heard from a leader disregards candidates (section 6; thesis, 4.2.3). */
  refusesWhileLeaderAlive: (sinceLeaderMs, electionTimeoutMinMs) => sinceLeaderMs < electionTimeoutMinMs,

  /** A candidate that hears from the leader of its own term follows it (section 5.2). */
  yieldsToLeader: (role) => role === "preCandidate" || role === "candidate",

  /** The consistency check: the entry before the new ones is there, with the same term (section 5.3). */
  prevMatches: (ownTerm, prevLogTerm) => ownTerm === prevLogTerm,

  /**
   * An entry conflicts with a new one at its index when their terms differ; only then is it removed,
   * because a delayed request must not remove what a later one has appended (section 5.3, Figure 2).
   */
  conflicts: (ownTerm, entryTerm) => ownTerm !== entryTerm,

  /** The entry immediately before the ones that are sent (section 5.3). */
  prevLogIndexFor: (nextIndex) => nextIndex - 1,

  /** What a follower has verified: up to the last entry *of the request*, not the end of its own log, whose
   * tail may be another leader's (raft.tla, `mmatchIndex`). */
  matchIndexAfter: (prevLogIndex, entryCount) => prevLogIndex + entryCount,

  /** min(leaderCommit, index of last new entry): what lies beyond has not been verified (Figure 2). */
  followerCommitIndex: (leaderCommit, matchIndex) => Math.min(leaderCommit, matchIndex),

  /** A reply counts towards commitment only when it says success (section 5.3). */
  acknowledges: (success) => success,

  /** A reply to a request of another term says nothing about this one. */
  countsForTerm: (requestTerm, currentTerm) => requestTerm === currentTerm,

  /** Back up over all entries of the conflicting term in one round (end of section 5.3): to the leader's own
   * last entry of that term if it has any, else to the follower's first. Never below 1, and always back. */
  nextIndexAfter: (conflict, lastIndexOfTerm) => {
    const hint = conflict.conflictTerm > 0 && lastIndexOfTerm > 0
      ? lastIndexOfTerm + 1
      : conflict.conflictIndex;
    return Math.max(1, Math.min(hint, conflict.prevLogIndex));
  },

  /** The largest index that a quorum has: the quorum-th largest of all (section 5.3, Figure 2). */
  quorumIndex: reachedBy,

  /** Only entries of the leader's own term are committed by counting replicas (section 5.4.2, Figure 8). */
  mayCommit: (entryTerm, currentTerm) => entryTerm === currentTerm,

  /** A new leader does not know what is committed until an entry of its own term is (section 8). */
  mayServeReads: (commitIndex, termStartIndex) => commitIndex >= termStartIndex,

  /** A leader may have been deposed without knowing: it asks a quorum before it answers (section 8). */
  readConfirmed: (acknowledged, quorum) => acknowledged >= quorum,

  /** A read sees at least what was committed when it arrived (thesis, 6.4). */
  readIndexFor: (commitIndex) => commitIndex,

  /** It is answered when the state machine has come that far (thesis, 6.4). */
  mayAnswerRead: (lastApplied, readIndex) => lastApplied >= readIndex,

  /** A leader may have been deposed: what it says of a moment counts if a quorum followed it then (`staleness.ts`). */
  mayTellAge: (followed, quorum) => followed >= quorum,

  /** An answer is as old as its question: nobody knows how long either of them has waited. */
  currentSince: (askedMs) => askedMs,

  /** The time is what the clocks of a quorum have reached: a single wrong clock moves nothing (`timestamps.ts`). */
  reachedTime: reachedBy,

  /** A stamp does not count the time that the stamp before it has already counted. */
  countsTimeFrom: (toldMs) => toldMs,

  /** The newest configuration in the log counts, committed or not (section 6; thesis, 4.1). */
  configurationInForce: (newest) => newest,

  /** It counts as long as its entry is in the log, and no longer (section 6). */
  keepsConfiguration: (index, after) => index <= after,

  /** An answer to a request from before a member began with an empty disk says nothing about what it has now. */
  isOfThisLife: (readRound, sinceRound) => readRound >= sinceRound,

  /**
   * Votes, acknowledgements and answers count only from voters: not from learners, and not from members that have left.
   */
  counts: (role) => role === "voter",

  /** Members change one at a time, and only under a leader that has committed an entry of its own term: else it may
   * not know of a change that another leader has committed (Ongaro's correction of 2015 to the thesis, 4.1). */
  mayChangeMembers: (commitIndex, termStartIndex, configurationIndex) =>
    commitIndex >= termStartIndex && commitIndex >= configurationIndex,

  /**
   * The log must not hold what some member does not know: a node that meets it there cannot go on
   * (`feature_levels.ts`).
   */
  levelToRaise: (known) => Math.min(...known),

  /** A learner has caught up when all that the leader had at the beginning of a pass arrived within an election
   * timeout: then the last step takes less time than a cluster may do without a leader (thesis, 4.2.1). */
  isCaughtUp: (matchIndex, upTo, passMs, electionTimeoutMinMs) =>
    matchIndex >= upTo && passMs <= electionTimeoutMinMs,

  /**
   * A learner votes when its state was found equal after the entry that brought it in, however long that takes. It
   * acknowledges a long log seconds before it has applied it.
   */
  trustsState: (agreesUpTo, life) => agreesUpTo >= life,

  /** A leader calls another state wrong only if a majority has its own: it may be the wrong one (`divergence.ts`). */
  isBackedByMajority: (agreeing, quorum) => agreeing >= quorum,

  /** A follower stops for the state that was judged, and not for one that it has made since. */
  isVerdictForThis: (ownHash, wrongHash) => ownHash === wrongHash,

  /** A question that nobody asks any more ends no life (`rejoin_requests.ts`). */
  isQuestionHeeded: (isStillAsked) => isStillAsked,

  /** A life begins once: with the round that the log has of it, and with no other (`rejoin.ts`). */
  mayBegin: (admission, round) => admission === round,

  /** A cluster is new if nobody tells of a past. An operator's word helps against silence only (`bootstrap.ts`). */
  mayBeNew: (_isVouchedFor, isToldOfPast) => !isToldOfPast,

  /** A server asks whether it could win before it takes a new term with it to the others (PreVote; thesis, 9.6). */
  asksBeforeStanding: () => true,

  /** An answer to an earlier question says nothing about reads that came after it (thesis, 6.4). */
  answersRound: (round, askedRound) => round === askedRound,

  /** A server that has forgotten its promises asks all others: any of them may be the one that knows (`rejoin.ts`). */
  rejoinAnswers: (voterCount) => voterCount - 1,

  /** Files that may be older than their promises are taken up in a term in which nothing can have been promised. */
  rejoinTerm: (newestTerm) => newestTerm + 1,

  /**
   * A vote or an acknowledgement counts if it comes from the life of the node that the log has. An earlier life has
   * forgotten something. A later life is not known here, because this log is behind (`incarnations.ts`).
   */
  countsForLife: (life, knownLife) => life === knownLife,

  /** Only a committed entry silences an earlier life: it may lead the others, who have dropped the entry (`incarnations.ts`). */
  mayAsk: (life, committedLife) => life >= committedLife,

  /** A candidate counts votes only by lives that its log has: then the winner has the entries of those lives too. */
  mayCountBy: (isInLog) => isInLog,

  /** A leader counts itself for what is durable here: it sends entries before its own disk has them (thesis, 10.2.1). */
  ownMatchIndex: (durableIndex) => durableIndex,

  /** The entry before the next one to send is needed for the consistency check (section 7). */
  needsSnapshot: (nextIndex, baseIndex) => nextIndex <= baseIndex,

  /** A log that has the snapshot's last entry keeps what follows it; any other is discarded (Figure 13, 6 and 7). */
  keepsLog: (ownTerm, lastIncludedTerm) => ownTerm === lastIncludedTerm,
};

/** The greatest number that `quorum` of these have reached. They are so few that counting is faster than sorting. */
function reachedBy(numbers: readonly number[], quorum: number): number {
  let reached = numbers.length < quorum ? 0 : -Infinity;
  // With indexes: these lists hold whole numbers or fractions, and an iterator for both kinds makes an object for each.
  for (let at = 0; at < numbers.length; at++) {
    const number = numbers[at] as number;
    let count = 0;
    for (let other = 0; other < numbers.length; other++) if ((numbers[other] as number) >= number) count++;
    if (count >= quorum && number > reached) reached = number;
  }
  return reached;
}
