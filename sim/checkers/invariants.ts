/**
 * The invariants checked in every run, with their sources. "Raft" is the extended paper and "thesis" is
 * Ongaro's dissertation. Invariants from Figure 3 keep the paper's names.
 *
 * @module
 */

export const INVARIANTS = {
  "election-safety": {
    title: "Election Safety",
    source: "Raft §5.2, Figure 3",
    description: "at most one leader is elected in a term",
  },
  "one-vote-per-term": {
    source: "Raft §5.2",
    description: "a node votes for at most one candidate in a term, across restarts",
  },
  "leader-append-only": {
    title: "Leader Append-Only",
    source: "Raft §5.3, Figure 3",
    description: "a leader never removes or replaces entries of its log",
  },
  "log-matching": {
    title: "Log Matching",
    source: "Raft §5.3, Figure 3",
    description: "two logs with the same term at an index are identical up to that index",
  },
  "leader-completeness": {
    title: "Leader Completeness",
    source: "Raft §5.4, Figure 3",
    description: "a committed entry is in the log of every leader of a later term",
  },
  "state-machine-safety": {
    title: "State Machine Safety",
    source: "Raft §5.4.3, Figure 3",
    description: "no two nodes apply different entries at the same index",
  },
  "committed-on-quorum": {
    source: "Raft §5.3",
    description: "a committed entry is durable on a majority",
  },
  "committed-immutable": {
    source: "Raft §5.3",
    description:
      "a committed entry is never removed or replaced on a node that has reached the term of its commit",
  },
  "monotonic-state": {
    source: "Raft §5.1, Figure 2",
    description: "currentTerm never decreases, nor do commitIndex and lastApplied between restarts",
  },
  "members-change-in-order": {
    source: "Ongaro's correction of 2015 to thesis §4.1",
    description:
      "a leader changes membership only after committing an entry of its term and the previous change",
  },
  "promoted-when-caught-up": {
    source: "thesis §4.2.1",
    description: "a learner is promoted only after replicating the entry that added it",
  },
  "one-voter-at-a-time": {
    source: "Raft §6; thesis §4.1",
    description: "consecutive committed configurations differ by at most one voter",
  },
  "index-order": { source: "Raft Figure 2", description: "lastApplied <= commitIndex <= last log index" },
  "sync-before-send": {
    source: "Raft §5.1, Figure 2",
    description: "no vote, vote request or acknowledgement is sent before the state it depends on is durable",
  },
  "recovery-is-exact": {
    source: "Raft §5.1",
    description: "a restarted node recovers all its durable state, and nothing that was never written",
  },
  "equal-digest": {
    source: "Raft §2",
    description: "state machines that have applied the same entries are equal",
  },
  "no-false-divergence": {
    source: "drafty",
    description:
      "a node stops as diverged only if its state is corrupt, and a leader stops over a hash dispute only if some state is",
  },
  "sessions-apply-once": {
    source: "Raft §8; thesis §6.3",
    description: "a client's write takes effect at most once",
  },
  "call-order": {
    source: "ZooKeeper's FIFO client order (Hunt et al. 2010)",
    description: "a client's writes take effect in the order of its calls, or not at all",
  },
  "acknowledged-is-committed": {
    source: "Raft §5.3",
    description: "a write is acknowledged only when it is committed",
  },
  "requests-get-responses": {
    source: "Raft §5.1",
    description: "every peer request that expects a response gets one, even if it is rejected",
  },
  "no-crash": { source: "drafty", description: "no input crashes a node" },
  "no-file-leaks": {
    source: "drafty",
    description: "a stopped node has closed all its files, since the embedding program may keep running",
  },
  "no-blocking-io": {
    source: "drafty",
    description: "a serving node never writes to its disk or fsyncs on its event loop",
  },
  "bounded-work": {
    source: "drafty",
    description: "an idle cluster is quiet, and a busy one never livelocks",
  },
  "determinism": { source: "drafty", description: "the same seed reproduces the same run, byte for byte" },
  "linearizability": {
    source: "Herlihy and Wing 1990; Raft §8",
    description: "each operation appears to take effect atomically between its invocation and its response",
  },
  "bounded-staleness": {
    source: "drafty",
    description: "a stale read reflects every acknowledged write older than the staleness it reports",
  },
  "strict-serializability": {
    source: "Herlihy and Wing 1990; drafty",
    description: "transactions, multi-range reads, leases and expiry are strictly serializable",
  },
  "atomic-apply": {
    source: "drafty",
    description: "nothing reads the state while a command is partly applied",
  },
  "watch-completeness": {
    source: "drafty",
    description: "a watcher receives every event exactly once and in order, even across nodes",
  },
  "lease-safety": {
    source: "Gray and Cheriton 1989",
    description: "a client gives up its lease before the cluster expires it",
  },
  "mutual-exclusion": {
    source: "drafty",
    description: "a lock has at most one holder, whose fencing token exceeds those of earlier holders",
  },
  "queue-order": {
    source: "drafty",
    description: "a group's jobs start in order, higher priorities go first, and a group blocks no other",
  },
  "queue-limits": {
    source: "drafty",
    description: "no job starts during a pause of its queue or tenant, and neither exceeds a limit",
  },
  "queue-turns": {
    source: "drafty",
    description: "no tenant gets two turns while another waits with a job of the same priority",
  },
  "queue-contents": {
    source: "drafty",
    description: "a purge deletes its jobs at one moment, a change is made in place, and no job is lost",
  },
  "queue-deduplication": {
    source: "drafty",
    description: "an enqueue is a duplicate exactly if a job holds its id, and a replaced job is not retried",
  },
  "queue-sweeps": {
    source: "drafty",
    description: "a purge waits for no other, and every purge and change of settings ends",
  },
  "queue-claims": {
    source: "drafty",
    description: "a job ends once and with its writes, and no fenced write follows the loss of its claim",
  },
  "queue-outcomes": {
    source: "drafty",
    description: "an outcome says what has become of its job, and only a retry changes a final one",
  },
  "queue-waits": {
    source: "drafty",
    description:
      "a job that waits for others is ready exactly when they have ended, and leaves no key behind",
  },
  "monotonic-time": { source: "drafty", description: "elapsed time never decreases" },
  "time-follows-clocks": {
    source: "drafty",
    description: "replicated wall-clock time follows the clocks of a majority, even when they are set back",
  },
  "bounded-elapsed-time": {
    source: "drafty",
    description: "replicated elapsed time never exceeds real elapsed time, even across leader changes",
  },
  "time-by-majority": {
    source: "drafty",
    description: "no single clock can move replicated wall-clock time",
  },
  "durability": {
    source: "Raft §5.3",
    description: "at the end of a run, every healed node has every acknowledged write",
  },
  "convergence": {
    source: "Raft §5.6",
    description: "the nodes of a healed majority converge to the same state",
  },
  "availability": {
    source: "Raft §5.6",
    description: "a healed majority acknowledges a write in bounded time",
  },
  "balanced-accounts": {
    source: "drafty",
    description:
      "once a node's clients have gone, its memory pools are empty, and nothing was released twice",
  },
  "bounded-latency": {
    source: "drafty",
    description: "in a slow cluster, every request completes in a time proportional to the delays",
  },
  "expectation": {
    title: "the scenario's expectation",
    source: "the scenario",
    description: "every assertion in the scenario holds",
  },
} as const;

export type InvariantName = keyof typeof INVARIANTS;
