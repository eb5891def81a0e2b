/**
 * Turns status reports into sentences, most important first. These functions are pure.
 *
 * Reports are taken at slightly different times, and a partitioned node may still report a former leader. So
 * statements about the leader cite their source, and as in Raft the higher term wins.
 *
 * @module
 */
import { findStatusNumber, STATUS_NUMBER_IDS } from "../../../packraft/mod.ts";
import type { ClusterAdviser } from "./advice.ts";
import type { ClusterReports, NodeReport } from "./cluster_reports.ts";
import { ClusterView, formatMissingNode } from "./cluster_view.ts";
import { explainNoLeader, explainOther } from "./leaderless_explanation.ts";
import { explainFollower, explainFollowers, explainMembership } from "./member_explanation.ts";
import { explainReads, explainWrites } from "./pending_explanation.ts";
import { describeRoleReason } from "./phrases.ts";
import {
  capitalize,
  formatCount,
  formatDuration,
  formatSize,
  joinWithAnd,
  nodeList,
  pluralize,
} from "../../text/mod.ts";
import { explainSlowness } from "./slowness.ts";
import { adviseUnreachable, isRejection } from "./unreachable_reason.ts";
import { explainWrongClocks } from "./wall_clocks.ts";
import { formatWriteBlock } from "./write_blocks.ts";

/**
 * The usage, as a percentage of the limit, from which the store or a queue is reported as nearly full. The
 * store's alert in `deploy/alerts.yml` uses the same value.
 */
export const QUOTA_WARNING_PERCENT = 80;

/** Explains the leadership or its absence, pending requests and replication lag. */
export function explainCluster(cluster: ClusterReports, advise?: ClusterAdviser): string[] {
  const view = new ClusterView(cluster, advise);
  if (view.reports.length === 0) return [explainNoReports(cluster)];
  const mixed = explainMixedClusters(view.reports);
  if (mixed.length > 0) return formatSentences(mixed);
  const { leader } = view;
  const sentences = leader === undefined
    ? [
      ...explainNoLeader(view),
      ...explainDisks(view.reports),
      ...explainSlowness(view),
      ...explainMembership(view),
    ]
    : [
      ...explainLeader(view, leader),
      ...explainOthers(view, leader),
      ...explainMembership(view),
      ...explainIdle(view, leader),
    ];
  return formatSentences([...sentences, ...explainWarnings(view.reports)]);
}

/** Explains one node's state, from its own report and then from the leader's. */
export function explainNode(cluster: ClusterReports, node: number, advise?: ClusterAdviser): string[] {
  const view = new ClusterView(cluster, advise);
  if (view.reports.length === 0) return [explainNoReports(cluster)];
  const mixed = explainMixedClusters(view.reports);
  if (mixed.length > 0) return formatSentences(mixed);
  const { leader } = view;
  const report = view.findReport(node);
  if (leader !== undefined && leader === report) {
    return formatSentences([
      ...explainLeader(view, leader),
      ...explainIdle(view, leader),
      ...explainWarnings([leader]),
    ]);
  }
  const own = report === undefined
    ? explainMissing(view, node)
    : [...explainOwn(view, report), ...explainWarnings([report])];
  if (!view.isMember(node)) return formatSentences([...own, ...explainMembership(view)]);
  return formatSentences([
    ...own,
    ...leader === undefined ? explainNoLeader(view) : explainLeaderView(view, leader, report),
  ]);
}

function explainNoReports({ unreachable }: ClusterReports): string {
  const addresses = joinWithAnd(unreachable.map(formatMissingNode));
  const causes = unreachable.map(({ cause }) => cause);
  const verb = causes.some(isRejection) ? "reports its status" : "is reachable";
  return `No node ${verb} at ${addresses}: ${adviseUnreachable(causes)}.`;
}

/** Capitalizes, punctuates and deduplicates. */
function formatSentences(sentences: readonly string[]): string[] {
  return [...new Set(sentences.map((sentence) => `${capitalize(sentence)}.`))];
}

function explainLeader(view: ClusterView, leader: NodeReport): string[] {
  return [
    describeLeadership(leader),
    ...explainTransfer(leader),
    ...explainQuota(leader),
    ...explainFullQueue(leader),
    ...explainFailedJobs(leader),
    ...explainHeldQueues(leader),
    ...explainHeldTenants(leader),
    ...explainDisks(view.reports),
    ...explainSlowness(view),
    ...explainWrongClocks(leader),
    ...explainPending(view, leader),
    ...explainFollowers(view, leader),
  ];
}

