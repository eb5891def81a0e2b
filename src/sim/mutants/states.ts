/**
 * Bugs in the comparison of states.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";

export const STATE_MUTANTS: readonly Mutant[] = [
  {
    name: "states-not-compared",
    summary: "a leader never asks for the hash of a state, so a wrong one serves for ever",
    origin: "etcd 3.5.0 to 3.5.2: members differed, and the check that tells so was off by default",
    hooks: () => ({
      send: (message) => message.type === "AppendEntriesRequest" ? { ...message, hashIndex: 0 } : message,
    }),
    scenario: "wrong-follower",
  },
  {
    name: "leader-is-always-right",
    summary: "a leader calls a follower wrong without asking whom the majority agrees with",
    origin: "one wrong leader ends all sound nodes",
    rules: { isBackedByMajority: () => true },
    scenario: "wrong-leader",
  },
  {
    name: "old-verdict-believed",
    summary: "a follower stops when it is told that its state is wrong, whichever state was meant",
    origin: "a node that was started again at once",
    rules: { isVerdictForThis: (ownHash) => ownHash !== undefined },
    scenario: "late-verdict",
  },
  {
    name: "learner-trusted",
    summary: "a learner becomes a voter before anybody has looked at its state",
    origin: "a faulty node joined a cluster of one, and stopped it",
    rules: { trustsState: () => true },
    scenario: "wrong-learner",
  },
];
