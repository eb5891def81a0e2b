/**
 * Makes a picture of what the nodes have said. It asks nobody, so equal answers give equal pictures.
 *
 * @module
 */
import type { Member } from "../../../packraft/mod.ts";
import type { ClusterAdviser } from "../explain/advice.ts";
import { ClusterView, isLong, isSilent, silentFollowersOf } from "../explain/cluster_view.ts";
import type { ClusterReports, NodeReport, Target } from "../explain/cluster_reports.ts";
import { explainCluster } from "../explain/explanation.ts";
import { whyNotBegun } from "../explain/leaderless_explanation.ts";
import { freeBytesOf, keyCountOf } from "../explain/node_status.ts";
import { reasonText } from "../explain/phrases.ts";
import { isRejection, SILENCES } from "../explain/unreachable_reason.ts";
import { pacesOf } from "./rates.ts";
import type { Deafness, NodeDetails, NodePicture, Picture } from "./overview.ts";
import { timelineOf } from "./timeline.ts";
import { verdictOn } from "./health.ts";

/** An idle follower learns that it is current only from answers that go round, and is asked for few. */
const USUAL_AGE_TIMEOUTS = 3;

export interface Moment {
  readonly atMs: number;
  readonly wallMs: number;
}

export function pictureOf(
  cluster: ClusterReports,
  { atMs, wallMs }: Moment,
  advise?: ClusterAdviser,
): Picture {
  const reports = new Map(cluster.reports.map((report) => [report.node, report]));
  const view = new ClusterView(cluster);
  const expected = view.leader === undefined ? 0 : view.expectedOf(view.leader);
  const missing = new Map(cluster.unreachable.map((one) => [one.node ?? 0, one]));
  const ids = new Set([
    ...view.configuration.members.map(({ id }) => id),
    ...reports.keys(),
    ...missing.keys(),
  ]);
  const nodes = [...ids].sort((a, b) => a - b).map((node): NodePicture => {
    const report = reports.get(node);
    const silent = missing.get(node);
    const member = view.memberOf(node);
    return {
      node,
      ...addressOf(member, silent),
      member: member?.role ?? null,
      rejection: isRejection(silent?.silence) ? silent.silence : null,
      silence: report === undefined ? SILENCES[silent?.silence ?? "silent"] : "",
      report: report === undefined ? null : detailsOf(report, Math.max(0, expected - report.lastLogIndex)),
    };
  });
  // A leader that rejects the status request is known only through its followers.
  const leader = view.leader?.node ?? view.rejecting.find((node) => node === view.claim?.leader) ?? 0;
  const [first] = reports.values();
  const deafness = cluster.reports.flatMap(deafnessOf);
  return {
    atMs,
    wallMs,
    clusterId: first?.clusterId ?? "",
    clusterUid: first?.clusterUid ?? "",
    verdict: whyNotBegun(view) === undefined
      ? verdictOn(nodes, leader, deafness)
      : { mood: "down", text: "Waiting for all members to start" },
    leader,
    term: Math.max(0, ...cluster.reports.map(({ term }) => term)),
    sentences: explainCluster(cluster, advise),
    nodes,
    deafness,
    paces: pacesOf(cluster.reports.map(({ paces }) => paces), wallMs),
    timeline: timelineOf(cluster.reports),
  };
}

function addressOf(member: Member | undefined, target: Target | undefined) {
  const { host = target?.address.host ?? "", peerPort = 0, clientPort = target?.address.port ?? 0 } =
    member ?? {};
  const httpPort = member?.endpoints?.find(({ name }) => name === "http")?.port ?? 0;
  return { host, peerPort, clientPort, httpPort };
}

function detailsOf(report: NodeReport, lagEntries: number): NodeDetails {
  const { writeObstacle, readsUnconfirmed, readsUnapplied } = report;
  return {
    role: report.role,
    roleReason: reasonText(report),
    roleMs: report.roleMs,
    term: report.term,
    leader: report.leader,
    version: report.version,
    uptimeMs: report.uptimeMs,
    log: {
      first: report.firstLogIndex,
      snapshot: report.snapshotIndex,
      applied: report.lastApplied,
      committed: report.commitIndex,
      durable: report.durableIndex,
      last: report.lastLogIndex,
    },
    lagEntries,
    ageMs: report.isAgeKnown ? report.ageMs : null,
    isOld: isLong(report.ageMs, report) && report.ageMs >= USUAL_AGE_TIMEOUTS * report.electionTimeoutMs,
    keyCount: keyCountOf(report),
    dataBytes: report.dataBytes,
    freeBytes: freeBytesOf(report, writeObstacle),
    writeObstacle,
    waitingWrites: report.waitingWrites,
    waitingReads: readsUnconfirmed + readsUnapplied,
    traffic: report.traffic,
    followers: report.followers,
  };
}

/** The nodes that this one should have heard by now: its leader, its followers, or those whose votes it wants. */
function deafnessOf(report: NodeReport): Deafness[] {
  const { node, role, leader, leaderSilentMs, votes } = report;
  if (role === "leader") {
    return silentFollowersOf(report).map(({ id, silentMs }) => ({ node, to: id, forMs: silentMs }));
  }
  if (role === "follower") {
    return leader !== 0 && isLong(leaderSilentMs, report)
      ? [{ node, to: leader, forMs: leaderSilentMs }]
      : [];
  }
  const unheard = votes.filter(({ answer }) => answer === "none").map(({ id }) => id);
  return report.traffic.filter((traffic) => unheard.includes(traffic.id) && isSilent(traffic, report))
    .map(({ id, silentMs }) => ({ node, to: id, forMs: silentMs }));
}
