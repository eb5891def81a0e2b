/**
 * Bugs in rejoining after possible data loss. Each needs an exact schedule, so each has a scenario.
 *
 * @module
 */
import type { Configuration, NodeId, Persist, RaftLog } from "../../src/raft/mod.ts";
import type { Mutant } from "../mutant.ts";

function findIncarnation({ members }: Configuration, node: NodeId): number | undefined {
  return members.find(({ id }) => id === node)?.incarnation;
}

function withoutSuspicion(persist: Persist): Persist {
  if (persist.hardState === undefined) return persist;
  const { suspicion: _, ...hardState } = persist.hardState;
  return { ...persist, hardState };
}

export const INCARNATION_MUTANTS: readonly Mutant[] = [
  {
    name: "old-incarnation-counts",
    summary: "votes and acknowledgements count regardless of the sender's incarnation",
    origin: "a volume that was not mounted for one start",
    rules: { countsForIncarnation: () => true },
    scenario: "stale-directory-remounted",
  },
  {
    name: "rejoins-without-admission",
    summary: "a member that has rejoined once skips admission when it loses its disk again",
    origin: "etcd: a member with an empty directory under its old id",
    rules: { matchesAdmission: () => true },
    scenario: "wiped-twice",
  },
  {
    name: "admitted-before-commit",
    summary: "a rejoining node is admitted before its new incarnation is committed",
    origin: "a response sent on append instead of on commit",
    hooks: () => ({
      send: (message, to, { configuration }) => {
        if (message.type !== "RejoinResponse") return message;
        const member = configuration.members.find(({ id }) => id === to);
        if (member === undefined || member.admission !== message.round) return message;
        return { ...message, isAdmitted: true, incarnation: member.incarnation };
      },
    }),
    scenario: "wiped-twice",
  },
  {
    name: "stale-rejoin-accepted",
    summary: "a stale rejoin request fences off a healthy incarnation",
    origin: "drafty: a seed in which a second node lost its disk at the same time",
    rules: { acceptsRejoinRequest: () => true },
    scenario: "delayed-rejoin-request",
  },
  {
    name: "uncommitted-incarnation-fences",
    summary: "a node ignores a peer's incarnation although the entry superseding it was never committed",
    origin: "drafty: an old leader that never followed the new one",
    rules: {
      acceptsRequestFrom: (incarnation, _committedIncarnation, knownIncarnation) =>
        incarnation >= knownIncarnation,
    },
    scenario: "uncommitted-rejoin",
  },
  {
    name: "old-ack-commits-new-incarnation",
    summary: "acknowledgements from a node's old incarnation help commit its new one",
    origin: "a quorum that relies on a node that has lost its data",
    hooks: () => ({
      incarnationOf: (incarnation, from, { configuration, committedConfiguration }) =>
        incarnation === findIncarnation(committedConfiguration, from)
          ? findIncarnation(configuration, from) ?? incarnation
          : incarnation,
    }),
    scenario: "rejoin-needs-quorum",
  },
  {
    name: "inherits-vote",
    summary: "a superseded directory counts a vote that was meant for the node's new incarnation",
    origin: "drafty: a counterexample of the rejoin specification",
    rules: { isVoteForIncarnation: () => true },
    scenario: "vote-for-other-incarnation",
  },
  {
    name: "admission-term-forgotten",
    summary: "a rejoined node votes for a log with an uncommitted incarnation of the same number",
    origin: "drafty: a counterexample of the rejoin specification",
    rules: { admissionTerm: () => 0 },
    scenario: "incarnation-number-reused",
  },
  {
    name: "campaigns-before-rejoin-entry",
    summary: "a rejoined node campaigns before it has the entry that admitted it",
    origin: "drafty: a seed in which two nodes lost data in succession",
    rules: { mayCountVotes: () => true },
    scenario: "rejoined-but-lagging",
  },
  {
    name: "restored-files-trusted",
    summary: "copied or restored files are trusted as current",
    origin: "any store that only checks the identity of its directory",
    hooks: () => ({
      recover: (recovered) =>
        recovered.diskState === "restored" ? { ...recovered, diskState: "intact" } : recovered,
    }),
    scenario: "backup-restored",
  },
  {
    name: "rollback-not-reported",
    summary: "a leader detects that a follower lost acknowledged entries but does not notify it",
    origin: "a virtual machine reverted to a snapshot",
    hooks: () => ({ send: (message) => message.type === "IncarnationNotice" ? undefined : message }),
    scenario: "disk-image-restored",
  },
  {
    name: "new-cluster-flag-trusted",
    summary: "--new-cluster overrides evidence of an existing cluster",
    origin: "a flag left in a unit file",
    rules: { mayBootstrap: (isForced, hasSeenPriorState) => isForced || !hasSeenPriorState },
    scenario: "forced-bootstrap-restart",
  },
  {
    name: "expected-uid-ignored",
    summary: "a node with expected_uid bootstraps a new cluster",
    origin: "drafty: the setting was checked only after the first commit",
    rules: { refusesBootstrap: (_hasExpectedUid, hasHeardUid) => hasHeardUid },
    scenario: "pinned-and-empty",
  },
  {
    name: "heard-uid-forgotten",
    summary: "an empty node forgets its cluster when the peer that showed it reports an empty disk",
    origin: "drafty: only each peer's latest response counted",
    rules: { refusesBootstrap: (hasExpectedUid) => hasExpectedUid },
    scenario: "uid-heard-before-empty",
  },
  {
    name: "bootstraps-unasked",
    summary: "empty nodes form a second cluster without an operator's consent",
    origin: "drafty 0.1.0: volumes that were not mounted after a reboot",
    rules: { needsConsent: (action) => action === "resume" },
    scenario: "all-directories-empty",
  },
  {
    name: "resumes-unasked",
    summary: "stale copies resume without an operator's consent",
    origin: "drafty 0.1.0: two old copies beside a lagging original",
    rules: { needsConsent: (action, gated) => action === "bootstrap" && gated.includes(action) },
    scenario: "stale-copies",
  },
  {
    name: "consent-covers-anything",
    summary: "consent to resume still counts after the most complete log has been replaced",
    origin: "a flag left in a unit file",
    rules: { consentCovers: (consentedTo) => consentedTo !== undefined },
    scenario: "directory-swapped-after-consent",
  },
  {
    name: "bootstrap-is-final",
    summary: "a node that bootstrapped by mistake votes in the cluster that it should have rejoined",
    origin: "drafty: only a forced bootstrap was provisional",
    rules: { needsAdmission: () => false },
    scenario: "mistaken-bootstrap",
  },
  {
    name: "foreign-entries-kept",
    summary: "an admitted node keeps the entries of another cluster",
    origin: "Log Matching, which holds only within one cluster",
    rules: { dropsEntries: () => false },
    scenario: "uid-never-committed",
  },
  {
    name: "foreign-entries-dropped-early",
    summary: "a node drops its entries as soon as a peer shows another cluster uid",
    origin: "trusting a peer that may belong to another cluster",
    hooks: () => ({
      receive: (message, _from, { role, commitIndex, log }) => {
        if (role === "rejoining" && commitIndex === 0) (log as RaftLog).truncateAfter(0);
        return message;
      },
    }),
    scenario: "uid-never-committed",
  },
  {
    name: "forced-bootstrap-not-persisted",
    summary: "a node bootstrapped with --new-cluster loses its voting restriction on restart",
    origin: "drafty: the state was kept only in memory",
    hooks: () => ({ persist: withoutSuspicion }),
    scenario: "forced-bootstrap-restart",
  },
  {
    name: "rollback-notice-not-persisted",
    summary: "a node notified of a rollback loses the notice on restart",
    origin: "drafty: the state was kept only in memory",
    hooks: () => ({ persist: withoutSuspicion }),
    scenario: "restart-after-rollback",
  },
  {
    name: "move-needs-only-majority",
    summary: "a moved cluster resumes after only a majority has reported its logs",
    origin: "Viewstamped Replication Revisited, 4.3, applied to Raft unchanged",
    rules: { requiredRejoinResponses: (voterCount) => Math.floor(voterCount / 2) },
    scenario: "moved-cluster",
  },
  {
    name: "resume-reuses-versions",
    summary: "the first leader after a start from copies continues with the next version",
    origin: "drafty: fencing tokens fell from 0x23 to 0x05 after a start from older copies",
    rules: { followsResume: () => false },
    scenario: "resume-skips-versions",
  },
  {
    name: "rejoins-in-the-newest-term",
    summary: "a node with copied files resumes in a term in which it may have lost a vote",
    origin: "Protocol-Aware Recovery (FAST 2018): why it stores term and vote twice",
    rules: { rejoinTerm: (newestTerm) => newestTerm },
    scenario: "vote-before-a-move",
  },
];
