/**
 * Bugs in which a node keeps something that it must forget: from a former leader, or from before a snapshot took its
 * place.
 *
 * @module
 */
import type { Persist } from "../../raft/mod.ts";
import type { Mutant, MutantHooks } from "../mutant.ts";
import { BUSY_CLIENTS } from "./settings.ts";

/** Changes what is written of batches that waited for room when a snapshot came; `first` is the batch as it was then. */
function overtaken(change: (now: Persist, first: Persist) => Persist): () => MutantHooks {
  return () => {
    /** Tried, and not written yet. */
    const waiting = new Map<number, Persist>();
    let isOvertaken = false;
    const begin = () => {
      waiting.clear();
      isOvertaken = false;
    };
    return {
      recover: (recovered) => {
        begin();
        return recovered;
      },
      receive: (message) => {
        if (message.type === "InstallSnapshotRequest") isOvertaken = waiting.size > 0;
        return message;
      },
      persist: (persist) => {
        if (isOvertaken) return change(persist, waiting.get(persist.sequence) ?? persist);
        waiting.set(persist.sequence, persist);
        return persist;
      },
      skipsSync: () => {
        begin(); // there was room
        return false;
      },
    };
  };
}

export const LEFTOVER_MUTANTS: readonly Mutant[] = [
  {
    name: "heard-round-kept",
    summary: "a follower tells the next leader of rounds that the last one had begun",
    origin: "a bug that was planted and not noticed: heardRound outlived the term",
    hooks: () => {
      let heard = 0;
      return {
        receive: (message) => {
          if (message.type === "AppendEntriesRequest") heard = Math.max(heard, message.readRound);
          return message;
        },
        send: (message) =>
          message.type === "InstallSnapshotResponse" ? { ...message, readRound: heard } : message,
      };
    },
    scenario: "snapshot-of-the-next-leader",
  },
  {
    name: "acknowledgement-kept",
    summary: "a follower acknowledges to the next leader what it had acknowledged to the last",
    origin: "a matchIndex that lives with the follower, not with the leadership",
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
    name: "awaits-the-former-snapshot",
    summary: "a follower takes no older snapshot than the one that a former leader had begun to send",
    origin: "the rule against stragglers, without a look at whose they are",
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
    summary: "a follower takes what a former leader said of reads for an answer to those under the next",
    origin: "what asking once for many reads tempts to",
    hooks: () => {
      let confirmed = { term: Infinity, readIndex: 0 };
      return {
        receive: (message, _from, view) => {
          if (message.type === "ReadIndexResponse" && message.confirmed) {
            confirmed = { term: view.currentTerm, readIndex: message.readIndex };
          }
          return message;
        },
        answer: (request, replica) => {
          if (request.type !== "GetRequest" || request.mode !== "any") return undefined;
          const { currentTerm, lastApplied } = replica.view();
          if (currentTerm <= confirmed.term || lastApplied < confirmed.readIndex) return undefined;
          const value = replica.store.get(request.key);
          const age = { appliedIndex: lastApplied, isAgeKnown: true, ageMs: 0 };
          return {
            type: "GetResponse",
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
    name: "waiting-entries-outlive-a-snapshot",
    summary: "entries that waited for room are written though a snapshot has taken their place",
    origin: "a bug that was planted and not noticed: a full disk, then a snapshot, then room",
    hooks: overtaken((_now, first) => first),
    scenario: "full-disk-then-snapshot",
  },
  {
    name: "waiting-term-goes-with-the-entries",
    summary: "a term that waited for room is dropped with the entries that a snapshot has taken the place of",
    origin: "the same, mended with too broad a brush",
    hooks: overtaken((now) => ({ ...now, hardState: undefined })),
    scenario: "full-disk-then-snapshot",
  },
];
