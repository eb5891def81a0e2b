/**
 * Bugs in divergence detection.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";

export const STATE_MUTANTS: readonly Mutant[] = [
  {
    name: "states-not-compared",
    summary: "a leader never requests digests, so a corrupted node keeps serving",
    origin: "etcd 3.5.0 to 3.5.2: members diverged, and the corruption check was off by default",
    hooks: () => ({
      send: (message) => message.type === "AppendEntriesRequest" ? { ...message, digestIndex: 0 } : message,
    }),
    scenario: "diverged-follower",
  },
  {
    name: "only-latest-states-compared",
    summary: "a leader compares only the latest states, so it misses a difference that has ended",
    origin: "a build that scheduled retries 1 ms late passed the check of a rolling upgrade",
    hooks: () => ({
      send: (message) =>
        message.type === "AppendEntriesRequest" ? { ...message, chainAfter: message.digestIndex } : message,
    }),
    scenario: "divergence-that-ends",
  },
  {
    name: "leader-is-always-right",
    summary: "a leader declares a follower diverged without a majority confirming its own hash",
    origin: "one corrupted leader stops all healthy nodes",
    rules: { isBackedByMajority: () => true },
    scenario: "diverged-leader",
  },
  {
    name: "old-divergence-notice-trusted",
    summary: "a follower stops on a divergence notice that refers to an earlier state",
    origin: "a node that was restarted immediately",
    rules: { matchesDivergedDigest: (ownDigest) => ownDigest !== undefined },
    scenario: "late-divergence-notice",
  },
  {
    name: "learner-trusted",
    summary: "a learner is promoted before its digest is verified",
    origin: "a faulty node joined a single-node cluster and stopped it",
    rules: { trustsState: () => true },
    scenario: "diverged-learner",
  },
];
