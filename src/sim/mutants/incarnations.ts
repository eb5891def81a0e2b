/**
 * Bugs in how a node comes back after it may have forgotten something. Each takes an exact schedule to do harm, so each
 * has a scenario.
 *
 * @module
 */
import type { Configuration, NodeId, Persist } from "../../raft/mod.ts";
import type { Mutant } from "../mutant.ts";

function lifeIn({ members }: Configuration, node: NodeId): number | undefined {
  return members.find(({ id }) => id === node)?.life;
}

function withoutDoubt(persist: Persist): Persist {
  if (persist.hardState === undefined) return persist;
  const { doubt: _, ...hardState } = persist.hardState;
  return { ...persist, hardState };
}

export const LIFE_MUTANTS: readonly Mutant[] = [
  {
    name: "earlier-life-counts",
    summary: "votes and acknowledgements count in whatever life of a node they are given",
    origin: "a volume that was not mounted for one start",
    rules: { countsForLife: () => true },
    scenario: "old-directory-back",
  },
  {
    name: "begins-twice",
    summary: "a member that has begun anew once begins by itself when it loses its disk again",
    origin: "etcd: a member with an empty directory under its old id",
    rules: { mayBegin: () => true },
    scenario: "begins-once",
  },
  {
    name: "begins-before-committed",
    summary: "a node is told that it begins anew before that is committed",
    origin: "an answer that is sent when the entry is written",
    hooks: () => ({
      send: (message, to, { configuration }) => {
        if (message.type !== "RejoinResponse") return message;
        const member = configuration.members.find(({ id }) => id === to);
        if (member === undefined || member.admission !== message.round) return message;
        return { ...message, isAdmitted: true, life: member.life };
      },
    }),
    scenario: "begins-once",
  },
  {
    name: "late-question-counts",
    summary: "a question that nobody asks any more ends the life of a node that is whole",
    origin: "drafty: a seed, in which a second node lost its disk in that moment",
    rules: { isQuestionHeeded: () => true },
    scenario: "late-question",
  },
  {
    name: "uncommitted-life-silences",
    summary: "a node ignores an earlier life of another, though the entry that ends it was never committed",
    origin: "drafty: an old leader that never followed the new one",
    rules: { mayAsk: (life, _committedLife, knownLife) => life >= knownLife },
    scenario: "life-that-never-began",
  },
  {
    name: "old-word-commits-new-life",
    summary: "that a node begins anew is committed with what it acknowledges in its old life",
    origin: "a majority of which one has forgotten what makes it one",
    hooks: () => ({
      lifeOf: (life, from, { configuration, committedConfiguration }) =>
        life === lifeIn(committedConfiguration, from) ? lifeIn(configuration, from) ?? life : life,
    }),
    scenario: "new-life-needs-the-others",
  },
  {
    name: "stands-without-its-life",
    summary: "a node that has begun anew stands for election before it has the entry with which it did",
    origin: "drafty: a seed, after two nodes had forgotten something one after the other",
    rules: { mayCountBy: () => true },
    scenario: "begun-and-behind",
  },
  {
    name: "copies-are-believed",
    summary: "files that were copied or put back are taken for the newest",
    origin: "every store that asks its directory only for a name",
    hooks: () => ({
      recover: (recovered) => recovered.recall === "copied" ? { ...recovered, recall: "whole" } : recovered,
    }),
    scenario: "backup-put-back",
  },
  {
    name: "rollback-is-not-told",
    summary: "a leader finds that a follower lacks what it has acknowledged, and keeps it to itself",
    origin: "a virtual machine that is set back to a snapshot",
    hooks: () => ({ send: (message) => message.type === "LifeNotice" ? undefined : message }),
    scenario: "image-put-back",
  },
  {
    name: "operator-is-believed",
    summary: "--new-cluster counts for more than what the others remember",
    origin: "an option that was left in a unit file",
    rules: { mayBeNew: (isVouchedFor, isToldOfPast) => isVouchedFor || !isToldOfPast },
    scenario: "flags-left",
  },
  {
    name: "vouching-forgotten",
    summary: "a node that began by --new-cluster forgets that when it restarts, and votes like the others",
    origin: "drafty: it knew that only in memory",
    hooks: () => ({ persist: withoutDoubt }),
    scenario: "vouched-for-and-restarted",
  },
  {
    name: "notice-forgotten",
    summary: "a node that was told that it has forgotten something forgets that too, when it restarts",
    origin: "drafty: it knew that only in memory",
    hooks: () => ({ persist: withoutDoubt }),
    scenario: "told-and-restarted",
  },
  {
    name: "rejoin-asks-a-majority",
    summary: "a cluster that was moved goes on when a majority has said what it has",
    origin: "Viewstamped Replication Revisited, 4.3, taken over to Raft as it stands",
    rules: { rejoinAnswers: (voterCount) => Math.floor(voterCount / 2) },
    scenario: "moved-cluster",
  },
  {
    name: "rejoins-in-the-newest-term",
    summary: "copied files are taken up in a term in which they may lack a vote",
    origin: "Protocol-Aware Recovery (FAST 2018): why term and vote are kept twice there",
    rules: { rejoinTerm: (newestTerm) => newestTerm },
    scenario: "vote-before-a-move",
  },
];
