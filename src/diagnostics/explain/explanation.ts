/**
 * Explains a cluster. It turns the reports of the nodes into sentences for people, the most important first. It asks
 * nobody and does not wait, so equal reports give equal sentences.
 *
 * The reports come from slightly different moments, and a node may be wrong about the others: a node that was cut off
 * still names a leader that is gone. So each sentence about the leader says who claims it. If nodes disagree, the
 * higher term counts, as it does among them.
 *
 * @module
 */
import type { ClusterAdviser } from "./advice.ts";
import type { ClusterReports, NodeReport } from "./cluster_reports.ts";
import { ClusterView, shownMissing } from "./cluster_view.ts";
import { explainNoLeader, explainOther } from "./leaderless_explanation.ts";
import { explainFollower, explainFollowers, explainMembership } from "./member_explanation.ts";
import { explainReads, explainWrites } from "./pending_explanation.ts";
import { capital, duration, forCount, listOf, nodeList, reasonText } from "./phrases.ts";
import { isRejection, remedyOf } from "./unreachable_reason.ts";
import { obstacleSentence } from "./write_blocks.ts";

/** Explains who leads and why, or why nobody does; what waits, and for what; and which nodes are behind. */
export function explainCluster(cluster: ClusterReports, advise?: ClusterAdviser): string[] {
  const view = new ClusterView(cluster, advise);
  if (view.reports.length === 0) return [noAnswer(cluster)];
  const mixed = explainMixed(view.reports);
  if (mixed.length > 0) return asText(mixed);
  const { leader } = view;
  const sentences = leader === undefined
    ? [...explainNoLeader(view), ...explainDisks(view.reports), ...explainMembership(view)]
    : [
      ...explainLeader(view, leader),
      ...explainOthers(view, leader),
      ...explainMembership(view),
      ...explainQuiet(view, leader),
    ];
  return asText([...sentences, ...explainWarnings(view.reports)]);
}

/** Explains what one node does and why: first by its own report, then by that of the leader. */
export function explainNode(cluster: ClusterReports, node: number, advise?: ClusterAdviser): string[] {
  const view = new ClusterView(cluster, advise);
  if (view.reports.length === 0) return [noAnswer(cluster)];
  const mixed = explainMixed(view.reports);
  if (mixed.length > 0) return asText(mixed);
  const { leader } = view;
  const report = view.reportOf(node);
  if (leader !== undefined && leader === report) {
    return asText([
      ...explainLeader(view, leader),
      ...explainQuiet(view, leader),
      ...explainWarnings([leader]),
    ]);
  }
  const own = report === undefined
    ? explainMissing(view, node)
    : [...explainOwn(view, report), ...explainWarnings([report])];
  if (!view.isMember(node)) return asText([...own, ...explainMembership(view)]);
  return asText([...own, ...leader === undefined ? explainNoLeader(view) : ofLeader(view, leader, report)]);
}

function noAnswer({ unreachable }: ClusterReports): string {
  const addresses = listOf(unreachable.map(shownMissing));
  const causes = unreachable.map(({ silence }) => silence);
  const verb = causes.some(isRejection) ? "reports its status" : "answers";
  return `No node ${verb} at ${addresses}: ${remedyOf(causes)}.`;
}

/** Removes repeated sentences. */
function asText(sentences: readonly string[]): string[] {
  return [...new Set(sentences.map((sentence) => `${capital(sentence)}.`))];
}

function explainLeader(view: ClusterView, leader: NodeReport): string[] {
  return [
    leads(leader),
    ...explainTransfer(leader),
    ...explainDisks(view.reports),
    ...explainWaiting(view, leader),
    ...explainFollowers(view, leader),
  ];
}

function explainWaiting(view: ClusterView, leader: NodeReport): string[] {
  return [...explainWrites(view, leader), ...view.reports.flatMap(explainReads)];
}

function explainQuiet(view: ClusterView, leader: NodeReport): string[] {
  const isQuiet = explainWaiting(view, leader).length === 0 &&
    view.reports.every(({ waitingWrites }) => waitingWrites === 0);
  return isQuiet ? ["nothing waits"] : [];
}

