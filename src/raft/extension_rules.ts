/**
 * The rules that go beyond the Raft paper, whose own rules are in `rules.ts`. A condition is here only if a
 * mutant (a deliberately broken rule that the simulator must detect) replaces it. Any other condition belongs
 * in its handler.
 *
 * @module
 */
import { isPlausible } from "./integrity/range_checks.ts";
import { PAPER_RULES, quorumValue } from "./rules.ts";
import type { GatedAction } from "./types.ts";

/** What a leader knows when a ReadIndexRequest of its own term arrives. */
export interface ReadRequestFacts {
  readonly quorum: number;
  /** Whether the leader is a voter. It is not while it is removing itself from the cluster. */
  readonly isLeaderVoter: boolean;
  /**
   * Whether the request's sender is a voter. A learner does not vote, so its term says nothing about
   * elections.
   */
  readonly isSenderVoter: boolean;
  /**
   * Whether the sender is the incarnation of that member that the configuration records. Any other
   * incarnation does not know which votes the member has cast.
   */
  readonly isSenderCurrent: boolean;
  /**
   * Whether the leader's latest configuration is committed. If not, the next leader may be elected under
   * another configuration.
   */
  readonly isConfigurationCommitted: boolean;
  /**
   * Whether the leader has committed an entry in its own term. If not, its commit index may not cover writes
   * that an earlier leader has acknowledged (`mayServeReads`).
   */
  readonly hasCommittedInTerm: boolean;
}

/**
 * How many terms a server skips when an operator starts it from a copy. The gap tells whichever server wins
 * the next election that entries may be lost (`moved_cluster.ts`).
 */
export const SKIPPED_TERMS = 10_000;

