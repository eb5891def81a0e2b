/**
 * Rejects messages that no correct server sends. This runs before the term check, so that a malformed request
 * cannot raise the term or set the leader.
 *
 * `range_checks.ts` rejects implausibly large numbers, and the handlers check what depends on the log or
 * role. Membership is not checked here, because a lagging server may lack the entry that added the sender
 * (thesis, 4.1). The handlers ignore unsolicited responses.
 *
 * @module
 */
import type {
  AppendEntriesRequest,
  InstallSnapshotRequest,
  PeerMessage,
  RejoinResponse,
} from "../../../packraft/mod.ts";
import { findMember } from "../membership/configurations.ts";
import { lastIndexOf } from "../log/entry_span.ts";
import type { RaftOptions } from "../options.ts";
import type { MembershipCodec, NodeId } from "../types.ts";

/** Returns why `message` is invalid, or undefined if it is valid. */
export function validateMessage(
  { id, codec }: Pick<RaftOptions, "id" | "codec">,
  from: NodeId,
  message: PeerMessage,
): string | undefined {
  // Reject messages with this server's own id. Its vote for itself is delivered internally once it is
  // durable, and a copy from the network could be counted before then.
  if (from === id) return "sender has this node's own id";
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      if (message.term === 0) return "vote request with term 0";
      // A last log term above the candidate's own term is impossible, and would make its log appear more up
      // to date than any other.
      return message.lastLogTerm <= message.term
        ? undefined
        : `last log term ${message.lastLogTerm} exceeds the candidate's term ${message.term}`;
    case "AppendEntriesRequest":
      return message.term === 0 ? "term 0 has no leader" : validateEntries(message, codec);
    case "InstallSnapshotRequest":
      return message.term === 0 ? "term 0 has no leader" : validateChunk(message);
    case "TimeoutNowRequest":
    case "LeadershipRequest":
    case "ReadIndexRequest":
      return message.term === 0 ? "term 0 has no leader" : undefined;
    case "RejoinResponse":
      return validateAdmission(message, id);
    case "PreVoteResponse":
    case "RequestVoteResponse":
    case "AppendEntriesResponse":
    case "InstallSnapshotResponse":
    case "ReadIndexResponse":
    case "RejoinRequest":
    case "IncarnationNotice":
      return undefined;
    default:
      message satisfies never;
  }
}

/**
 * Returns an error if a RejoinResponse admits this server as an incarnation that none of the response's
 * configurations records. The server would persist that incarnation, and if it were ahead of the log's, the
 * server's responses would never count again.
 */
function validateAdmission(response: RejoinResponse, id: NodeId): string | undefined {
  const { isAdmitted, incarnation, configurations } = response;
  if (!isAdmitted || configurations.some((one) => findMember(one, id)?.incarnation === incarnation)) {
    return undefined;
  }
  return `incarnation ${incarnation} does not match this node's in the configuration`;
}

function validateChunk(request: InstallSnapshotRequest): string | undefined {
  const { term, lastIncludedIndex, lastIncludedTerm, totalBytes, offset, data } = request;
  if (lastIncludedIndex === 0 || lastIncludedTerm === 0) return "snapshot index or term is 0";
  if (lastIncludedTerm > term) {
    return `snapshot term ${lastIncludedTerm} exceeds the leader's term ${term}`;
  }
  if (data.length === 0) return "empty snapshot chunk";
  const end = offset + data.length;
  return end > totalBytes ? `chunk ends at byte ${end} of a ${totalBytes} B snapshot` : undefined;
}

function validateEntries(request: AppendEntriesRequest, codec: MembershipCodec): string | undefined {
  let { prevLogIndex: index, prevLogTerm: term } = request;
  for (const entry of request.entries) {
    if (entry.index !== index + 1) return `entry ${entry.index} follows entry ${index}`;
    if (entry.term === 0) return `entry ${entry.index} has term 0`;
    if (entry.term < term) return `term ${entry.term} of entry ${entry.index} follows term ${term}`;
    if (entry.kind === "configuration" && !isReadable(entry.data, codec)) {
      return `cannot decode the configuration in entry ${entry.index}`;
    }
    const { count = 1 } = entry;
    if (count > 1 && entry.kind !== "command") {
      return `entry ${entry.index} is a batch but not a command entry`;
    }
    // Each command takes at least one byte. A batch with a higher count could not be unpacked, and would
    // claim indexes that belong to other entries.
    if (count > 1 && count > entry.data.length) {
      return `entry ${entry.index} of ${entry.data.length} B cannot hold ${count} commands`;
    }
    index = lastIndexOf(entry);
    term = entry.term;
  }
  return term > request.term
    ? `term ${term} of entry ${index} exceeds the leader's term ${request.term}`
    : undefined;
}

function isReadable(data: Uint8Array, codec: MembershipCodec): boolean {
  try {
    codec.decode(data);
    return true;
  } catch {
    return false;
  }
}
