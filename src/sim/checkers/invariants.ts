/**
 * What must hold in every run, by name, with where it is stated. "Raft" is the extended paper, "thesis" is
 * Ongaro's dissertation. Invariants that Figure 3 of the paper names keep those names.
 *
 * @module
 */

export const INVARIANTS = {
  "election-safety": {
    title: "Election Safety",
    source: "Raft §5.2, Figure 3",
    says: "at most one leader is elected in a term",
  },
  "one-vote-per-term": {
    source: "Raft §5.2",
    says: "a node votes for at most one candidate in a term, across restarts",
  },
  "leader-append-only": {
    title: "Leader Append-Only",
    source: "Raft §5.3, Figure 3",
    says: "a leader never removes or replaces entries of its log",
  },
  "log-matching": {
    title: "Log Matching",
    source: "Raft §5.3, Figure 3",
    says: "two logs with the same term at an index are identical up to there",
  },
  "leader-completeness": {
    title: "Leader Completeness",
    source: "Raft §5.4, Figure 3",
    says: "a committed entry is in the log of every leader of a later term",
  },
  "state-machine-safety": {
    title: "State Machine Safety",
    source: "Raft §5.4.3, Figure 3",
    says: "no two nodes apply different entries at the same index",
  },
  "committed-on-quorum": {
    source: "Raft §5.3",
    says: "what a leader commits is durable on a majority",
  },
  "committed-immutable": {
    source: "Raft §5.3",
    says: "a committed entry is never removed or replaced on a node that has reached the term of its commit",
  },
  "monotonic-state": {
    source: "Raft §5.1, Figure 2",
    says: "currentTerm, and within a life commitIndex and lastApplied, never go back",
  },
  "members-change-in-order": {
    source: "Ongaro's correction of 2015 to thesis §4.1",
    says: "a leader changes members after it has committed an entry of its term, and the change before",
  },
  "promoted-when-caught-up": {
    source: "thesis §4.2.1",
    says: "a learner becomes a voter when it has all that was there when it came",
  },
  "one-voter-at-a-time": {
    source: "Raft §6; thesis §4.1",
    says: "committed configurations follow each other in steps of one voter",
  },
  "index-order": { source: "Raft Figure 2", says: "lastApplied <= commitIndex <= last log index" },
  "sync-before-send": {
    source: "Raft §5.1, Figure 2",
    says: "no vote, candidacy or acknowledgement leaves before what it rests on is durable",
  },
  "recovery-is-exact": {
    source: "Raft §5.1",
    says: "a restarted node has all that it made durable, and nothing that nobody wrote",
  },
  "equal-digest": {
    source: "Raft §2",
    says: "state machines that have applied the same entries are equal",
  },
  "only-the-wrong-stop": {
    source: "drafty",
    says:
      "no node is told that its state is wrong unless it is, and no leader stops in a dispute unless a state has gone wrong",
  },
  "sessions-apply-once": {
    source: "Raft §8; thesis §6.3",
    says: "a client's write takes effect at most once",
  },
  "acknowledged-is-committed": {
    source: "Raft §5.3",
    says: "a write is acknowledged only when it is committed",
  },
  "requests-are-answered": {
    source: "Raft §5.1",
    says: "every request between nodes that wants an answer gets one, refusals included",
  },
  "no-crash": { source: "drafty", says: "no input makes a node fail" },
  "nothing-left-open": {
    source: "drafty",
    says: "a node that ends has closed all its files, for the program around it may go on",
  },
  "bounded-work": {
    source: "drafty",
    says: "a cluster at rest is quiet, and a busy one does not keep itself busy for ever",
  },
  "determinism": { source: "drafty", says: "a seed gives the same run again, byte for byte" },
  "linearizability": {
    source: "Herlihy and Wing 1990; Raft §8",
    says: "reads and writes are as if done one at a time, each between its call and its return",
  },
  "reads-say-how-old": {
    source: "drafty",
    says: "a read that asks nobody has all that was answered before the age that it tells",
  },
  "store-as-one": {
    source: "Herlihy and Wing 1990; drafty",
    says: "atomics, reads of several ranges, leases and expiry act on the whole store as if one at a time",
  },
  "watches-miss-nothing": {
    source: "drafty",
    says: "whoever watches keys is told what happens to them: in order, once, whichever node tells",
  },
  "time-goes-on": { source: "drafty", says: "elapsed time never decreases" },
  "time-follows-clocks": {
    source: "drafty",
    says: "replicated wall-clock time follows the clocks of a majority, also when they are set back",
  },
  "time-passes-once": {
    source: "drafty",
    says:
      "state machines are never told that more time has passed than did, however often the leader changes",
  },
  "time-by-majority": {
    source: "drafty",
    says: "no single clock moves the time of day that state machines are told",
  },
  "durability": {
    source: "Raft §5.3",
    says: "at the end every acknowledged write is in every log of the core",
  },
  "convergence": { source: "Raft §5.6", says: "with a majority healed, its nodes come to the same state" },
  "availability": {
    source: "Raft §5.6",
    says: "with a majority healed, a write is acknowledged in bounded time",
  },
  "expectation": {
    title: "what the scenario shows",
    source: "the scenario",
    says: "what a scenario expects comes about",
  },
} as const;

export type InvariantName = keyof typeof INVARIANTS;
