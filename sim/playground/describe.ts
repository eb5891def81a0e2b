/**
 * Converts messages, log entries and client operations into what the page shows.
 *
 * @module
 */
import {
  type Entry,
  isProposalMessage,
  type Packet,
  type PeerMessage,
  splitBatches,
} from "../../packraft/mod.ts";
import { decodeCommand } from "../../src/kv/mod.ts";
import {
  formatClientRequest,
  formatClientResponse,
  formatPeerMessage,
  previewBytes,
} from "../../src/observability/mod.ts";
import type { Operation } from "../mod.ts";
import type { Frame, LogCell, Message } from "./recording.ts";

type Description = Omit<Message, "id" | "from" | "to" | "departMs" | "arriveMs">;

export function describePacket(packet: Packet, from: number): Description | undefined {
  const { type, ...ownFields } = packet.message;
  const describe = (
    summary: string,
    { kind, fields = ownFields, isAccepted = true }: Details,
  ): Description => ({
    name: type.replace(/Request$/, "").replace(/Response$/, " reply"),
    kind,
    summary,
    isAccepted: type.endsWith("Response") ? isAccepted : undefined,
    fields: Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, formatField(value)])),
  });
  // The reply to a handshake must not look like the acknowledgement of the write that follows it.
  const kind = type.startsWith("Hello") ? "other" : "client";
  switch (packet.family) {
    case "peer":
      if (isProposalMessage(packet.message)) {
        return describe(type === "ProposeRequest" ? "forwarded write" : "outcome of a forwarded write", {
          kind,
        });
      }
      return describe(formatPeerMessage(packet.message), describePeerMessage(packet.message, from));
    case "request":
      return describe(formatClientRequest(packet.message), { kind });
    case "response": {
      const isAccepted = type !== "ErrorResponse" && type !== "RedirectResponse";
      return describe(formatClientResponse(packet.message), { kind, isAccepted });
    }
    default:
      return undefined;
  }
}

interface Details {
  readonly kind: Message["kind"];
  readonly fields?: object;
  readonly isAccepted?: boolean;
}

/**
 * Returns the kind of a peer message and the fields to show, which are those of Figures 2 and 13 of the Raft
 * paper. `from` supplies the sender's id, which on the wire is in the envelope.
 */
function describePeerMessage(message: PeerMessage, from: number): Details {
  const { term } = message;
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest": {
      const { lastLogIndex, lastLogTerm } = message;
      return { kind: "vote", fields: { term, candidateId: from, lastLogIndex, lastLogTerm } };
    }
    case "PreVoteResponse":
    case "RequestVoteResponse":
      return {
        kind: "vote",
        fields: { term, voteGranted: message.voteGranted },
        isAccepted: message.voteGranted,
      };
    case "AppendEntriesRequest": {
      const { prevLogIndex, prevLogTerm, leaderCommit } = message;
      const entries = splitBatches(message.entries).map(describeEntry)
        .map(({ index, term, label }) => `${index}: ${label} (term ${term})`).join("\n");
      return {
        kind: entries === "" ? "heartbeat" : "entries",
        fields: { term, leaderId: from, prevLogIndex, prevLogTerm, entries: entries || "none", leaderCommit },
      };
    }
    case "AppendEntriesResponse":
      return { kind: "entries", fields: { term, success: message.success }, isAccepted: message.success };
    case "InstallSnapshotRequest": {
      const { lastIncludedIndex, lastIncludedTerm, offset, data, totalBytes } = message;
      const done = offset + data.length === totalBytes;
      return {
        kind: "other",
        fields: { term, leaderId: from, lastIncludedIndex, lastIncludedTerm, offset, data, done },
      };
    }
    default:
      return { kind: "other" };
  }
}

function formatField(value: unknown): string {
  if (value instanceof Uint8Array) return previewBytes(value);
  if (Array.isArray(value)) return `list of ${value.length}`;
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}

const CELLS = new WeakMap<Entry, LogCell>();

/**
 * Returns the cell that shows a log entry on the page. The same entry always gives the same object, so that
 * frames share it.
 */
export function describeEntry(entry: Entry): LogCell {
  const cell = CELLS.get(entry) ?? { index: entry.index, term: entry.term, ...describePayload(entry) };
  CELLS.set(entry, cell);
  return cell;
}

function describePayload({ kind, data }: Entry): Pick<LogCell, "label" | "writeId"> {
  if (kind !== "command") return { label: kind === "noop" ? "no-op" : "config" };
  try {
    const { kind, key, value, clientId, sequence } = decodeCommand(data);
    const label = kind === "put" ? `${previewText(key)}=${previewText(value)}` : `del ${previewText(key)}`;
    return { label, writeId: `${clientId.toHex()}/${sequence}` };
  } catch {
    return { label: "command" }; // a transaction or lease, or an entry that a mutant has corrupted
  }
}

export function previewText(bytes: Uint8Array): string {
  return previewBytes(bytes).replace(/^"(.*)"/, "$1");
}

export function describeOperation(operation: Operation, hasFailed: boolean): Frame["operations"][number] {
  const result = operation.kind === "get" ? operation.output ?? "not found" : "OK";
  const failure = operation.kind === "get" ? "failed" : "outcome unknown";
  return {
    text: `${operation.kind} ${operation.key}${operation.kind === "put" ? `=${operation.input}` : ""}`,
    result: operation.returnedAt !== undefined ? result : hasFailed ? failure : "pending",
    hasSucceeded: operation.returnedAt !== undefined,
  };
}
