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
  /**
   * The requests that await a response, keyed by peer and request type (`exchangeOf`). The value is true if
   * all those requests carried entries. Only then may the response wait while the follower applies its
   * backlog; a heartbeat's response never does.
   */
  readonly #pending = new Map<number, boolean>();
  /**
   * Whether the node is a follower that may be applying its backlog of committed entries before it writes new
   * entries to disk (`src/replica/backlog.ts`). That delays its response to the new entries.
   */
  isApplyingFirst = false;
  /** Whether a disk task is in progress, which may delay the response to any request except a heartbeat. */
  isDiskBusy = false;
  /**
   * Whether the node's hard state is durable. If it is not, even the response to a heartbeat may wait for the
   * disk.
   */
  isHardStateDurable = true;

  /**
   * Forgets all pending requests. Called when the disk is full, because a node that cannot persist anything
   * must not respond, and when a node starts to rejoin.
   */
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
