/**
 * The figures of a node, by the names under which a monitoring system keeps them. Names and units follow the
 * conventions of Prometheus: seconds and bytes, and `_total` for what only grows.
 *
 * @module
 */
import type { ClientResponseOf, RoleName } from "../../../packraft/mod.ts";
import { type ConsoleNode, type MessageCounts, snakeCase } from "../console/mod.ts";
import type { HostFacts } from "../../replica/mod.ts";
import type { Histogram } from "./histogram.ts";
import type { Recent } from "./recent.ts";
import type { NodeMetrics } from "./node_metrics.ts";

export type Labels = Readonly<Record<string, string | number>>;

/** One name, with a value for each combination of labels. */
export type Family =
  & { readonly name: string; readonly help: string }
  & (
    | {
      readonly type: "counter" | "gauge";
      readonly samples: readonly { readonly labels?: Labels; readonly value: number }[];
    }
    | {
      readonly type: "histogram";
      readonly samples: readonly { readonly labels?: Labels; readonly histogram: Histogram }[];
    }
  );

/** Bytes that have gone over connections. */
export interface Traffic {
  receivedBytes: number;
  sentBytes: number;
}

/** What a node counts and times while it runs. */
export interface NodeFigures {
  /** The last ten minutes. */
  readonly recent: Pick<Recent, "intervals" | "gaps">;
  /** All figures by their names, as they are now. */
  families(): readonly Family[];
  /** The ports of the node itself; gateways add their own. */
  doors(): Doors;
  /** The shares of the node itself; gateways add their own. */
  memory(): readonly ShareReport[];
}

/** The memory that one kind of data takes, and may take. */
export interface ShareReport {
  readonly share: string;
  readonly bytes: number;
  readonly limitBytes: number;
}

/** What happened at one port since the start of the node. */
export interface DoorCounts {
  /** The connections that are open now, and how many of them have not sent anything whole. */
  readonly open: number;
  readonly new: number;
  /** How many have come in all, and how many of them this node has closed, by cause. */
  readonly accepted: number;
  readonly closed: Readonly<Record<string, number>>;
}

/** By the names of the ports. */
export type Doors = Readonly<Record<string, DoorCounts>>;

/** A node, as its figures are taken from it. */
export interface NodeInside extends ConsoleNode {
  readonly clusterId: string;
  readonly hostFacts: () => HostFacts;
  readonly logBytes: () => number;
  readonly longTurnCount: () => number;
  readonly lostMessageCount: () => number;
  /** Requests that were refused before the replica saw them, by the code of the error. */
  readonly refusalsAtDoor: Iterable<[code: string, count: number]>;
  readonly memory: () => readonly ShareReport[];
  readonly doors: () => Doors;
}

type Report = ClientResponseOf<"ExplainResponse">;

const ROLES: readonly RoleName[] = ["leader", "follower", "preCandidate", "candidate", "rejoining"];

export function familiesOf(inside: NodeInside, metrics: NodeMetrics): readonly Family[] {
  const report = inside.replica.explanation();
  return [
    ...familiesOfNode(inside, report),
    ...familiesOfLog(inside, report),
    ...familiesOfWork(inside, report, metrics),
    ...familiesOfEvents(inside, metrics),
    ...familiesOfConnections(inside),
  ];
}