const EXTENSION_RULES = {
  // ----------------------------------------------------------------------------- from Ongaro's thesis

  /**
   * Whether the leader may append a membership change. The previous change, at `configurationIndex`, must be
   * committed, and so must an entry of the leader's own term. Otherwise the change could conflict with
   * another leader's (Ongaro's 2015 correction to the thesis, 4.1).
   */
  mayChangeMembers: (commitIndex: number, termStartIndex: number, configurationIndex: number): boolean =>
    commitIndex >= termStartIndex && commitIndex >= configurationIndex,

  /**
   * Whether a learner has caught up: it has replicated the log up to `upTo`, the target of its current
   * catch-up pass, and that pass took at most an election timeout, to which the caller adds an allowance for
   * latency. Promoting it then delays commits by less than an election would (thesis, 4.2.1).
   */
  isCaughtUp: (matchIndex: number, upTo: number, passMs: number, electionTimeoutMinMs: number): boolean =>
    matchIndex >= upTo && passMs <= electionTimeoutMinMs,

  /** A read waits until its read index is applied (thesis, 6.4). */
  mayReleaseRead: (lastApplied: number, readIndex: number): boolean => lastApplied >= readIndex,

  /**
   * Whether a ReadIndexResponse with the nonce `round` responds to the request with the nonce `requestRound`.
   * A response to an earlier request is not valid for later reads (thesis, 6.4).
   */
  matchesRound: (round: number, requestRound: number): boolean => round === requestRound,

  /**
   * Returns how many of a follower's in-flight ReadIndexRequests, oldest first, are completed by the response
   * to the request at the 0-based `position`. However late a response is, it is valid for the reads of its
   * own request and of earlier ones, and for no others.
   */
  readRequestsCovered: (position: number, _inFlightCount: number): number => position + 1,

  /**
   * Whether a follower's ReadIndexRequest by itself confirms the leader's leadership, so that no round of
   * heartbeats is needed. That is the case if the follower and the leader are a quorum, because the request
   * shows that both were in this term after the follower's reads arrived. This is not in the thesis; see
   * `follower_reads.ts`.
   *
   * `isLeaderVoter`, `isSenderCurrent` and `isConfigurationCommitted` have unit tests instead of mutants,
   * because these conditions overlap. Only while a membership change is uncommitted can the leader be a
   * non-voter, or accept a request from a superseded incarnation.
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
   * Returns the leader's own match index, for computing the commit index. The leader counts only its durable
   * entries, since it replicates in parallel with its own write (thesis, 10.2.1).
   */
  ownMatchIndex: (durableIndex: number, _lastLogIndex: number): number => durableIndex,

  // --------------------------------------------------------------------------------------------- time

  /**
   * Whether the election timeout adapts to slow disks, links and hosts. No fixed timeout suits both a fast
   * cluster and a slow one (`election_timeout.ts`).
   */
  adaptsElectionTimeout: (): boolean => true,

  /**
   * Whether the leader may confirm a server's clock reading, from which that server bounds the staleness of
   * its state (`staleness.ts`). `followed` is the number of voters known to have followed this leader at the
   * time of the reading or later, and must be a quorum.
   */
  mayConfirmFreshness: (followed: number, quorum: number): boolean => followed >= quorum,

  /**
   * Returns the time from which a server measures its staleness. A follower sends a clock reading, which the
   * leader echoes once it knows that it was still the leader at that time (`staleness.ts`). Staleness counts
   * from the reading, not from the echo's arrival, because the echo may have been delayed.
   */
  currentSince: (readingMs: number, _nowMs: number): number => readingMs,

  /**
   * Returns the wall-clock time to log, given each voter's clock. This is the latest time that a quorum's
   * clocks have reached, so that one wrong clock has no effect (`timestamps.ts`).
   */
  reachedTime: quorumValue,

  /**
   * Returns the time from which delays count, given each voter's clock, or -Infinity where that is unknown.
   * This is the earliest time that a quorum's clocks have not passed, so that one slow clock shortens no
   * delay (`timestamps.ts`).
   */
  latestTime: (times: readonly number[], quorum: number): number =>
    -quorumValue(times.map((ms) => ms === -Infinity ? ms : -ms), quorum),

  /**
   * Returns the local time from which the next log timestamp counts elapsed time. That is where the previous
   * timestamp stopped counting, so that no time is counted twice.
   */
  countsTimeFrom: (countedUpToMs: number, _beforeMs: number): number => countedUpToMs,

  // -------------------------------------------------------------------- corruption and mixed versions

  /**
   * Whether a term, index or counter from a peer is within a plausible range. An out-of-range number is
   * treated as corrupt, because adopting it is irreversible (`range_checks.ts`).
   */
  isPlausible,

  /**
   * Whether a learner's state is trusted enough to promote it. Its digest must have matched the leader's at
   * or after the entry that admitted it, whose index is `incarnation`. Acknowledgements are not enough,
   * because a learner can acknowledge a long log seconds before applying it.
   */
  trustsState: (agreesUpTo: number, incarnation: number): boolean => agreesUpTo >= incarnation,

  /**
   * Whether enough voters have the leader's state to blame a follower whose state differs. That takes a
   * majority, because the leader itself may have diverged (`divergence.ts`).
   */
  isBackedByMajority: (agreeing: number, quorum: number): boolean => agreeing >= quorum,

  /**
   * Whether a follower still has the digest that the leader reported as diverged. Only then does the follower
   * stop, since it may have rebuilt its state in the meantime.
   */
  matchesDivergedDigest: (ownDigest: number | undefined, wrongDigest: number): boolean =>
    ownDigest === wrongDigest,

  /**
   * Returns the feature level to which the cluster may be raised, given the level that each member supports.
   * All members must support it, because an unsupported entry stops a node (`feature_levels.ts`).
   */
  levelToRaise: (known: readonly number[]): number => Math.min(...known),

  // ------------------------------------------------------------------------ rejoining after data loss

  /**
   * Whether a server with an empty disk may bootstrap a new cluster. It never may if a peer has shown prior
   * state. Forcing a bootstrap only skips the wait for unreachable peers (`bootstrap.ts`).
   */
  mayBootstrap: (_isForced: boolean, hasSeenPriorState: boolean): boolean => !hasSeenPriorState,

  /**
   * Whether a server refuses to bootstrap although no peer shows prior state. It does if it was configured
   * with a cluster uid or has heard of one, because that cluster exists even if all its nodes look empty
   * (`bootstrap.ts`).
   */
  refusesBootstrap: (hasExpectedUid: boolean, hasHeardUid: boolean): boolean => hasExpectedUid || hasHeardUid,

  /** Whether `action` waits for an operator, who alone knows if the directories are right (`consent.ts`). */
  needsConsent: (action: GatedAction, gated: readonly GatedAction[]): boolean => gated.includes(action),

  /** Consent covers only the state that the operator was asked about (`consent.ts`). */
  consentCovers: (consentedTo: string | undefined, subject: string): boolean => consentedTo === subject,

  /**
   * Whether a server must rejoin because its log lacks the committed cluster uid that a peer shows. It may
   * have bootstrapped by mistake, unless it has already rejoined or resumed from restored files
   * (`bootstrap.ts`).
   */
  needsAdmission: (isExempt: boolean): boolean => !isExempt,

  /**
   * Whether a newly admitted server drops its uncommitted entries. Without the cluster's uid among them, they
   * may be another cluster's (`bootstrap.ts`).
   */
  dropsEntries: (hasClusterUid: boolean): boolean => !hasClusterUid,

  /** Ignore stale rejoin requests: a delayed one must not fence off a healthy incarnation (`rejoin.ts`). */
  acceptsRejoinRequest: (isRequestFresh: boolean): boolean => isRequestFresh,

  /**
   * Whether the member's logged `admission` nonce is that of the rejoin attempt `round`. Only that attempt is
   * admitted, so that each incarnation starts once (`rejoin.ts`).
   */
  matchesAdmission: (admission: number, round: number): boolean => admission === round,

  /**
   * Returns the term that a rejoined server persists with its incarnation: that of the committed
   * configuration with which it was admitted. The incarnation's index alone does not identify the entry that
   * started it, because a log from an earlier term may have an uncommitted entry at that index. The server
   * does not vote for a candidate with such a log (`rejoin.ts`).
   */
  admissionTerm: (configurationTerm: number): number => configurationTerm,

  /**
   * Returns how many peers must respond before a server can rejoin without a leader. It needs all other
   * voters, since any one of them may hold the data that it lost (`rejoin.ts`).
   */
  requiredRejoinResponses: (voterCount: number): number => voterCount - 1,

  /**
   * Returns the term in which a server resumes from restored files. It follows the newest term that the
   * server or its peers know, so the server cannot have voted in it, and is at least `minTerm`.
   */
  rejoinTerm: (newestTerm: number, minTerm: number): number => Math.max(newestTerm + 1, minTerm),

  /**
   * Whether a new leader follows a start from copies, given how far its term is beyond its last entry's. Half
   * of the skip is enough, since the leader may have entries from a little after the copies' last term.
   */
  followsResume: (termGap: number): boolean => termGap >= SKIPPED_TERMS / 2,

  /**
   * Whether a response belongs to a heartbeat round since the member last joined or rejoined. The leader
   * ignores earlier responses, because the member may have lost the data that they acknowledge.
   */
  isFromCurrentIncarnation: (readRound: number, sinceRound: number): boolean => readRound >= sinceRound,

  /**
   * Whether a peer's votes and acknowledgements count. They do only if they come from the incarnation that
   * the local log records. An earlier incarnation has lost data, and a later one means that this log is
   * behind (`incarnations.ts`).
   */
  countsForIncarnation: (incarnation: number, knownIncarnation: number): boolean =>
    incarnation === knownIncarnation,

  /**
   * Whether to handle a request from this incarnation of a peer. Only a committed entry fences off an earlier
   * incarnation, because the other servers may have discarded an uncommitted entry and elected that
   * incarnation (`incarnations.ts`).
   */
  acceptsRequestFrom: (
    incarnation: number,
    committedIncarnation: number,
    _knownIncarnation: number,
  ): boolean => incarnation >= committedIncarnation,

  /**
   * Whether a server may count votes, and so campaign. The configuration that it uses must be in its log, and
   * not just reported by a peer, so that the winner has the entry that started each voter's incarnation.
   */
  mayCountVotes: (isInLog: boolean): boolean => isInLog,

  /**
   * Whether a vote was meant for this incarnation of the candidate, the one whose log the voter compared. A
   * process with the same node id but a superseded data directory may campaign in the same term and receive
   * the vote.
   */
  isVoteForIncarnation: (candidateIncarnation: number, ownIncarnation: number): boolean =>
    candidateIncarnation === ownIncarnation,
};

export type Rules = typeof PAPER_RULES & typeof EXTENSION_RULES;

/** The correct rules: the paper's and the extensions. */
export const RAFT_RULES: Rules = { ...PAPER_RULES, ...EXTENSION_RULES };
