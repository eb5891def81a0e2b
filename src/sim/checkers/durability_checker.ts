/**
 * Whether a message promises only what is durable on its sender's disk.
 *
 * @module
 */
import type { Entry, PeerMessage } from "../../../packraft/mod.ts";
import type { HardState, NodeId } from "../../raft/mod.ts";
import { Violation } from "./violation.ts";

/** What a node has made durable: a model of its disk. */
export interface DiskRecord {
  readonly hardState: HardState;
  /** Whether it holds nothing, not even a term. */
  readonly isBlank: boolean;
  /** By place, from the first index on, whether a snapshot stands for it or not. */
  readonly durable: readonly Entry[];
  /** The newest durable snapshot. */
  readonly snapshotIndex: number;
}

/** Throws a {@linkcode Violation} if `message`, about to leave `node`, says more than its disk would bear out. */
export function checkPromise(node: NodeId, to: NodeId, message: PeerMessage, record: DiskRecord): void {
  const broken = brokenPromise(node, to, message, record);
  if (broken !== undefined) throw new Violation("sync-before-send", `node ${node} ${broken} durable`);
}

/** What `message` says too early, as the middle of a sentence; undefined if it says nothing that is not durable. */
function brokenPromise(
  node: NodeId,
  to: NodeId,
  message: PeerMessage,
  { hardState: { currentTerm, votedFor }, durable, snapshotIndex }: DiskRecord,
): string | undefined {
  const { term } = message;
  switch (message.type) {
    case "RequestVoteRequest":
      return currentTerm > term || (currentTerm === term && votedFor === node)
        ? undefined
        : `stands for term ${term} before its own vote is`;
    case "RequestVoteResponse": {
      if (!message.voteGranted) return undefined;
      const isKept = currentTerm >= term && (currentTerm !== message.requestTerm || votedFor === to);
      return isKept ? undefined : `tells node ${to} of its vote for term ${message.requestTerm} before it is`;
    }
    case "AppendEntriesRequest":
    case "RejoinResponse":
      return currentTerm >= term ? undefined : speaksOf(term);
    case "AppendEntriesResponse":
      if (currentTerm < term) return speaksOf(term);
      // Entries that came and were replaced by a newer leader's within one batch are never on the disk by
      // themselves. Their acknowledgement is merely late: when it leaves, the newer term is durable.
      return !message.success || message.matchIndex <= durable.length || message.requestTerm < currentTerm
        ? undefined
        : `acknowledges entry ${message.matchIndex} when only entry ${durable.length} is`;
    case "InstallSnapshotResponse":
      if (currentTerm < term) return speaksOf(term);
      return !message.installed || message.lastIncludedIndex <= Math.max(snapshotIndex, durable.length)
        ? undefined
        : `acknowledges a snapshot up to entry ${message.lastIncludedIndex} before it is`;
    default:
      return undefined;
  }
}

function speaksOf(term: number): string {
  return `speaks of term ${term} before it is`;
}
