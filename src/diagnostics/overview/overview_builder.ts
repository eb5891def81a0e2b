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
import { isRejection, type Silence, SILENCES } from "../explain/unreachable_reason.ts";
import type { NodeAnswer } from "./polled_node.ts";
import { pacesOf } from "./rates.ts";
import type { Deafness, NodeDetails, NodePicture, Picture } from "./overview.ts";
import { timelineOf } from "./timeline.ts";
import { verdictOn } from "./health.ts";

/** An idle follower learns that it is current only from answers that go round, and is asked for few. */
const USUAL_AGE_TIMEOUTS = 3;

/** A node, and what it said: an `AskedNode` is one. */
export interface Asked {
  readonly target: Target;
  readonly answer: NodeAnswer | undefined;
  readonly silence: Silence;
}

export interface Moment {
  readonly atMs: number;
  readonly wallMs: number;
  /** The ids of the nodes that were known from the start. */
  readonly configured: readonly number[];
  /** What the nodes reported a moment before. */
  readonly earlier: readonly NodeReport[];
}

export function pictureOf(
  asked: readonly Asked[],
  { atMs, wallMs, configured, earlier }: Moment,
  advise?: ClusterAdviser,
): Picture {
  const answers = new Map(
    asked.flatMap(({ answer }) => answer === undefined ? [] : [[answer.report.node, answer]]),
  );
  const cluster = { ...reportsOf(asked, answers, configured), earlier };
  const view = new ClusterView(cluster);
  const expected = view.leader === undefined ? 0 : view.expectedOf(view.leader);
  const missing = new Map(cluster.unreachable.map((one) => [one.node ?? 0, one]));
  const ids = new Set([
    ...view.configuration.members.map(({ id }) => id),
    ...answers.keys(),
    ...missing.keys(),
  ]);
  const nodes = [...ids].sort((a, b) => a - b).map((node): NodePicture => {
    const answer = answers.get(node);
    const silent = missing.get(node);
    const member = view.memberOf(node);
    return {
      node,
      ...addressOf(member, silent),
      member: member?.role ?? null,
      rejection: isRejection(silent?.silence) ? silent.silence : null,
      silence: answer === undefined ? SILENCES[silent?.silence ?? "silent"] : "",
      report: answer === undefined
        ? null
        : detailsOf(answer, Math.max(0, expected - answer.report.lastLogIndex)),
    };
  });
  // A leader that rejects the status request is known only through its followers.
  const leader = view.leader?.node ?? view.rejecting.find((node) => node === view.claim?.leader) ?? 0;
  const [first] = answers.values();
  const deafness = cluster.reports.flatMap((report) => deafnessOf(report, answers.get(report.node)));
  return {
    atMs,
    wallMs,
    clusterId: first?.host.clusterId ?? "",
    clusterUid: first?.host.clusterUid ?? "",
    verdict: whyNotBegun(view) === undefined
      ? verdictOn(nodes, leader, deafness)
      : { mood: "down", text: "Waiting for all members to start" },
    leader,
    term: Math.max(0, ...cluster.reports.map(({ term }) => term)),
    sentences: explainCluster(cluster, advise),
    nodes,
    deafness,
    paces: pacesOf([...answers.values()].map(({ sight }) => sight.paces), wallMs),
    timeline: timelineOf([...answers.values()].map(({ sight }) => sight)),
  };
}

function reportsOf(
  asked: readonly Asked[],
  answers: ReadonlyMap<number, NodeAnswer>,
  configured: readonly number[],
): Omit<ClusterReports, "earlier"> {
  const reports = [...answers.values()].map(({ report }) => report).sort((a, b) => a.node - b.node);
  const silent = asked.filter(({ target, answer }) =>
    answer === undefined && (target.node === undefined ? reports.length === 0 : !answers.has(target.node))
  );
  return {
    reports,
    answeredAt: new Map(
      asked.flatMap(({ target, answer }) =>
        answer === undefined ? [] : [[answer.report.node, target.address]]
      ),
    ),
    unreachable: silent.map(({ target, silence }) => ({ ...target, silence })),
    configured,
  };
}

function addressOf(member: Member | undefined, target: Target | undefined) {
  const { host = target?.address.host ?? "", peerPort = 0, clientPort = target?.address.port ?? 0 } =
    member ?? {};
  const httpPort = member?.endpoints?.find(({ name }) => name === "http")?.port ?? 0;
  return { host, peerPort, clientPort, httpPort };
}

function detailsOf({ report, host, sight }: NodeAnswer, lagEntries: number): NodeDetails {
  const { writeObstacle, readsUnconfirmed, readsUnapplied } = report;
  return {
    role: report.role,
    roleReason: reasonText(report),
    roleMs: report.roleMs,
    term: report.term,
    leader: report.leader,
    version: host.version,
    uptimeMs: host.uptimeMs,
    log: {
      first: sight.firstLogIndex,
      snapshot: sight.snapshotIndex,
      applied: report.lastApplied,
      committed: report.commitIndex,
      durable: report.durableIndex,
      last: report.lastLogIndex,
    },
    lagEntries,
    ageMs: sight.isAgeKnown ? sight.ageMs : null,
    isOld: isLong(sight.ageMs, report) && sight.ageMs >= USUAL_AGE_TIMEOUTS * report.electionTimeoutMs,
    keyCount: keyCountOf(host),
    dataBytes: host.dataBytes,
    freeBytes: freeBytesOf(host, writeObstacle),
    writeObstacle,
    waitingWrites: report.waitingWrites,
    waitingReads: readsUnconfirmed + readsUnapplied,
    traffic: sight.traffic,
    followers: report.followers,
  };
}

/** The nodes that this one should have heard by now: its leader, its followers, or those whose votes it wants. */
function deafnessOf(report: NodeReport, answer?: NodeAnswer): Deafness[] {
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
  return (answer?.sight.traffic ?? []).filter((traffic) =>
    unheard.includes(traffic.id) && isSilent(traffic, report)
  )
    .map(({ id, silentMs }) => ({ node, to: id, forMs: silentMs }));
}
