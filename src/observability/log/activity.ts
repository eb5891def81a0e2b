/**
 * Tracks per-peer message counts and recent events for the cluster overview. Tracking is always on, so that
 * an operator can inspect an election after the fact.
 *
 * @module
 */
import {
  type ClientResponseOf,
  type EventReport,
  MAX_EVENTS,
  MAX_MEMBERS,
  MAX_REASON_BYTES,
  type PeerMessage,
  type RateReport,
  type TrafficReport,
} from "../../../packraft/mod.ts";
import { parseRoleReason } from "../../raft/mod.ts";
import { type ReplicaEvent, truncateUtf8 } from "../../replica/mod.ts";
import { formatReplicaEvent } from "./message_format.ts";

type Category = "heartbeats" | "entries" | "elections" | "snapshots" | "others";

/** Counts of the messages sent to one peer, and the time of the last message received from it. */
type Traffic = Record<Category, number> & { lastContactMs: number };

interface Clocks {
  /** Monotonic time. */
  now(): number;
  /** Unix time in milliseconds. */
  wallNow(): number;
}

export class ActivityTracker {
  readonly #clock: Clocks;
  readonly #rates: () => readonly RateReport[];
  readonly #startMs: number;
  readonly #traffic = new Map<number, Traffic>();
  readonly #events: EventReport[] = [];
  /** When this node last received a message from a leader or was the leader; undefined if never. */
  #leaderContactMs: number | undefined;

  /** @param rates request rates and latencies for the last ten minutes */
  constructor(
    clock: Clocks,
    rates: () => readonly RateReport[] = () => [],
  ) {
    this.#clock = clock;
    this.#rates = rates;
    this.#startMs = clock.now();
  }

  sent(to: number, message: PeerMessage, isHeartbeat: boolean): void {
    this.#trafficWith(to)[isHeartbeat ? "heartbeats" : CATEGORIES[message.type]]++;
  }

  received(from: number, { type }: PeerMessage): void {
    const nowMs = this.#clock.now();
    this.#trafficWith(from).lastContactMs = nowMs;
    if (type === "AppendEntriesRequest" || type === "InstallSnapshotRequest") this.#leaderContactMs = nowMs;
  }

  /** Ignores the kinds of events that a peer can trigger repeatedly. */
  recordEvent(event: ReplicaEvent): void {
    if (!TRACKED_EVENTS.has(event.kind)) return;
    const kind = event.kind === "role" ? classifyRoleChange(event) : event.kind;
    if (kind === "resigned") this.#leaderContactMs = this.#clock.now();
    const leaderlessMs = kind === "elected" && this.#leaderContactMs !== undefined
      ? Math.round(this.#clock.now() - this.#leaderContactMs)
      : 0;
    const text = truncateUtf8(
      event.kind === "role" ? formatRoleChange(event) : formatReplicaEvent(event),
      MAX_REASON_BYTES,
    );
    this.#events.push({ wallMs: Math.round(this.#clock.wallNow()), kind, text, leaderlessMs });
    if (this.#events.length > MAX_EVENTS) this.#events.shift();
  }

  report(): Pick<ClientResponseOf<"StatusResponse">, "traffic" | "rates" | "events"> {
    const nowMs = this.#clock.now();
    const traffic = [...this.#traffic].slice(0, MAX_MEMBERS).map((
      [id, { lastContactMs, ...counts }],
    ): TrafficReport => (
      { id, ...counts, sinceContactMs: Math.round(nowMs - lastContactMs) }
    ));
    return { traffic, rates: this.#rates(), events: this.#events };
  }

  #trafficWith(node: number): Traffic {
    const known = this.#traffic.get(node);
    if (known !== undefined) return known;
    // Node ids can be spoofed, so bound the map by evicting the oldest.
    for (const oldest of this.#traffic.keys()) {
      if (this.#traffic.size < MAX_MEMBERS) break;
      this.#traffic.delete(oldest);
    }
    const lastContactMs = this.#startMs;
    const traffic = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0, lastContactMs };
    this.#traffic.set(node, traffic);
    return traffic;
  }
}

const CATEGORIES: Readonly<Record<PeerMessage["type"], Category>> = {
  PreVoteRequest: "elections",
  PreVoteResponse: "elections",
  RequestVoteRequest: "elections",
  RequestVoteResponse: "elections",
  TimeoutNowRequest: "elections",
  LeadershipRequest: "elections",
  AppendEntriesRequest: "entries",
  AppendEntriesResponse: "entries",
  InstallSnapshotRequest: "snapshots",
  InstallSnapshotResponse: "snapshots",
  RejoinRequest: "others",
  RejoinResponse: "others",
  IncarnationNotice: "others",
  ReadIndexRequest: "others",
  ReadIndexResponse: "others",
};

const TRACKED_EVENTS: ReadonlySet<ReplicaEvent["kind"]> = new Set([
  "role",
  "truncated",
  "snapshotTaken",
  "snapshotInstalled",
  "sendingSnapshot",
  "writeBlock",
  "rejoinWaiting",
  "rejoined",
  "notRegistered",
  "unknownPeers",
  "counterExhausted",
  "configuration",
  "removed",
  "leadershipRequested",
  "transferStarted",
  "diverged",
  "superseded",
  "followerLostEntries",
  "duplicateNodeId",
  "restoreOutdated",
]);

type RoleEvent = Extract<ReplicaEvent, { kind: "role" }>;

function classifyRoleChange({ from, to }: RoleEvent): string {
  if (to === "leader") return "elected";
  if (from === "leader") return "resigned";
  return to === "preCandidate" || to === "candidate" ? "campaigning" : "following";
}

/** Describes a role change for readers who don't know Raft's role names. */
function formatRoleChange({ from, to, term, reason }: RoleEvent): string {
  if (to === "leader") return `was elected leader in term ${term}: ${reason}`;
  if (from === "leader") return `stepped down: ${reason}`;
  if (to === "candidate") return `started an election in term ${term}`;
  if (to === "rejoining") return `is rejoining: ${reason}`;
  if (to === "follower") {
    return `${
      parseRoleReason(reason) === "leaderFound" ? "became a follower" : "is waiting for a leader"
    }: ${reason}`;
  }
  return parseRoleReason(reason) === "electionTimeout"
    ? "started a pre-vote: no contact with a leader"
    : `started a pre-vote: ${reason}`;
}
