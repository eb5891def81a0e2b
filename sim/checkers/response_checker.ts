/**
 * Checks that a node responds to every peer request, even one it rejects (bug 8 of the original systems).
 *
 * @module
 */
import type { PeerMessage } from "../../packraft/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { Violation } from "./violation.ts";

/** Tracks the peer requests that still need a response. */
export class ResponseChecker {
  /** Per exchange, whether all its requests carried entries. A heartbeat never waits behind a backlog. */
  readonly #pending = new Map<number, boolean>();
  /**
   * Whether entries are queued for the disk behind a backlog (`src/replica/backlog.ts`), delaying their
   * response.
   */
  isApplyingFirst = false;
  /** Whether a disk task is in progress. That may delay any response except to a heartbeat. */
  isDiskBusy = false;
  /** If not, even a heartbeat must wait. */
  isHardStateDurable = true;

  /** Called when the disk is full: the node cannot persist anything, so it must not respond. */
  clear(): void {
    this.#pending.clear();
  }

  received(from: NodeId, message: PeerMessage): void {
    if (!isRequest(message.type) || isQuiet(message)) return;
    const exchange = exchangeOf(from, message.type);
    const hasEntries = message.type === "AppendEntriesRequest" && message.entries.length > 0;
    this.#pending.set(exchange, hasEntries && this.#pending.get(exchange) !== false);
  }

  sent(to: NodeId, message: PeerMessage): void {
    if (!isRequest(message.type)) this.#pending.delete(exchangeOf(to, message.type));
  }

  /** An invalid request was ignored and needs no response. */
  ignored(from: NodeId, type: PeerMessage["type"]): void {
    this.#pending.delete(exchangeOf(from, type));
  }

  /** Throws if a response is overdue. Called at the start and end of each event loop iteration. */
  check(node: NodeId): void {
    for (const [exchange, hasEntries] of this.#pending) {
      if (this.isApplyingFirst && hasEntries) continue;
      const isHeartbeat = EXCHANGES[exchange % 8] === "AppendEntriesRequest" && !hasEntries;
      if (this.isDiskBusy && !(isHeartbeat && this.isHardStateDurable)) continue;
      throw new Violation(
        "requests-get-responses",
        `node ${node} did not respond to ${EXCHANGES[exchange % 8]} from node ${Math.floor(exchange / 8)}`,
      );
    }
  }
}

const EXCHANGES = [
  "PreVoteRequest",
  "RequestVoteRequest",
  "AppendEntriesRequest",
  "InstallSnapshotRequest",
  "RejoinRequest",
] as const;

/** The map key shared by a request and its response. Numeric, because it is looked up for every message. */
function exchangeOf(peer: NodeId, type: PeerMessage["type"]): number {
  switch (type) {
    case "PreVoteRequest":
    case "PreVoteResponse":
      return peer * 8;
    case "RequestVoteRequest":
    case "RequestVoteResponse":
      return peer * 8 + 1;
    case "AppendEntriesRequest":
    case "AppendEntriesResponse":
      return peer * 8 + 2;
    case "InstallSnapshotRequest":
    case "InstallSnapshotResponse":
      return peer * 8 + 3;
    case "RejoinRequest":
    case "RejoinResponse":
      return peer * 8 + 4;
    case "IncarnationNotice":
    case "TimeoutNowRequest":
    case "LeadershipRequest":
    case "ReadIndexRequest":
    case "ReadIndexResponse":
      return peer * 8 + 7; // no immediate response expected
  }
}

/** A heartbeat that expects no response (`src/raft/replication/appends.ts`). */
function isQuiet(message: PeerMessage): boolean {
  return message.type === "AppendEntriesRequest" && message.entries.length === 0 && message.readRound === 0;
}

function isRequest(type: PeerMessage["type"]): boolean {
  return (EXCHANGES as readonly string[]).includes(type);
}
