/**
 * Checks that a message is sent only after the state it depends on is durable, and recognizes the one write
 * that may look like damage although it never was durable.
 *
 * @module
 */
import type { Entry, PeerMessage } from "../../packraft/mod.ts";
import type { HardState, NodeId } from "../../src/raft/mod.ts";
import { type Damage, RECORD_HEADER_BYTES, recordBytes } from "../../src/storage/mod.ts";
import type { SimDisk } from "../platform/mod.ts";
import { Violation } from "./violation.ts";

/** Where a record's header has the length of its body (`log_format.ts`). */
const BODY_LENGTH_OFFSET = 4;

/** A model of a node's durable state. */
export interface DiskRecord {
  readonly hardState: HardState;
  /** Whether the disk has neither entries nor hard state. */
  readonly isBlank: boolean;
  /** All entries from index 1, including those compacted into a snapshot. */
  readonly durable: readonly Entry[];
  /** The last index that the newest durable snapshot covers; 0 if there is no snapshot. */
  readonly snapshotIndex: number;
}

/** Throws a {@linkcode Violation} if the outgoing `message` depends on state that is not durable. */
export function checkSyncBeforeSend(
  node: NodeId,
  to: NodeId,
  message: PeerMessage,
  record: DiskRecord,
): void {
  const violation = findViolation(node, to, message, record);
  if (violation !== undefined) throw new Violation("sync-before-send", `node ${node} ${violation} durable`);
}

/** Describes the violation, to be placed between "node N" and "durable". Undefined if there is none. */
function findViolation(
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
        : `campaigns in term ${term} before its own vote is`;
    case "RequestVoteResponse": {
      if (!message.voteGranted) return undefined;
      const isDurable = currentTerm >= term && (currentTerm !== message.requestTerm || votedFor === to);
      return isDurable ? undefined : `sends node ${to} its vote for term ${message.requestTerm} before it is`;
    }
    case "AppendEntriesRequest":
    case "RejoinResponse":
      return currentTerm >= term ? undefined : termViolation(term);
    case "AppendEntriesResponse":
      if (currentTerm < term) return termViolation(term);
      // Entries overwritten by a newer leader within the same batch never reach the disk. Acknowledging them
      // is equivalent to a delayed message, because the newer term is durable by then.
      return !message.success || message.matchIndex <= durable.length || message.requestTerm < currentTerm
        ? undefined
        : `acknowledges entry ${message.matchIndex} when only entry ${durable.length} is`;
    case "InstallSnapshotResponse":
      if (currentTerm < term) return termViolation(term);
      return !message.installed || message.lastIncludedIndex <= Math.max(snapshotIndex, durable.length)
        ? undefined
        : `acknowledges a snapshot up to entry ${message.lastIncludedIndex} before it is`;
    default:
      return undefined;
  }
}

function termViolation(term: number): string {
  return `sends term ${term} before it is`;
}

/**
 * Whether `damage` is the one kind that a node may find in files that only it has written. A short write that
 * was never continued has left part of a record, and that record ends exactly where the preallocated space
 * does. The reader cannot tell that from a file's damaged last record (`docs/internals/data-directory.md`).
 */
export function isUnfinishedLastRecord(disk: SimDisk, { path, offset }: Damage): boolean {
  const writtenEnd = disk.shortWriteEnd(path);
  if (writtenEnd === undefined || writtenEnd <= offset) return false;
  const bytes = disk.read(path);
  // Without its whole header, a record's length is unknown, and the reader considers the header alone.
  const lengthBytes = writtenEnd < offset + RECORD_HEADER_BYTES
    ? RECORD_HEADER_BYTES
    : recordBytes(new DataView(bytes.buffer).getUint32(offset + BODY_LENGTH_OFFSET));
  return offset + lengthBytes === bytes.length && writtenEnd < bytes.length;
}
