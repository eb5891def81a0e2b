/**
 * Bugs in elections.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { ISOLATED_LEADERS } from "./settings.ts";

export const VOTE_MUTANTS: readonly Mutant[] = [
  {
    name: "votes-twice",
    summary: "a node votes for several candidates in the same term",
    origin: "drafty #1, chelseatroy #21: the vote was stored in one place and checked in another",
    rules: { mayVoteFor: () => true },
  },
  {
    name: "forgets-own-vote",
    summary: "a candidate does not record its vote for itself",
    origin: "drafty #1",
    rules: { voteOfCandidate: () => 0 },
  },
  {
    name: "vote-not-synced",
    summary: "a vote is sent before it is durable",
    origin: "drafty #1, #15: nothing was persisted before the reply",
    hooks: () => ({
      skipsSync: (persist) => persist.hardState !== undefined && persist.entries.length === 0,
    }),
  },
  {
    name: "term-not-persisted",
    summary: "a new term is persisted only together with a vote",
    origin: "drafty #17",
    hooks: () => ({
      persist: (persist) =>
        persist.hardState?.votedFor === 0 ? { ...persist, hardState: undefined } : persist,
    }),
  },
  {
    name: "vote-needs-both",
    summary: "a candidate with a newer but shorter log is rejected",
    origin: "drafty #2",
    rules: {
      isUpToDate: (candidate, own) =>
        candidate.lastLogTerm >= own.lastLogTerm && candidate.lastLogIndex >= own.lastLogIndex,
    },
    // Needs two survivors of which neither can win: an old leader with a long tail and a later leader with a
    // short one. They must stay partitioned until the liveness phase, or the later leader would repair the
    // other's log.
    settings: ISOLATED_LEADERS,
  },
  {
    name: "vote-ignores-log",
    summary: "votes are granted without checking the candidate's log",
    origin: "section 5.4.1",
    rules: { isUpToDate: () => true },
  },
  {
    name: "vote-by-length",
    summary: "voters compare logs by length and ignore the last term",
    origin: "chelseatroy #26",
    rules: { isUpToDate: (candidate, own) => candidate.lastLogIndex >= own.lastLogIndex },
    // An isolated leader accumulates a long tail, then beats a node with a shorter, committed log.
    settings: ISOLATED_LEADERS,
  },
  {
    name: "vote-carried-over",
    summary: "votedFor is not reset in a new term",
    origin: "drafty #17: state of an old term was kept",
    rules: { votedForInNewTerm: (votedFor) => votedFor },
  },
  {
    name: "counts-replies",
    summary: "votes are counted per reply, so a duplicate makes a majority",
    origin: "drafty #17",
    rules: { countVotes: (granted) => granted.length },
    settings: { network: { duplicate: 0.4, replayUpToMs: 50 } },
  },
  {
    name: "tie-wins",
    summary: "exactly half of the voters count as a majority",
    origin: "chelseatroy #26: two of four",
    rules: { quorum: (voterCount) => Math.ceil(voterCount / 2) },
    settings: { nodes: 4, faults: { partition: 20 } },
  },
  {
    name: "counts-old-terms",
    summary: "replies to requests of an earlier term count in this one",
    origin: "a pitfall of responses that omit the request's term",
    rules: { countsForTerm: () => true },
    // Two candidates must compete in one term, so timeouts are close together and responses are delayed.
    settings: {
      nodes: 3,
      thinkMs: 200,
      safetyMs: 20_000,
      heartbeatMs: 50,
      electionTimeoutMs: { min: 300, max: 330 },
      leaderIsolation: 1,
      maxInflightAppends: 4,
      network: {
        meanDelayMs: 20,
        duplicate: 0.5,
        replayUpToMs: 3_000,
        straggle: 0.3,
        straggleUpToMs: 1_000,
      },
      faults: { partition: 60, kill: 20 },
    },
  },
  {
    name: "candidate-ignores-leader",
    summary: "a candidate ignores the leader of its own term",
    origin: "drafty #7",
    hooks: () => ({
      receive: (message, _from, view) => {
        const isCampaigning = view.role === "candidate" || view.role === "preCandidate";
        return isCampaigning && message.type === "AppendEntriesRequest" && message.term === view.currentTerm
          ? undefined
          : message;
      },
    }),
  },
  {
    name: "candidate-never-yields",
    summary: "a candidate accepts entries from the leader of its term, but does not become its follower",
    origin: "section 5.2",
    rules: { yieldsToLeader: () => false },
    scenario: "candidate-meets-leader",
  },
  {
    name: "stale-requests-ignored",
    summary: "a request from an old term gets no response, so its sender never learns the new term",
    origin: "drafty #8",
    hooks: () => ({
      send: (message) =>
        message.type === "AppendEntriesResponse" && message.term > message.requestTerm ? undefined : message,
    }),
  },
  {
    name: "no-range-checks",
    summary: "a near-maximum term caused by a bit flip spreads to all nodes",
    origin: "one message with term 2^53-3 permanently disabled a cluster",
    rules: { isPlausible: () => true },
    scenario: "damaged-numbers",
  },
  {
    name: "never-steps-down",
    summary: "a higher term in a message is not adopted",
    origin: "chelseatroy #21: the voter did not adopt the term",
    rules: { adoptsTerm: () => false },
  },
];