function leads(leader: NodeReport): string {
  const { node, term, roleMs } = leader;
  return `node ${node} leads term ${term}, for ${duration(roleMs)}: ${reasonText(leader)}`;
}

function explainTransfer({ node, transferTo }: NodeReport): string[] {
  if (transferTo === 0) return [];
  return [`node ${node} is handing over to node ${transferTo}, and takes no writes until that is done`];
}

function explainDisks(reports: readonly NodeReport[]): string[] {
  return reports.flatMap(({ node, role, writeObstacle }) => {
    if (writeObstacle === "none") return [];
    return role === "leader"
      ? `${obstacleSentence(node, writeObstacle, "refuses writes")}, and serves reads`
      : obstacleSentence(node, writeObstacle, "takes no new entries");
  });
}

/** What people should see to: each warning once, with the nodes that it is about. */
function explainWarnings(reports: readonly NodeReport[]): string[] {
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
    ...explainReads(report),
  ];
}

function explainRole(view: ClusterView, report: NodeReport): string[] {
  const { node, role, leader, leaderSilentMs, term, roleMs } = report;
  if (role !== "follower" || leader === 0) return explainOther(view, report);
  return [
    `node ${node} follows node ${leader} in term ${term}, and heard from it ${duration(leaderSilentMs)} ago`,
    `it has been a follower for ${duration(roleMs)}: ${reasonText(report)}`,
  ];
}

function explainLog({ lastLogIndex, durableIndex, commitIndex, lastApplied }: NodeReport): string {
  const disk = durableIndex >= lastLogIndex ? "all of it on its disk" : `on its disk up to ${durableIndex}`;
  return `its log ends at entry ${lastLogIndex}, ${disk}; it is committed up to ${commitIndex} and ` +
    `applied up to ${lastApplied}`;
}

function explainMissing(view: ClusterView, node: number): string[] {
  const { leader } = view;
  const follower = leader?.followers.find(({ id }) => id === node);
  return leader !== undefined && follower !== undefined
    ? [explainFollower(view, leader, follower)]
    : [`node ${node} ${view.describeMissing(node)}`];
}

/** Names the leader, and adds what it says about a node that has reported itself. */
function ofLeader(view: ClusterView, leader: NodeReport, report: NodeReport | undefined): string[] {
  const follower = leader.followers.find(({ id }) => id === report?.node);
  return [leads(leader), ...follower === undefined ? [] : [explainFollower(view, leader, follower)]];
}

/**
 * Explains nodes that belong to different clusters. Their terms and members cannot be compared, so all other sentences
 * about them would be wrong, and so would their advice.
 *
 * Nothing if all nodes that know the uid of their cluster have the same.
 */
function explainMixed(reports: readonly NodeReport[]): string[] {
  // When a cluster begins, each leader draws a uid until one is committed.
  const certain = reports.filter(({ isConfigurationCommitted }) => isConfigurationCommitted);
  const clusters = Map.groupBy(certain, ({ configuration }) => configuration.clusterUid);
  clusters.delete("");
  if (clusters.size < 2) return [];
  return [
    `the nodes that answer belong to ${clusters.size} different clusters, which refuse each other`,
    ...[...clusters].map(([uid, own]) => explainOne(uid, own)),
    "an address or a data directory is in the wrong place: correct the addresses, or stop the nodes of the cluster " +
    "that you do not mean; keep all directories, since each cluster may have writes of its own",
  ];
}

function explainOne(uid: string, reports: readonly NodeReport[]): string {
  const [leader] = reports.filter(({ role }) => role === "leader").toSorted((a, b) => b.term - a.term);
  const leading = leader === undefined ? "" : `, where node ${leader.node} leads term ${leader.term}`;
  const verb = forCount(reports.length, "belongs", "belong");
  return `${nodeList(reports.map(({ node }) => node))} ${verb} to the cluster with the uid ${uid}${leading}`;
}