function explainPending(view: ClusterView, leader: NodeReport): string[] {
  return [...explainWrites(view, leader), ...view.reports.flatMap(explainReads)];
}

function explainIdle(view: ClusterView, leader: NodeReport): string[] {
  const isIdle = explainPending(view, leader).length === 0 &&
    view.reports.every(({ waitingWrites }) => waitingWrites === 0);
  return isIdle ? ["no requests are pending"] : [];
}

function describeLeadership(leader: NodeReport): string {
  const { node, term, roleMs } = leader;
  return `node ${node} has been the leader of term ${term} for ${formatDuration(roleMs)}: ${
    describeRoleReason(leader)
  }`;
}

function explainTransfer({ node, transferTo }: NodeReport): string[] {
  if (transferTo === 0) return [];
  return [
    `node ${node} is transferring leadership to node ${transferTo} and accepts no writes until that completes`,
  ];
}

function explainQuota({ usedBytes = 0, quotaBytes = Infinity }: NodeReport): string[] {
  const percent = Math.floor(100 * usedBytes / quotaBytes);
  if (percent < QUOTA_WARNING_PERCENT) return [];
  return [
    `the store uses ${percent}% of its storage quota (${formatSize(usedBytes)} of ${
      formatSize(quotaBytes)
    }), and writes that exceed it are ` +
    "rejected: delete keys or jobs that you no longer need, or raise storage.quota_bytes on every voter",
  ];
}

/**
 * Returns a warning if a queue, or the space for all queues, is nearly full. It does not name the queue: any
 * token may read the status, so the name is left to a command that checks the token's scopes.
 */
export function explainFullQueue(
  { fullestQueuePercent = 0 }: Pick<NodeReport, "fullestQueuePercent">,
): string[] {
  if (fullestQueuePercent < QUOTA_WARNING_PERCENT) return [];
  return [
    `queue space is ${fullestQueuePercent}% full, for one queue or for all together, and enqueues that exceed it are rejected: ` +
    "find the largest queues with drafty queue stats, then check their workers or raise storage.quota_bytes on every voter",
  ];
}

function explainFailedJobs({ failedMessages = 0 }: NodeReport): string[] {
  if (failedMessages === 0) return [];
  const jobs = formatCount(failedMessages, "job has", "jobs have");
  return [`${jobs} failed: drafty queue stats shows where, and drafty queue list shows why`];
}

function explainHeldQueues(leader: NodeReport): string[] {
  const paused = findStatusNumber(leader, STATUS_NUMBER_IDS.pausedQueues);
  const blocked = findStatusNumber(leader, STATUS_NUMBER_IDS.blockedGroups);
  const isolating = findStatusNumber(leader, STATUS_NUMBER_IDS.isolatingQueues);
  return [
    paused &&
    `${
      formatCount(paused, "queue is", "queues are")
    } paused: drafty queue stats shows which, and drafty queue resume ends a pause`,
    blocked &&
    `${
      formatCount(blocked, "group of jobs is", "groups of jobs are")
    } blocked by a failed job: drafty queue groups QUEUE --blocked shows which`,
    isolating &&
    `in ${formatCount(isolating, "queue")}, a job whose claims keep lapsing must run alone, so other ` +
      "jobs wait: drafty queue stats shows where",
  ].filter((sentence) => typeof sentence === "string");
}

/** Counts the tenants that are held back. Their names, like a queue's, need a check of the token's scopes. */
function explainHeldTenants(leader: NodeReport): string[] {
  const counts = (["paused", "throttled", "full"] as const).flatMap((hold) => {
    const count = findStatusNumber(leader, STATUS_NUMBER_IDS[`${hold}Tenants`]);
    return count ? `${formatCount(count, "tenant is", "tenants are")} ${hold}` : [];
  });
  return counts.length === 0 ? [] : [`${counts.join(", ")}: drafty queue tenants QUEUE shows which`];
}

