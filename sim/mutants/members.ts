/**
 * Bugs in membership changes, leadership transfer and follower reads.
 *
 * @module
 */
import { FEATURE_LEVELS, NO_METADATA } from "../../packraft/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { RAFT_RULES, type ReadRequestFacts } from "../../src/raft/mod.ts";
import type { Mutant } from "../mutant.ts";
import type { SettingsOverride } from "../settings.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/** Frequent membership changes during partitions. */
const CHURN: SettingsOverride = {
  ...BUSY_CLIENTS,
  nodes: 3,
  spares: 2,
  safetyMs: 30_000,
  faults: { addMember: 40, removeMember: 40, partition: 40, kill: 15, transfer: 20 },
};

/** Near-constant membership changes, including while a new leader is isolated. Writes are irrelevant. */
const RAPID_CHANGES: SettingsOverride = {
  ...CHURN,
  clients: 1,
  storeClients: 0,
  thinkMs: 1_000,
  leaderIsolation: 0.6,
  faults: { ...CHURN.faults, addMember: 200, removeMember: 200, transfer: 60 },
};

const SHORTCUT_PITFALL = "a pitfall of serving follower reads without a round of heartbeats";

/**
 * Returns a faulty version of `requestConfirmsLeader`, the rule that lets a follower's ReadIndex request
 * replace a round of heartbeats. It uses the facts in `assumed` instead of the real ones, which disables one
 * of its conditions.
 */
function assuming(assumed: Partial<ReadRequestFacts>): Mutant["rules"] {
  return { requestConfirmsLeader: (facts) => RAFT_RULES.requestConfirmsLeader({ ...facts, ...assumed }) };
}

export const MEMBER_MUTANTS: readonly Mutant[] = [
  {
    name: "level-raised-early",
    summary: "the feature level is raised as soon as one node supports it",
    origin: "rolling upgrades: older nodes cannot apply the log",
    rules: { levelToRaise: (known) => Math.max(...known) },
    hooks: (node) => ({
      createStore: () =>
        Object.assign(new Store(), node === 1 ? { levels: [...FEATURE_LEVELS, "9.0.0"] } : {}),
    }),
  },
  {
    name: "old-configuration-used",
    summary: "a configuration takes effect only once it is committed",
    origin: "section 6: two disjoint majorities",
    rules: { configurationInForce: (_newest, committed) => committed },
    settings: CHURN,
  },
  {
    name: "configuration-not-rolled-back",
    summary: "a configuration stays in effect after its entry is truncated",
    origin: "chelseatroy: the cached view that was not invalidated",
    rules: { keepsConfiguration: () => true },
    scenario: "remove-in-partition",
  },
  {
    name: "learner-counts",
    summary: "learners count toward quorums",
    origin: "chelseatroy: a non-voting server counted toward the majority",
    rules: { countsTowardsQuorum: (role) => role !== undefined },
    scenario: "learner-not-in-quorum",
  },
  {
    name: "removed-counts",
    summary: "removed servers count toward quorums",
    origin: "redisraft #17",
    rules: { countsTowardsQuorum: (role) => role !== "learner" },
    scenario: "removed-not-in-quorum",
  },
  {
    name: "promoted-too-early",
    summary: "a learner is promoted on its first response",
    origin: "thesis, 4.2.1: a new server that has yet to catch up",
    rules: { isCaughtUp: () => true, trustsState: () => true },
    settings: CHURN,
  },
  {
    name: "changes-before-own-commit",
    summary: "a new leader changes membership before committing an entry of its term",
    origin: "the bug that Ongaro published in 2015",
    rules: {
      mayChangeMembers: (commitIndex, _termStartIndex, configurationIndex) =>
        commitIndex >= configurationIndex,
    },
    settings: RAPID_CHANGES,
  },
  {
    name: "changes-while-changing",
    summary: "a leader starts a membership change before the previous one is committed",
    origin: "thesis, 4.1",
    rules: { mayChangeMembers: (commitIndex, termStartIndex) => commitIndex >= termStartIndex },
    settings: RAPID_CHANGES,
  },
  {
    name: "ack-survives-reregistration",
    summary: "an acknowledgement from a member's old incarnation counts for the new one, whose disk is empty",
    origin: "the same id registered again",
    rules: { isFromCurrentIncarnation: () => true, countsForIncarnation: () => true },
    scenario: "stale-incarnation-ack",
  },
  {
    name: "old-read-index-accepted",
    summary: "a follower accepts the response to an earlier ReadIndex request for the current one",
    origin: "etcd's ReadIndex retries",
    rules: { matchesRound: () => true },
    scenario: "follower-read-race",
  },
  {
    name: "two-of-five-confirm-read",
    summary: "a follower's ReadIndex request confirms the leader although the two are no quorum",
    origin: SHORTCUT_PITFALL,
    rules: assuming({ quorum: 2 }),
    scenario: "two-of-five-read",
  },
  {
    name: "learner-confirms-read",
    summary: "a learner's ReadIndex request confirms the leader, as a voter's does",
    origin: SHORTCUT_PITFALL,
    rules: assuming({ isSenderVoter: true }),
    scenario: "learner-of-deposed-leader",
  },
  {
    name: "read-index-before-own-commit",
    summary: "a new leader answers a ReadIndex request before it has committed an entry of its term",
    origin: SHORTCUT_PITFALL,
    rules: assuming({ hasCommittedInTerm: true }),
    scenario: "new-leader-read-index",
  },
  {
    name: "request-confirms-other-reads",
    summary: "a follower's ReadIndex request also confirms the leader's own reads, like a heartbeat response",
    origin: SHORTCUT_PITFALL,
    hooks: () => ({
      receive(message, from, { roleState }) {
        const progress = roleState.name === "leader" && roleState.progress.get(from);
        // The simulator gives mutants the leader's live state.
        if (progress && message.type === "ReadIndexRequest") progress.readRound = roleState.reads.round;
        return message;
      },
    }),
    scenario: "late-read-index-request",
  },
  {
    name: "follower-reads-alone",
    summary: "a follower serves a linearizable read without contacting the leader",
    origin: "chelseatroy #26: stale reads",
    hooks: () => ({
      serveLocally: (request, replica) => {
        if (request.type !== "GetRequest" || request.mode !== "any") return undefined;
        const value = replica.store.get(request.key);
        const age = { appliedIndex: replica.store.lastApplied, isAgeKnown: true, ageMs: 0 };
        return {
          type: "GetResponse",
          ...NO_METADATA,
          found: value !== undefined,
          value: value ?? new Uint8Array(),
          ...age,
        };
      },
    }),
    settings: { ...BUSY_CLIENTS, keys: 1, safetyMs: 20_000, faults: { partition: 40, pause: 15 } },
  },
  {
    name: "skips-pre-vote",
    summary: "a server starts an election without a pre-vote",
    origin: "thesis, 9.6: a reconnecting server deposes the leader",
    rules: { usesPreVote: () => false },
    scenario: "returning-node",
  },
  {
    name: "votes-while-leader-lives",
    summary: "a vote is granted despite recent contact with the leader",
    origin: "thesis, 4.2.3: a removed server disrupts the cluster",
    rules: { rejectsWhileLeaderAlive: () => false },
    scenario: "quorum-bridge",
  },
  {
    name: "transfer-flag-omitted",
    summary:
      "a transfer target omits the transfer flag, so its vote requests are rejected while the leader is alive",
    origin: "thesis, 3.10",
    hooks: () => ({
      send: (message) => message.type === "RequestVoteRequest" ? { ...message, isTransfer: false } : message,
    }),
    scenario: "leader-transfer",
  },
];
