/**
 * The cluster at one moment, as all that is needed to draw it: on the page of a node, or in a terminal.
 *
 * @module
 */
import type { FollowerReport, RoleName, TrafficReport, WriteObstacle } from "../../../packraft/mod.ts";
import type { Rejection } from "../explain/unreachable_reason.ts";

export interface Picture {
  /** When it was made, in ms of a clock that never goes back; and the time of day. */
  readonly atMs: number;
  readonly wallMs: number;
  /** The name of the cluster, and its uid; empty if no node could say. */
  readonly clusterId: string;
  readonly clusterUid: string;
  readonly verdict: Verdict;
  /** The leader of the highest term, if that node itself says so; 0 if nobody does. */
  readonly leader: number;
  readonly term: number;
  /** What the cluster does and what waits for what, in sentences; the most important first. */
  readonly sentences: readonly string[];
  /** All members, and the others that were asked, in the order of their ids. */
  readonly nodes: readonly NodePicture[];
  /** Who has not heard from whom though it should have. */
  readonly deafness: readonly Deafness[];
  /** What clients got in the last ten minutes, the oldest first. */
  readonly paces: readonly Pace[];
  /** The newest first. */
  readonly timeline: readonly Happening[];
}

/** How the cluster is, in a few words. */
export interface Verdict {
  /** Whether all is well; it serves, but somebody should look; or it does not take writes. */
  readonly mood: "well" | "uneasy" | "down";
  readonly text: string;
}

export interface NodePicture {
  readonly node: number;
  /** The host, and its ports for nodes, for clients and for HTTP; 0 if it has none. */
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  readonly httpPort: number;
  /** Its part in the cluster; null if it is no member. */
  readonly member: "voter" | "learner" | null;
  /** Set if the node is running, but rejected the status request. */
  readonly rejection: Rejection | null;
  /** Why it does not answer; empty if it does. All that follows is then null. */
  readonly silence: string;
  readonly report: NodeDetails | null;
}

/** What a node says of itself. */
export interface NodeDetails {
  readonly role: RoleName;
  /** Why it has this role, to be put after a comma; and for how long. */
  readonly roleReason: string;
  readonly roleMs: number;
  readonly term: number;
  readonly leader: number;
  readonly version: string;
  readonly uptimeMs: number;
  readonly log: LogPicture;
  /** How many entries it lacks of those that its leader had a moment ago. */
  readonly lagEntries: number;
  /** How old its state may be; null if nobody can tell. */
  readonly ageMs: number | null;
  /** Whether that is more than in a healthy cluster. */
  readonly isOld: boolean;
  /** Null for a state machine that counts nothing. */
  readonly keyCount: number | null;
  readonly dataBytes: number;
  /** The room on its disk; null if unknown. */
  readonly freeBytes: number | null;
  readonly writeObstacle: WriteObstacle;
  readonly waitingWrites: number;
  readonly waitingReads: number;
  /** What it has sent to the others since it started. */
  readonly traffic: readonly TrafficReport[];
  /** What it knows of them if it leads. */
  readonly followers: readonly FollowerReport[];
}

/** The marks on a log, each the index of an entry. */
export interface LogPicture {
  /** The first entry that the log still has. */
  readonly first: number;
  readonly snapshot: number;
  readonly applied: number;
  readonly committed: number;
  readonly durable: number;
  readonly last: number;
}

export interface Deafness {
  readonly node: number;
  /** The node that it does not hear. */
  readonly to: number;
  readonly forMs: number;
}

/** What all nodes did for clients in some seconds. */
export interface Pace {
  /** When they ended, in ms since 1970. */
  readonly wallMs: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** Half of the writes were answered within this time, and 99 of 100; 0 if there were none. So for reads. */
  readonly writeP50Ms: number;
  readonly writeP99Ms: number;
  readonly readP50Ms: number;
  readonly readP99Ms: number;
}

/** Something that happened. */
export interface Happening {
  readonly wallMs: number;
  readonly node: number;
  /** As in the EventReport of packraft. */
  readonly kind: string;
  /** A whole sentence. */
  readonly text: string;
  /** For how long nobody had led, if this ended it. */
  readonly leaderlessMs: number;
}
