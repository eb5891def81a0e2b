/**
 * What a node has seen lately, for whoever draws a picture of the cluster: how many messages went to each other node, and
 * what happened. It is kept at all times, so that somebody who looks after an election still sees it.
 *
 * @module
 */
import {
  type ClientResponseOf,
  type EventReport,
  MAX_EVENTS,
  MAX_MEMBERS,
  MAX_REASON_BYTES,
  type PaceReport,
  type PeerMessage,
  type TrafficReport,
} from "../../../packraft/mod.ts";
import { parseRoleReason } from "../../raft/mod.ts";
import { type ReplicaEvent, startOf } from "../../replica/mod.ts";
import { sentenceOfEvent } from "./message_format.ts";

type Subject = "heartbeats" | "entries" | "elections" | "snapshots" | "others";

/** The counts of the messages to one other node. */
type Traffic = Record<Subject, number> & { heardMs: number };

interface Clocks {
  /** A time that never goes back. */
  now(): number;
  /** Milliseconds since 1970. */
  wallNow(): number;
}

export class Sightings {
  readonly #clock: Clocks;
  readonly #paces: () => readonly PaceReport[];
  readonly #startMs: number;
  readonly #traffic = new Map<number, Traffic>();
  readonly #events: EventReport[] = [];
  /** When a leader was last heard, or this node last led; undefined if neither ever happened. */
  #leaderHeardMs: number | undefined;

  /**
   * @param paces what clients got in the last ten minutes, if somebody counts it
   */
  constructor(
    clock: Clocks,
    paces: () => readonly PaceReport[] = () => [],
  ) {
    this.#clock = clock;
    this.#paces = paces;
    this.#startMs = clock.now();
  }

  sent(to: number, message: PeerMessage, isHeartbeat: boolean): void {
    this.#trafficWith(to)[isHeartbeat ? "heartbeats" : SUBJECTS[message.type]]++;
  }

  received(from: number, { type }: PeerMessage): void {
    const nowMs = this.#clock.now();
    this.#trafficWith(from).heardMs = nowMs;
    if (type === "AppendEntriesRequest" || type === "InstallSnapshotRequest") this.#leaderHeardMs = nowMs;
  }

  /** Keeps an event, unless others can cause it again and again. */
  happened(event: ReplicaEvent): void {
    if (!KEPT.has(event.kind)) return;
    const kind = event.kind === "role" ? kindOfRole(event) : event.kind;
    if (kind === "resigned") this.#leaderHeardMs = this.#clock.now();
    const leaderlessMs = kind === "elected" && this.#leaderHeardMs !== undefined
      ? Math.round(this.#clock.now() - this.#leaderHeardMs)
      : 0;
    const text = startOf(
      event.kind === "role" ? textOfRole(event) : sentenceOfEvent(event),
      MAX_REASON_BYTES,
    );
    this.#events.push({ wallMs: Math.round(this.#clock.wallNow()), kind, text, leaderlessMs });
    if (this.#events.length > MAX_EVENTS) this.#events.shift();
  }

  report(): Pick<ClientResponseOf<"StatusResponse">, "traffic" | "paces" | "events"> {
    const nowMs = this.#clock.now();
    const traffic = [...this.#traffic].slice(0, MAX_MEMBERS).map((
      [id, { heardMs, ...counts }],
    ): TrafficReport => (
      { id, ...counts, silentMs: Math.round(nowMs - heardMs) }
    ));
    return { traffic, paces: this.#paces(), events: this.#events };
  }

  #trafficWith(node: number): Traffic {
    const known = this.#traffic.get(node);
    if (known !== undefined) return known;
    // Anybody can claim to be a node. The nodes that have been silent longest make room.
    for (const oldest of this.#traffic.keys()) {
      if (this.#traffic.size < MAX_MEMBERS) break;
      this.#traffic.delete(oldest);
    }
    const heardMs = this.#startMs;
    const traffic = { heartbeats: 0, entries: 0, elections: 0, snapshots: 0, others: 0, heardMs };
    this.#traffic.set(node, traffic);
    return traffic;
  }
}

const SUBJECTS: Readonly<Record<PeerMessage["type"], Subject>> = {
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
  LifeNotice: "others",
  ReadIndexRequest: "others",
  ReadIndexResponse: "others",
};

const KEPT: ReadonlySet<ReplicaEvent["kind"]> = new Set([
  "role",
  "truncated",
  "snapshotTaken",
  "snapshotInstalled",
  "sendsSnapshot",
  "writeObstacle",
  "rejoinAsks",
  "rejoined",
  "notRegistered",
  "notAlone",
  "atEnd",
  "configuration",
  "removed",
  "asksToLead",
  "transferBegun",
  "diverged",
  "superseded",
  "forgetful",
  "runsElsewhere",
  "outdated",
]);

type RoleEvent = Extract<ReplicaEvent, { kind: "role" }>;

/** A change of role in the word that says what it means to the cluster. */
function kindOfRole({ from, to }: RoleEvent): string {
  if (to === "leader") return "elected";
  if (from === "leader") return "resigned";
  return to === "preCandidate" || to === "candidate" ? "stands" : "follows";
}

/** The same for people who have not read the paper. */
function textOfRole({ from, to, term, reason }: RoleEvent): string {
  if (to === "leader") return `leads term ${term}: ${reason}`;
  if (from === "leader") return `does not lead any more: ${reason}`;
  if (to === "candidate") return `stands for election in term ${term}`;
  if (to === "rejoining") return `takes no part: ${reason}`;
  if (to === "follower") {
    return `${parseRoleReason(reason) === "leaderFound" ? "follows" : "waits"}: ${reason}`;
  }
  return parseRoleReason(reason) === "electionTimeout"
    ? "hears from no leader, and asks whether it should stand for election"
    : `asks whether it should stand for election: ${reason}`;
}
