/**
 * Bugs in log replication and commitment.
 *
 * @module
 */
import type { Entry } from "../../packraft/mod.ts";
import { lastIndexAfter } from "../../src/raft/mod.ts";
import type { Mutant } from "../mutant.ts";
import { FIGURE_8 } from "./settings.ts";

const LAGGING = { partition: 20, kill: 20, powerCut: 20 } as const;

export const REPLICATION_MUTANTS: readonly Mutant[] = [
  {
    name: "prev-off-by-one",
    summary: "a leader sends a prevLogIndex that is one too small",
    origin: "the classic mistake between 0-based and 1-based logs",
    rules: { prevLogIndexFor: (nextIndex) => Math.max(0, nextIndex - 2) },
  },
  {
    name: "no-consistency-check",
    summary: "entries are appended without checking prevLogTerm",
    origin: "section 5.3",
    rules: { prevMatches: (ownTerm) => ownTerm !== undefined },
    settings: { faults: LAGGING },
  },
  {
    name: "always-truncates",
    summary: "every append truncates the log, so a delayed one removes newer entries",
    origin: "chelseatroy #26",
    rules: { conflicts: () => true },
    settings: { network: { duplicate: 0.3, replayUpToMs: 500, straggle: 0.2, straggleUpToMs: 500 } },
  },
  {
    name: "keeps-conflicts",
    summary: "entries that conflict with the leader's are kept",
    origin: "Figure 7",
    rules: { conflicts: () => false },
    settings: { faults: LAGGING },
  },
  {
    name: "truncation-in-memory-only",
    summary: "entries that replace others are not written; the disk keeps the old ones",
    origin: "drafty #14",
    hooks: () => {
      let lastIndex = 0;
      return {
        recover: (recovered) => {
          lastIndex = lastIndexAfter(recovered.base, recovered.entries);
          return recovered;
        },
        persist: (persist) => {
          const entries = persist.entries.filter((entry) => entry.index > lastIndex);
          lastIndex = Math.max(lastIndex, lastIndexAfter({ index: 0 }, persist.entries));
          return { ...persist, entries: entries.length === persist.entries.length ? persist.entries : [] };
        },
      };
    },
    settings: { faults: LAGGING },
  },
  {
    name: "match-is-log-length",
    summary: "a follower reports its whole log as matched, not the verified part",
    origin: "drafty #13",
    rules: { matchIndexAfter: (_prev, _count, lastLogIndex) => lastLogIndex },
    settings: { faults: LAGGING },
  },
  {
    name: "commits-one-too-far",
    summary: "a follower advances its commit index past leaderCommit",
    origin: "drafty #3: max(…) + 1",
    rules: { followerCommitIndex: (leaderCommit, matchIndex) => Math.max(leaderCommit, matchIndex) + 1 },
  },
  {
    name: "commits-unverified",
    summary: "a follower commits up to leaderCommit, including entries not verified against the leader's log",
    origin: "a well-known C library caps by its own last index",
    rules: { followerCommitIndex: (leaderCommit) => leaderCommit },
    settings: { maxAppendBytes: 64, maxInflightAppends: 1, faults: LAGGING },
  },
  {
    name: "failed-replies-count",
    summary: "a leader counts a rejected AppendEntries as replicated",
    origin: "drafty #4, chelseatroy #26: heartbeat replies counted as commits",
    hooks: () => ({
      receive: (message) =>
        message.type === "AppendEntriesResponse" && !message.success
          ? { ...message, success: true, matchIndex: message.prevLogIndex }
          : message,
    }),
    settings: { faults: LAGGING },
  },
  {
    name: "rejection-means-success",
    summary: "a leader handles a rejected AppendEntries as a success, so it never repairs the follower's log",
    origin: "drafty #4: replies were counted without being read",
    rules: { acknowledges: () => true },
    scenario: "lost-appends",
  },
  {
    name: "ack-before-sync",
    summary: "entries are acknowledged before they are durable",
    origin: "drafty #5, etcd #14370",
    hooks: () => ({ skipsSync: (persist) => persist.entries.length > 0 }),
  },
  {
    name: "counts-itself-too-early",
    summary: "a leader counts itself for entries it has not yet persisted",
    origin: "a pitfall of replicating in parallel with the leader's fsync",
    rules: { ownMatchIndex: (_durableIndex, lastLogIndex) => lastLogIndex },
    settings: { faults: { diskFull: 40, kill: 20, powerCut: 20, partition: 20 } },
  },
  {
    name: "sends-a-truncated-batch",
    summary: "cached entries are sent after they were overwritten in the log",
    origin: "a pitfall of caching encoded entries",
    hooks: () => {
      const encoded = new Map<number, Entry>();
      return {
        send: (message) => {
          if (message.type !== "AppendEntriesRequest") return message;
          const entries = message.entries.map((entry) => {
            const first = encoded.get(entry.index) ?? entry;
            encoded.set(entry.index, first);
            return first;
          });
          return { ...message, entries };
        },
      };
    },
    settings: FIGURE_8,
  },
  {
    name: "never-backtracks",
    summary: "a leader resends the same entries after a rejection",
    origin: "drafty #12: backtracking failed at the start of the log",
    rules: { nextIndexAfter: (conflict) => conflict.prevLogIndex + 1 },
    settings: { faults: LAGGING },
  },
  {
    name: "commits-old-terms",
    summary: "entries of earlier terms are committed by counting replicas",
    origin: "Figure 8",
    rules: { mayCommit: (entryTerm) => entryTerm > 0 },
    settings: FIGURE_8,
  },
  {
    name: "commits-on-one",
    summary: "an entry is committed as soon as one node has it",
    origin: "chelseatroy #26: uncommitted entries were applied",
    rules: { quorumIndex: (matchIndexes) => Math.max(...matchIndexes) },
  },
  {
    name: "snapshot-needed-one-too-late",
    summary: "a follower whose next entry is the last compacted one is sent nothing",
    origin: "section 7: an off-by-one at the start of the log",
    rules: { needsSnapshot: (nextIndex, baseIndex) => nextIndex < baseIndex },
    settings: { faults: LAGGING, snapshotAfterBytes: 500, keptLogBytes: 0 },
  },
  {
    name: "keeps-log-after-snapshot",
    summary: "a follower keeps a log that does not contain the last entry of the snapshot it installs",
    origin: "Figure 13, step 7",
    rules: { keepsLog: () => true },
    settings: { faults: LAGGING, snapshotAfterBytes: 500, keptLogBytes: 0 },
  },
  {
    name: "snapshot-acknowledged-in-part",
    summary: "a follower acknowledges a snapshot after its first chunk",
    origin: "redisraft #43",
    hooks: () => ({
      send: (message) =>
        message.type === "InstallSnapshotResponse" && message.nextOffset > 0
          ? { ...message, installed: true }
          : message,
    }),
    settings: { faults: LAGGING, snapshotAfterBytes: 500, keptLogBytes: 0, snapshotChunkBytes: 50 },
  },
];
