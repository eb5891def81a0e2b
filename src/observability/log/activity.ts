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
  truncateUtf8,
} from "../../../packraft/mod.ts";
import { type ReplicaEvent } from "../../replica/mod.ts";
import { formatReplicaEvent } from "./message_format.ts";

type Category = "heartbeats" | "entries" | "elections" | "snapshots" | "others";

interface Traffic {
  readonly sent: Record<Category, number>;
  /** When the peer's last message arrived; undefined if none has. */
  lastContactMs: number | undefined;
  lastRequestMs: number;
  /**
   * When the oldest request without a response was sent. Infinity once the peer has been reported as down.
   */
  pendingSinceMs: number | undefined;
}

const ELLIPSIS = "...";
const MIN_DOWN_AFTER_MS = 2_000;
/**
 * How long a peer may leave requests unanswered before it is recorded as down, in maximum election timeouts.
 * It exceeds 1 because a candidate sends a request only once per election timeout.
 */
const DOWN_AFTER_TIMEOUTS = 1.5;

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
  readonly #downAfterMs: number;
  readonly #traffic = new Map<number, Traffic>();
  readonly #events: EventReport[] = [];
  /** When this node last received a message from a leader or was the leader; undefined if never. */
  #leaderContactMs: number | undefined;

  /** @param rates request rates and latencies for the last ten minutes */
  constructor(clock: Clocks, rates: () => readonly RateReport[] = () => [], maxElectionTimeoutMs = 0) {
    this.#clock = clock;
    this.#rates = rates;
    this.#startMs = clock.now();
    this.#downAfterMs = Math.max(MIN_DOWN_AFTER_MS, DOWN_AFTER_TIMEOUTS * maxElectionTimeoutMs);
  }

  /**
   * Records a "started" event, which makes a restart visible even if it is too quick for the peers to notice.
   */
  recordStart(): void {
    this.#record("started", "started");
  }

  sent(to: number, { type }: PeerMessage, isHeartbeat: boolean): void {
    const traffic = this.#trafficWith(to);
    traffic.sent[isHeartbeat ? "heartbeats" : CATEGORIES[type]]++;
    if (type !== "AppendEntriesRequest" && type !== "PreVoteRequest") return;
    const nowMs = this.#clock.now();
    // Restart the wait for a response if this node has sent no requests for a while, because it was a
    // follower or was stalled. The peer's silence during that time proves nothing.
    if (nowMs - traffic.lastRequestMs >= this.#downAfterMs) traffic.pendingSinceMs = undefined;
    traffic.lastRequestMs = nowMs;
    const agoMs = nowMs - (traffic.pendingSinceMs ??= nowMs);
    // Don't report lost contact with a member that has never responded. It may not have been started yet.
    if (agoMs < this.#downAfterMs || traffic.lastContactMs === undefined) return;
    traffic.pendingSinceMs = Infinity;
    this.#record("peerDown", `lost contact with node ${to}`, { peer: to, agoMs });
  }

  received(from: number, { type }: PeerMessage): void {
    const nowMs = this.#clock.now();
    const traffic = this.#trafficWith(from);
    // Record "peerUp" after any long silence, even if this node never recorded "peerDown". An earlier leader
    // may have recorded the peer as down.
    if (
      traffic.lastRequestMs > -Infinity && nowMs - (traffic.lastContactMs ?? -Infinity) >= this.#downAfterMs
    ) {
      this.#record("peerUp", `has contact with node ${from}`, { peer: from });
    }
    traffic.lastContactMs = nowMs;
    traffic.pendingSinceMs = undefined;
    if (type === "AppendEntriesRequest" || type === "InstallSnapshotRequest") this.#leaderContactMs = nowMs;
  }

  /**
   * Adds a replica event to the recent events. Ignores untracked kinds, such as those that a peer can trigger
   * repeatedly.
   * @param suffix the advice that ends the event's sentence
   */
  recordEvent(event: ReplicaEvent, suffix = ""): void {
    if (!TRACKED_EVENTS.has(event.kind)) return;
    const kind = event.kind === "role" ? classifyRoleChange(event) : event.kind;
    if (kind === "resigned") this.#leaderContactMs = this.#clock.now();
    const leaderlessMs = kind === "elected" && this.#leaderContactMs !== undefined
      ? Math.round(this.#clock.now() - this.#leaderContactMs)
      : 0;
    const text = (event.kind === "role" ? formatRoleChange(event) : formatReplicaEvent(event)) + suffix;
    const start = truncateUtf8(text, MAX_REASON_BYTES - ELLIPSIS.length);
    this.#record(kind, start === text ? text : start + ELLIPSIS, { leaderlessMs });
  }

  #record(kind: string, text: string, { leaderlessMs = 0, peer = 0, agoMs = 0 } = {}): void {
    const wallMs = Math.max(0, Math.round(this.#clock.wallNow() - agoMs));
    this.#events.push({ wallMs, kind, text, leaderlessMs, peer });
    if (this.#events.length > MAX_EVENTS) this.#events.shift();
  }

  report(): Pick<ClientResponseOf<"StatusResponse">, "traffic" | "rates" | "events"> {
    const nowMs = this.#clock.now();
    const traffic = [...this.#traffic].slice(0, MAX_MEMBERS).map((
      [id, { lastContactMs = this.#startMs, sent }],
    ): TrafficReport => (
      { id, ...sent, sinceContactMs: Math.round(nowMs - lastContactMs) }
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
    const sent = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0 };
    const traffic = { sent, lastContactMs: undefined, lastRequestMs: -Infinity, pendingSinceMs: undefined };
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
  "awaitingConsent",
  "rejoined",
  "notRegistered",
  "unknownPeers",
  "counterExhausted",
  "configuration",
  "removed",
  "leadershipRequested",
  "stepDown",
  "transferStarted",
  "diverged",
  "pastMismatch",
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
  if (to === "leader") return `was elected leader in term ${term}: ${reason.text}`;
  if (from === "leader") return `stepped down: ${reason.text}`;
  if (to === "candidate") return `started an election in term ${term}`;
  if (to === "rejoining") return `is rejoining: ${reason.text}`;
  if (to === "follower") {
    return `${
      reason.code === "leaderFound" ? "became a follower" : "is waiting for a leader"
    }: ${reason.text}`;
  }
  return reason.code === "electionTimeout"
    ? "started a pre-vote: no contact with a leader"
    : `started a pre-vote: ${reason.text}`;
}
