/**
 * The view model of the dashboard: the cluster at one point in time.
 *
 * @module
 */
import type { FollowerReport, TrafficReport } from "../../../packraft/mod.ts";
import type { ReportedStatus } from "../explain/node_status.ts";
import type { Slowness } from "../explain/slowness.ts";
import type { Rejection } from "../explain/unreachable_reason.ts";

export interface Overview {
  /** The creation time, on the monotonic clock and as Unix time. */
  readonly atMs: number;
  readonly wallMs: number;
  /** The cluster's name and uid; empty if unknown. */
  readonly clusterId: string;
  readonly clusterUid: string;
  readonly health: Health;
  /** The leader of the highest term, or 0 if there is none. */
  readonly leader: number;
  readonly term: number;
  /**
   * The number of voters, how many of them can acknowledge a write, and how many make a quorum. The cluster
   * tolerates `available - quorum` more failures.
   */
  readonly voters: { readonly total: number; readonly available: number; readonly quorum: number };
  /** The storage quota; null if no node reports one. */
  readonly quota:
    | { readonly usedBytes: number; readonly limitBytes: number; readonly isNearlyFull: boolean }
    | null;
  /** The Unix time of the last successful backup, or 0. Null if unknown, or for a custom state machine. */
  readonly lastBackupMs: number | null;
  /** The output of `explain`, most important sentence first. */
  readonly explanation: readonly string[];
  /** All members and other polled nodes, sorted by id. */
  readonly nodes: readonly NodeOverview[];
  readonly brokenLinks: readonly BrokenLink[];
  /** Throughput and latency over the last ten minutes, oldest first. Intervals without data are omitted. */
  readonly load: readonly LoadSample[];
  /** The recent events of all nodes, newest first. */
  readonly timeline: readonly TimelineEvent[];
}

/** A short summary of the cluster's health. */
export interface Health {
  /**
   * "healthy" may come with a warning; "degraded" is available, but a member is missing or behind; "down"
   * does not accept writes.
   */
  readonly status: "healthy" | "degraded" | "down";
  readonly text: string;
}

export interface NodeOverview {
  readonly node: number;
  /** The node's address. A port is 0 if absent or unknown. */
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  readonly httpPort: number;
  /** Null if the node is not a member. */
  readonly member: "voter" | "learner" | null;
  /** Set if the node is running, but rejected the status request. */
  readonly rejection: Rejection | null;
  /** Why `report` is null; empty otherwise. */
  readonly unreachableReason: string;
  readonly report: NodeDetails | null;
}

/** A node's status, and what only the dashboard shows. */
export interface NodeDetails extends ReportedStatus {
  /** Why the node has this role, as a clause, and for how long. */
  readonly roleReason: string;
  readonly roleMs: number;
  /** The first entry that has not been compacted. */
  readonly firstLogIndex: number;
  readonly snapshotIndex: number;
  readonly durableIndex: number;
  /** How many entries the node's log is behind the leader's log as of the previous poll. */
  readonly lagEntries: number;
  /** An upper bound on the staleness of the node's state; null if unknown. */
  readonly ageMs: number | null;
  /** Whether `ageMs` is abnormally high. */
  readonly isStale: boolean;
  /** The duration of recent log writes. */
  readonly diskLatencyMs: number;
  /** The round trip to the leader; null on the leader and without contact. */
  readonly roundTripMs: number | null;
  /** The abnormally long delays of the node's disk, its link to the leader, and its host. */
  readonly slowness: readonly Slowness[];
  /** The upper ends of the effective and the configured election timeout. */
  readonly electionTimeoutMs: number;
  readonly configuredTimeoutMs: number;
  readonly waitingWrites: number;
  readonly waitingReads: number;
  /** Traffic to each peer since startup. */
  readonly traffic: readonly TrafficReport[];
  /** The replication progress of each follower, if this node is the leader. */
  readonly followers: readonly FollowerReport[];
}

export interface BrokenLink {
  readonly node: number;
  /** The peer from which `node` receives nothing. */
  readonly to: number;
  readonly forMs: number;
}

/** Cluster-wide throughput and latency over one interval. */
export interface LoadSample {
  /** The end of the interval, as Unix time. */
  readonly wallMs: number;
  /** Successful requests. */
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** Failed requests, and those of them that took more than half a second. */
  readonly failuresPerSecond: number;
  readonly slowFailuresPerSecond: number;
  /** Latency percentiles of the successful requests; null if there were none. */
  readonly writeP50Ms: number | null;
  readonly writeP99Ms: number | null;
  readonly readP50Ms: number | null;
  readonly readP99Ms: number | null;
}

export interface TimelineEvent {
  readonly wallMs: number;
  /** The node that the event is about. */
  readonly node: number;
  /** The kind of event, such as "elected" or "peerDown". See packraft's `EventReport`. */
  readonly kind: string;
  /** A full sentence. */
  readonly text: string;
  /** The length of the leaderless period that this event ended, or 0. */
  readonly leaderlessMs: number;
}