function familiesOfNode({ clusterId, hostFacts, replica }: NodeInside, report: Report): Family[] {
  const { version, uptimeMs, freeBytes } = hostFacts();
  const { clusterUid } = replica.view().committedConfiguration;
  const info = { node: report.node, version, cluster: clusterId, cluster_uid: clusterUid };
  const { itemCount } = replica.store.machine;
  return [
    {
      ...gauge("drafty_info", "Always 1; the labels say which node of which cluster this is.", 1),
      samples: [{ labels: info, value: 1 }],
    },
    gauge("drafty_uptime_seconds", "How long the node has run.", uptimeMs / 1_000),
    {
      ...gauge("drafty_role", "1 for the role that the node has, 0 for all others.", 0),
      samples: ROLES.map((role) => ({
        labels: { role: snakeCase(role) },
        value: role === report.role ? 1 : 0,
      })),
    },
    gauge("drafty_term", "The term that the node is in.", report.term),
    gauge("drafty_leader", "The id of the leader that the node knows; 0 if it knows none.", report.leader),
    gauge(
      "drafty_leader_silence_seconds",
      "How long ago a follower heard from its leader.",
      report.leaderSilentMs / 1_000,
    ),
    ...(itemCount === undefined ? [] : [gauge("drafty_keys", "Keys in the store.", itemCount)]),
    gauge("drafty_data_bytes", "Size of all keys and values.", replica.store.approximateBytes),
    gauge("drafty_disk_free_bytes", "Free space on the disk of the data directory.", freeBytes),
    gauge(
      "drafty_disk_full",
      "1 while nothing can be written, as on a full disk.",
      report.writeObstacle === "none" ? 0 : 1,
    ),
  ];
}

function familiesOfLog({ replica, logBytes }: NodeInside, report: Report): Family[] {
  const { lastLogIndex, durableIndex, commitIndex, lastApplied, followers } = report;
  const ofFollowers = (value: (follower: Report["followers"][number]) => number) =>
    followers.map((follower) => ({ labels: { follower: follower.id }, value: value(follower) }));
  return [
    gauge("drafty_log_last_index", "The last entry of the node's log.", lastLogIndex),
    gauge("drafty_log_durable_index", "The last entry that is on the node's disk.", durableIndex),
    gauge("drafty_log_commit_index", "The last entry that the node knows to be committed.", commitIndex),
    gauge("drafty_log_applied_index", "The last entry that is in the node's state.", lastApplied),
    gauge("drafty_log_bytes", "Size of the log that a restart would read.", logBytes()),
    gauge(
      "drafty_snapshot_index",
      "The last entry that is in the newest snapshot.",
      replica.view().snapshot.index,
    ),
    {
      ...gauge("drafty_follower_lag_entries", "Entries that a follower lacks, as its leader knows.", 0),
      samples: ofFollowers(({ matchIndex }) => Math.max(0, lastLogIndex - matchIndex)),
    },
    {
      ...gauge("drafty_follower_silence_seconds", "How long ago a leader heard from a follower.", 0),
      samples: ofFollowers(({ silentMs }) => silentMs / 1_000),
    },
  ];
}

function familiesOfWork({ longTurnCount }: NodeInside, report: Report, metrics: NodeMetrics): Family[] {
  const { read, write, other } = metrics.answers;
  return [
    gauge("drafty_waiting_writes", "Writes that wait to be committed and applied.", report.waitingWrites),
    gauge(
      "drafty_waiting_reads",
      "Reads that wait for the leader or for entries.",
      report.readsUnconfirmed + report.readsUnapplied,
    ),
    gauge(
      "drafty_oldest_write_age_seconds",
      "How long the oldest waiting write has been in the log.",
      report.oldestWriteMs / 1_000,
    ),
    {
      name: "drafty_request_duration_seconds",
      help: "From a client's request to its answer. The first of those that arrive together stands for all.",
      type: "histogram",
      samples: [
        { labels: { kind: "read" }, histogram: read },
        { labels: { kind: "write" }, histogram: write },
        { labels: { kind: "other" }, histogram: other },
      ],
    },
    histogram(
      "drafty_queue_duration_seconds",
      "How long writes wait for a batch of theirs; 0 if they leave at once.",
      metrics.queue,
    ),
    histogram(
      "drafty_commit_duration_seconds",
      "From a leader's log to a majority of disks.",
      metrics.commits,
    ),
    histogram("drafty_sync_duration_seconds", "What the disk takes for a sync of the log.", metrics.syncs),
    histogram("drafty_apply_duration_seconds", "To apply a batch of committed entries.", metrics.applies),
    histogram("drafty_turn_duration_seconds", "How long a turn lasts; the node hears nobody.", metrics.turns),
    counter(
      "drafty_long_turns_total",
      "Turns and other steps that held the node up for over 10 ms.",
      longTurnCount(),
    ),
  ];
}