function explainDisks(reports: readonly NodeReport[]): string[] {
  return reports.flatMap(({ node, role, writeBlock }) => {
    if (writeBlock === "none") return [];
    return role === "leader"
      ? `${formatWriteBlock(node, writeBlock, "rejects writes")}, but still serves reads`
      : formatWriteBlock(node, writeBlock, "accepts no new entries");
  });
}

/** Lists each warning once, with the affected nodes. */
export function explainWarnings(reports: readonly Pick<NodeReport, "node" | "warnings">[]): string[] {
  const texts = new Set(reports.flatMap(({ warnings = [] }) => warnings));
  return [...texts].map((text) => {
    const nodes = reports.filter(({ warnings = [] }) => warnings.includes(text)).map(({ node }) => node);
    return `${nodeList(nodes)}: ${text}`;
  });
}

/** Explains the nodes whose view of the leader differs from the leader's own. */
function explainOthers(view: ClusterView, leader: NodeReport): string[] {
  return view.reports.filter((report) => report !== leader && view.isMember(report.node))
    .flatMap((report) => explainOther(view, report));
}

function explainOwn(view: ClusterView, report: NodeReport): string[] {
  return [
    ...explainRole(view, report),
    explainLog(report),
    ...explainDisks([report]),
    ...explainSlowness(view, [report.node]),
    ...explainReads(report),
  ];
}

function explainRole(view: ClusterView, report: NodeReport): string[] {
  const { node, role, leader, sinceLeaderContactMs, term, roleMs } = report;
  if (role !== "follower" || leader === 0) return explainOther(view, report);
  return [
    `node ${node} follows node ${leader} in term ${term}; last contact was ${
      formatDuration(sinceLeaderContactMs)
    } ago`,
    `it has been a follower for ${formatDuration(roleMs)}: ${describeRoleReason(report)}`,
  ];
}

function explainLog({ lastLogIndex, durableIndex, commitIndex, lastApplied }: NodeReport): string {
  const disk = durableIndex >= lastLogIndex ? "fully persisted" : `persisted up to ${durableIndex}`;
  return `its log ends at entry ${lastLogIndex} and is ${disk}, committed up to ${commitIndex} and ` +
    `applied up to ${lastApplied}`;
}

function explainMissing(view: ClusterView, node: number): string[] {
  const { leader } = view;
  const follower = leader?.followers.find(({ id }) => id === node);
  return leader !== undefined && follower !== undefined
    ? [explainFollower(view, leader, follower)]
    : [`node ${node} ${view.describeMissing(node)}`];
}

/** Names the leader, and describes the node of `report` as the leader sees it. */
function explainLeaderView(view: ClusterView, leader: NodeReport, report: NodeReport | undefined): string[] {
  const follower = leader.followers.find(({ id }) => id === report?.node);
  return [
    describeLeadership(leader),
    ...follower === undefined ? [] : [explainFollower(view, leader, follower)],
    ...follower === undefined ? [] : explainWrongClocks(leader, follower.id),
  ];
}

/**
 * Explains nodes with different cluster uids, if any. Their terms and memberships are not comparable, so any
 * other explanation or advice would be wrong.
 */
export function explainMixedClusters(reports: readonly NodeReport[]): string[] {
  // Compare only committed uids. During bootstrap, each new leader generates another uid until one is
  // committed.
  const certain = reports.filter(({ isConfigurationCommitted }) => isConfigurationCommitted);
  const clusters = Map.groupBy(certain, ({ configuration }) => configuration.clusterUid);
  clusters.delete("");
  if (clusters.size < 2) return [];
  return [
    `the responding nodes belong to ${clusters.size} different clusters, which reject each other`,
    ...[...clusters].map(([uid, own]) => describeCluster(uid, own)),
    "an address or data directory is misconfigured: correct the addresses, or stop the nodes of the unintended " +
    "cluster; keep all data directories, since each cluster may have its own writes",
  ];
}

function describeCluster(uid: string, reports: readonly NodeReport[]): string {
  const [leader] = reports.filter(({ role }) => role === "leader").toSorted((a, b) => b.term - a.term);
  const leading = leader === undefined ? "" : `, led by node ${leader.node} in term ${leader.term}`;
  const verb = pluralize(reports.length, "belongs", "belong");
  return `${nodeList(reports.map(({ node }) => node))} ${verb} to the cluster with uid ${uid}${leading}`;
}
