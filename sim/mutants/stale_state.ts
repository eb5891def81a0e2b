/**
 * Bugs in which a node keeps state that a leader change or a snapshot has invalidated.
 *
 * @module
 */
import { NO_METADATA } from "../../packraft/mod.ts";
import type { Persist } from "../../src/raft/mod.ts";
import type { Mutant, MutantHooks } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/**
 * Returns hooks that rewrite a batch with `change` if a snapshot arrived while the batch was blocked on a
 * full disk. `now` is the batch about to be written, and `first` is the blocked batch from before the
 * snapshot.
 */
function whenSuperseded(change: (now: Persist, first: Persist) => Persist): () => MutantHooks {
  return () => {
    /** The last batch whose write has not succeeded yet. Earlier blocked batches have been merged into it. */
    let waiting: Persist | undefined;
    let isSuperseded = false;
    const reset = () => {
      waiting = undefined;
      isSuperseded = false;
    };
    return {
      recover: (recovered) => {
        reset();
        return recovered;
      },
      receive: (message) => {
        if (message.type === "InstallSnapshotRequest") isSuperseded = waiting !== undefined;
        return message;
      },
      persist: (persist) => {
        if (isSuperseded) return change(persist, waiting ?? persist);
        waiting = persist;
        return persist;
      },
      skipsSync: () => {
        reset(); // the write succeeded
        return false;
      },
    };
  };
}

export const STALE_STATE_MUTANTS: readonly Mutant[] = [
  {
    name: "read-round-kept",
    summary: "a follower echoes the previous leader's read round to the next leader",
    origin: "an injected bug that tests missed: the read round outlived the term",
    hooks: () => {
      let highestRound = 0;
      return {
        receive: (message) => {
          if (message.type === "AppendEntriesRequest") {
            highestRound = Math.max(highestRound, message.readRound);
          }
          return message;
        },
        send: (message) =>
          message.type === "InstallSnapshotResponse" ? { ...message, readRound: highestRound } : message,
      };
    },
    scenario: "snapshot-of-the-next-leader",
  },
  {
    name: "acknowledgement-kept",
    summary: "a follower reports its matchIndex for the previous leader to the next leader",
    origin: "a matchIndex that is not reset on a leader change",
    hooks: () => {
      let highest = 0;
      return {
        send: (message) => {
          if (message.type !== "AppendEntriesResponse" || !message.success) return message;
          highest = Math.max(highest, message.matchIndex);
          return { ...message, matchIndex: highest };
        },
      };
    },
    settings: { faults: { partition: 20, kill: 20, powerCut: 20 } },
  },
  {
    name: "stale-snapshot-transfer",
    summary: "a follower rejects snapshots older than one that a previous leader started sending",
    origin: "a check for delayed chunks that ignores their sender",
    hooks: () => {
      let newest = 0;
      return {
        receive: (message) => {
          if (message.type !== "InstallSnapshotRequest") return message;
          newest = Math.max(newest, message.lastIncludedIndex);
          return message.lastIncludedIndex < newest
            ? { ...message, offset: 1, totalBytes: 2 ** 40 }
            : message;
        },
      };
    },
    scenario: "older-snapshot-of-the-next-leader",
  },
  {
    name: "read-confirmation-kept",
    summary: "a follower reuses the previous leader's read index under the next leader",
    origin: "a pitfall of batching ReadIndex requests",
    hooks: () => {
      let confirmed = { term: Infinity, readIndex: 0 };
      return {
        receive: (message, _from, view) => {
          if (message.type === "ReadIndexResponse" && message.confirmed) {
            confirmed = { term: view.currentTerm, readIndex: message.readIndex };
          }
          return message;
        },
        serveLocally: (request, replica) => {
          if (request.type !== "GetRequest" || request.mode !== "any") return undefined;
          const { currentTerm, lastApplied } = replica.view();
          if (currentTerm <= confirmed.term || lastApplied < confirmed.readIndex) return undefined;
          const value = replica.store.get(request.key);
          const age = { appliedIndex: lastApplied, isAgeKnown: true, ageMs: 0 };
          return {
            type: "GetResponse",
            ...NO_METADATA,
            found: value !== undefined,
            value: value ?? new Uint8Array(),
            ...age,
          };
        },
      };
    },
    settings: { ...BUSY_CLIENTS, keys: 1, safetyMs: 20_000, faults: { partition: 40, pause: 15 } },
  },
  {
    name: "pending-entries-outlive-snapshot",
    summary: "entries blocked on a full disk are written after a snapshot has superseded them",
    origin: "an injected bug that tests missed: a full disk, then a snapshot, then free space",
    hooks: whenSuperseded((now, { entries }) => ({ ...now, entries: [...entries, ...now.entries] })),
    scenario: "full-disk-then-snapshot",
  },
  {
    name: "pending-term-dropped",
    summary: "a term blocked on a full disk is dropped along with the entries that a snapshot superseded",
    origin: "an overly broad fix for pending-entries-outlive-snapshot",
    hooks: whenSuperseded((now) => ({ ...now, hardState: undefined })),
    scenario: "full-disk-then-snapshot",
  },
];