function familiesOfEvents({ replica, refusalsAtDoor }: NodeInside, metrics: NodeMetrics): Family[] {
  const repeated = replica.store.repeatedWriteCount;
  return [
    tally("drafty_elections_total", "Elections that this node began.", "reason", metrics.elections),
    counter(
      "drafty_leader_changes_total",
      "How often a leader was found, this node included.",
      metrics.leaderChanges,
    ),
    tally("drafty_votes_refused_total", "Votes that this node refused.", "reason", metrics.votesRefused),
    tally("drafty_entries_rejected_total", "Appends that did not fit.", "reason", metrics.entriesRejected),
    tally(
      "drafty_requests_refused_total",
      "Requests answered with an error.",
      "code",
      [...metrics.requestsRefused, ...refusalsAtDoor],
    ),
    counter(
      "drafty_repeated_writes_total",
      "Writes that clients sent again, though they were done.",
      repeated,
    ),
    tally("drafty_snapshots_total", "What became of snapshots.", "event", metrics.snapshots),
  ];
}

function familiesOfConnections(inside: NodeInside): Family[] {
  const { narrator: { requestCounts, sentCounts, receivedCounts }, links } = inside;
  const requests = [...requestCounts].map(([type, count]) =>
    [type.replace(/Request$/, ""), count] as [string, number]
  );
  return [
    tally("drafty_requests_total", "Requests of clients.", "type", requests),
    tally("drafty_messages_sent_total", "Messages to other nodes.", "type", withHeartbeats(sentCounts)),
    tally(
      "drafty_messages_received_total",
      "Messages from other nodes.",
      "type",
      withHeartbeats(receivedCounts),
    ),
    counter(
      "drafty_messages_lost_total",
      "Messages to other nodes that may not have arrived.",
      inside.lostMessageCount(),
    ),
    {
      ...gauge("drafty_peer_queue_bytes", "Messages that wait to be sent to another node.", 0),
      samples: links().map(({ node, bytes }) => ({ labels: { peer: node }, value: bytes })),
    },
  ];
}

/** @param traffic by port: connections from other nodes, and to them, belong to the port for peers */
export function familiesOfTraffic(traffic: Readonly<Record<string, readonly Traffic[]>>): Family[] {
  const samples = (bytesOf: (traffic: Traffic) => number) =>
    Object.entries(traffic).map(([port, all]) => (
      { labels: { port }, value: all.reduce((sum, each) => sum + bytesOf(each), 0) }
    ));
  return [
    {
      ...counter("drafty_network_received_bytes_total", "Bytes received, by port.", 0),
      samples: samples(({ receivedBytes }) => receivedBytes),
    },
    {
      ...counter("drafty_network_sent_bytes_total", "Bytes sent, by port.", 0),
      samples: samples(({ sentBytes }) => sentBytes),
    },
  ];
}

export function gauge(name: string, help: string, value: number) {
  return { name, help, type: "gauge", samples: [{ value }] } as const;
}

export function counter(name: string, help: string, value: number) {
  return { name, help, type: "counter", samples: [{ value }] } as const;
}

export function histogram(name: string, help: string, histogram: Histogram) {
  return { name, help, type: "histogram", samples: [{ histogram }] } as const;
}

/** Counts by a word. */
export function tally(name: string, help: string, label: string, counts: Iterable<[string, number]>): Family {
  const samples = [...counts].map(([word, value]) => ({ labels: { [label]: snakeCase(word) }, value }));
  return { name, help, type: "counter", samples };
}

function withHeartbeats(counts: MessageCounts): [string, number][] {
  return [...counts, ["heartbeat", counts.heartbeats]];
}
