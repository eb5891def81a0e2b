/**
 * The rules that go beyond the Raft paper (`rules.ts`). A condition is here only if a mutant breaks it; any
 * other belongs in its handler.
 *
 * @module
 */
import { isPlausible } from "./integrity/range_checks.ts";
import { PAPER_RULES, quorumValue } from "./rules.ts";

/** What a leader knows when a ReadIndexRequest of its own term arrives. */
export interface ReadRequestFacts {
  readonly quorum: number;
  /** False for a leader that is removing itself. */
  readonly isLeaderVoter: boolean;
  /** False for a learner, whose term says nothing about elections. */
  readonly isSenderVoter: boolean;
  /**
   * Whether the sender is the incarnation in the configuration. Another one does not know that member's
   * votes.
   */
  readonly isSenderCurrent: boolean;
  /** If not, the next leader may be elected under another configuration. */
  readonly isConfigurationCommitted: boolean;
  /** If not, the commit index may lack writes that an earlier leader has acknowledged (`mayServeReads`). */
  readonly hasCommittedInTerm: boolean;
}

const EXTENSION_RULES = {
  // ----------------------------------------------------------------------------- from Ongaro's thesis

  /**
   * Allow one change at a time, and only after the leader commits an entry in its own term. Otherwise it
   * could conflict with another leader's change (Ongaro's 2015 correction to the thesis, 4.1).
   */
  mayChangeMembers: (commitIndex: number, termStartIndex: number, configurationIndex: number): boolean =>
    commitIndex >= termStartIndex && commitIndex >= configurationIndex,

  /**
   * A learner has caught up when a catch-up pass completes within an election timeout. Promoting it then
   * delays commits by less than an election would (thesis, 4.2.1).
   */
  isCaughtUp: (matchIndex: number, upTo: number, passMs: number, electionTimeoutMinMs: number): boolean =>
    matchIndex >= upTo && passMs <= electionTimeoutMinMs,

  /** A read waits until its read index is applied (thesis, 6.4). */
  mayReleaseRead: (lastApplied: number, readIndex: number): boolean => lastApplied >= readIndex,

  /** A response to an earlier ReadIndexRequest is not valid for later reads (thesis, 6.4). */
  matchesRound: (round: number, requestRound: number): boolean => round === requestRound,

  /**
   * However late, a response is valid for the reads of its own request and of earlier ones, and for no
   * others.
   */
  readRequestsCovered: (position: number, _inFlightCount: number): number => position + 1,

  /**
   * A follower's reads need no round of heartbeats if it and the leader are a quorum, because its request
   * shows that both were in this term after those reads arrived. This is not in the thesis; see
   * `follower_reads.ts`.
   *
   * `isLeaderVoter`, `isSenderCurrent` and `isConfigurationCommitted` have unit tests instead of mutants,
   * because they back each other up. A leader is no voter, and a superseded sender is heard, only while a
   * change is uncommitted.
   */
  requestConfirmsLeader: (facts: ReadRequestFacts): boolean =>
    facts.quorum <= 2 &&
    facts.isLeaderVoter &&
    facts.isSenderVoter &&
    facts.isSenderCurrent &&
    facts.isConfigurationCommitted &&
    facts.hasCommittedInTerm,

  /** Check that an election is winnable before incrementing the term (PreVote; thesis, 9.6). */
  usesPreVote: (): boolean => true,

  /**
   * The leader counts only its durable entries, since it replicates in parallel with its own write (thesis,
   * 10.2.1).
   */
  ownMatchIndex: (durableIndex: number, _lastLogIndex: number): number => durableIndex,

  // --------------------------------------------------------------------------------------------- time

  /** No fixed timeout suits both a fast cluster and a slow one (`election_timeout.ts`). */
  adaptsElectionTimeout: (): boolean => true,

  /**
   * A clock reading is confirmed only if a quorum followed this leader at that time or later
   * (`staleness.ts`).
   */
  mayConfirmFreshness: (followed: number, quorum: number): boolean => followed >= quorum,

  /** Staleness is measured from the reading, because the delay in either direction is unknown. */
  currentSince: (readingMs: number, _nowMs: number): number => readingMs,

  /**
   * Log the time that a quorum's clocks have reached, so that one wrong clock has no effect
   * (`timestamps.ts`).
   */
  reachedTime: quorumValue,

  /** A timestamp must not count time that the previous one covered. */
  countsTimeFrom: (countedUpToMs: number, _beforeMs: number): number => countedUpToMs,

  // -------------------------------------------------------------------- corruption and mixed versions

  /** Treat an out-of-range number as corrupt, because adopting it is irreversible (`range_checks.ts`). */
  isPlausible,

  /**
   * Promote a learner only once its digest matches at or after the entry that admitted it. It can
   * acknowledge a long log seconds before applying it.
   */
  trustsState: (agreesUpTo: number, incarnation: number): boolean => agreesUpTo >= incarnation,

  /**
   * Blame a follower only if a majority matches the leader, which may itself have diverged (`divergence.ts`).
   */
  isBackedByMajority: (agreeing: number, quorum: number): boolean => agreeing >= quorum,

  /** A follower stops only if it still has the diverged state, not if it has rebuilt it since. */
  matchesDivergedDigest: (ownDigest: number | undefined, wrongDigest: number): boolean =>
    ownDigest === wrongDigest,

  /**
   * Enable only what all members support, because an unsupported entry stops a node (`feature_levels.ts`).
   */
  levelToRaise: (known: readonly number[]): number => Math.min(...known),

  // ------------------------------------------------------------------------ rejoining after data loss

  /** Never bootstrap if a peer has prior state. Forcing only overrides unreachable peers (`bootstrap.ts`). */
  mayBootstrap: (_isForced: boolean, hasSeenPriorState: boolean): boolean => !hasSeenPriorState,

  /** Ignore stale rejoin requests: a delayed one must not fence off a healthy incarnation (`rejoin.ts`). */
  acceptsRejoinRequest: (isRequestFresh: boolean): boolean => isRequestFresh,

  /** Admit only the attempt whose nonce is in the log, so that each incarnation starts once (`rejoin.ts`). */
  matchesAdmission: (admission: number, round: number): boolean => admission === round,

  /**
   * An index alone does not identify the entry that started an incarnation: a log from an earlier term may
   * have an uncommitted one there. A rejoined server helps elect no such log (`rejoin.ts`).
   */
  admissionTerm: (configurationTerm: number): number => configurationTerm,

  /**
   * Rejoining without a leader needs all other voters, since any one may hold the lost data (`rejoin.ts`).
   */
  requiredRejoinResponses: (voterCount: number): number => voterCount - 1,

  /** Resume from restored files in a new term, in which this server cannot have voted. */
  rejoinTerm: (newestTerm: number): number => newestTerm + 1,

  /** Ignore responses to requests sent before the member rejoined: it may have lost that data. */
  isFromCurrentIncarnation: (readRound: number, sinceRound: number): boolean => readRound >= sinceRound,

  /**
   * Count votes and acknowledgements only from the incarnation in the log. An earlier one has lost data, and
   * a later one means that this log is behind (`incarnations.ts`).
   */
  countsForIncarnation: (incarnation: number, knownIncarnation: number): boolean =>
    incarnation === knownIncarnation,

  /**
   * Only a committed entry fences off requests. The others may have discarded an uncommitted one and elected
   * the earlier incarnation (`incarnations.ts`).
   */
  acceptsRequestFrom: (
    incarnation: number,
    committedIncarnation: number,
    _knownIncarnation: number,
  ): boolean => incarnation >= committedIncarnation,

  /**
   * Count votes only under a configuration that is in the log, so the winner has every voter's incarnation
   * entry.
   */
  mayCountVotes: (isInLog: boolean): boolean => isInLog,

  /**
   * A vote is for the incarnation whose log the voter compared. A superseded directory may campaign in the
   * same term, and receive it.
   */
  isVoteForIncarnation: (candidateIncarnation: number, ownIncarnation: number): boolean =>
    candidateIncarnation === ownIncarnation,
};

export type Rules = typeof PAPER_RULES & typeof EXTENSION_RULES;

/** The correct rules: the paper's and the extensions. */
export const RAFT_RULES: Rules = { ...PAPER_RULES, ...EXTENSION_RULES };
