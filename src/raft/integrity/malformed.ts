/**
 * Messages that no server sends. This check drops them before anything looks at their term, so that they change
 * nothing. If the handlers checked, a request with nonsense in it could still raise the term and name a leader.
 *
 * `range_checks.ts` finds numbers that are too large to be true. The handlers check what depends on the log or the role.
 * Nobody checks here whether the sender is a member: a server that was away may have missed the entry that made the
 * sender one (thesis, 4.1). Answers count only where a server asked for them.
 *
 * @module
 */
import type {
  AppendEntriesRequest,
  InstallSnapshotRequest,
  PeerMessage,
  RejoinResponse,
} from "../../../packraft/mod.ts";
import { memberOf } from "../membership/configurations.ts";
import { lastIndexOf } from "../log/entry_span.ts";
import type { RaftOptions } from "../options.ts";
import type { MembershipCodec, NodeId } from "../types.ts";

/** Why `message` cannot have come from `from`, or undefined if it can. */
export function malformationOf(
  { id, codec }: Pick<RaftOptions, "id" | "codec">,
  from: NodeId,
  message: PeerMessage,
): string | undefined {
  // A server's own vote reaches it from within, once it is durable. If it could come from outside, it would count
  // before that.
  if (from === id) return "claims to come from this node itself";
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      if (message.term === 0) return "nobody stands in term 0";
      // A server that believed this would let the candidate win against every log.
      return message.lastLogTerm <= message.term
        ? undefined
        : `a log that ends in term ${message.lastLogTerm} is beyond the candidate's term ${message.term}`;
    case "AppendEntriesRequest":
      return message.term === 0 ? "nobody leads term 0" : malformationOfEntries(message, codec);
    case "InstallSnapshotRequest":
      return message.term === 0 ? "nobody leads term 0" : malformationOfChunk(message);
    case "TimeoutNowRequest":
    case "LeadershipRequest":
    case "ReadIndexRequest":
      return message.term === 0 ? "nobody leads term 0" : undefined;
    case "RejoinResponse":
      return malformationOfAdmission(message, id);
    case "PreVoteResponse":
    case "RequestVoteResponse":
    case "AppendEntriesResponse":
    case "InstallSnapshotResponse":
    case "ReadIndexResponse":
    case "RejoinRequest":
    case "LifeNotice":
      return undefined;
  }
}

/** A server keeps its life on its disk. With a later one than the log has, nobody would ever count what it says. */
function malformationOfAdmission(response: RejoinResponse, id: NodeId): string | undefined {
  const { isAdmitted, life, configurations } = response;
  if (!isAdmitted || configurations.some((one) => memberOf(one, id)?.life === life)) return undefined;
  return `life ${life} is not the one that its members give this node`;
}

function malformationOfChunk(request: InstallSnapshotRequest): string | undefined {
  const { term, lastIncludedIndex, lastIncludedTerm, totalBytes, offset, data } = request;
  if (lastIncludedIndex === 0 || lastIncludedTerm === 0) return "a snapshot of nothing";
  if (lastIncludedTerm > term) {
    return `a snapshot up to term ${lastIncludedTerm} is beyond the leader's ${term}`;
  }
  if (data.length === 0) return "an empty piece of a snapshot";
  const end = offset + data.length;
  return end > totalBytes ? `a piece up to byte ${end} of a snapshot of ${totalBytes} B` : undefined;
}

function malformationOfEntries(request: AppendEntriesRequest, codec: MembershipCodec): string | undefined {
  let { prevLogIndex: index, prevLogTerm: term } = request;
  for (const entry of request.entries) {
    if (entry.index !== index + 1) return `entry ${entry.index} follows entry ${index}`;
    if (entry.term === 0) return `entry ${entry.index} is of term 0`;
    if (entry.term < term) return `term ${entry.term} of entry ${entry.index} follows term ${term}`;
    if (entry.kind === "configuration" && !isReadable(entry.data, codec)) {
      return `the members of entry ${entry.index} cannot be read`;
    }
    const { count = 1 } = entry;
    if (count > 1 && entry.kind !== "command") return `entry ${entry.index} is a batch, and has no commands`;
    // Its commands could not be taken apart, and its indexes would be those of others.
    if (count > 1 && count > entry.data.length) {
      return `entry ${entry.index} of ${entry.data.length} B cannot hold ${count} commands`;
    }
    index = lastIndexOf(entry);
    term = entry.term;
  }
  return term > request.term
    ? `term ${term} of entry ${index} is beyond the leader's ${request.term}`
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
