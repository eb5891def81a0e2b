/**
 * Makes a picture of what the nodes have said. It asks nobody, so equal answers give equal pictures.
 *
 * @module
 */
import type {
  ClientResponseOf,
  EventReport,
  Member,
  PaceReport,
  WriteObstacle,
} from "../../../packraft/mod.ts";
import type { ClusterAdviser } from "../explain/advice.ts";
import type { ClusterReports, NodeReport, Target } from "../explain/cluster_reports.ts";
import { ClusterView, isLong, isSilent, silentFollowersOf } from "../explain/cluster_view.ts";
import { explainCluster } from "../explain/explanation.ts";
import { whyNotBegun } from "../explain/leaderless_explanation.ts";
import { freeBytesOf, keyCountOf } from "../explain/node_status.ts";
import { capital, counted, duration, nodeList, reasonText } from "../explain/phrases.ts";
import { isRejection, REJECTION_LABELS, SILENCES } from "../explain/unreachable_reason.ts";
import { OBSTACLE_WORDS } from "../explain/write_blocks.ts";
import type { Deafness, Happening, NodeDetails, NodePicture, Pace, Picture, Verdict } from "./overview.ts";

const MAX_HAPPENINGS = 60;

const STEP_MS = 10_000;
const STEPS = 60;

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

/**
 * What clients got in the last ten minutes: the intervals of all nodes, put together into equal steps.
 *
 * The steps up to now, the oldest first. The last one that is over stands at the end: one that has just begun would look as
 * if the load had gone.
 */
export function pacesOf(nodes: readonly (readonly PaceReport[])[], wallMs: number): Pace[] {
  const end = Math.floor(wallMs / STEP_MS) * STEP_MS;
  const all = nodes.flat();
  return Array.from({ length: STEPS }, (_, at) => {
    const upTo = end - (STEPS - 1 - at) * STEP_MS;
    return paceOf(all.flatMap((report) => within(report, upTo - STEP_MS, upTo)), upTo);
  });
}

/** An interval, and how much of it is in the step. */
interface Part {
  readonly report: PaceReport;
  readonly share: number;
}

function within(report: PaceReport, after: number, upTo: number): Part[] {
  const { wallMs, lastedMs } = report;
  const commonMs = Math.min(wallMs, upTo) - Math.max(wallMs - lastedMs, after);
  return commonMs > 0 ? [{ report, share: commonMs / lastedMs }] : [];
}

function paceOf(parts: readonly Part[], wallMs: number): Pace {
  const perSecond = (countOf: (report: PaceReport) => number) =>
    parts.reduce((sum, { report, share }) => sum + countOf(report) * share, 0) / (STEP_MS / 1_000);
  // Percentiles cannot be added. Those of the node that did most say what most clients saw.
  const busiest = (countOf: (report: PaceReport) => number) =>
    parts.toSorted((a, b) => countOf(b.report) - countOf(a.report))[0]?.report;
  const [writer, reader] = [busiest(({ writes }) => writes), busiest(({ reads }) => reads)];
  return {
    wallMs,
    readsPerSecond: perSecond(({ reads }) => reads),
    writesPerSecond: perSecond(({ writes }) => writes),
    writeP50Ms: (writer?.writeP50Us ?? 0) / 1_000,
    writeP99Ms: (writer?.writeP99Us ?? 0) / 1_000,
    readP50Ms: (reader?.readP50Us ?? 0) / 1_000,
    readP99Ms: (reader?.readP99Us ?? 0) / 1_000,
  };
}

/**
 * What happened in all nodes, as one list of sentences.
 *
 * The newest first. What all nodes say, as that other members count from now on, is there once.
 */
function timelineOf(reports: readonly ClientResponseOf<"StatusResponse">[]): Happening[] {
  const all = reports.flatMap(({ node, events }) => events.map((event) => happeningOf(node, event)));
  all.sort((a, b) => b.wallMs - a.wallMs || a.node - b.node);
  const told = new Set<string>();
  return all.filter(({ kind, text }) => {
    if (kind !== "configuration") return true;
    const isNew = !told.has(text);
    told.add(text);
    return isNew;
  }).slice(0, MAX_HAPPENINGS);
}

function happeningOf(node: number, { wallMs, kind, text, leaderlessMs }: EventReport): Happening {
  const gap = leaderlessMs === 0 ? "" : ` (nobody led for ${duration(leaderlessMs)})`;
  const sentence = kind === "configuration" ? `the cluster ${text}` : `node ${node} ${text}`;
  return { wallMs, node, kind, text: `${capital(sentence)}${gap}.`, leaderlessMs };
}

/** How a cluster is, in a few words: what somebody reads who has only a moment. */
function verdictOn(
  nodes: readonly NodePicture[],
  leader: number,
  deafness: readonly Deafness[],
): Verdict {
  const members = nodes.filter(({ member }) => member !== null);
  const ids = (those: readonly NodePicture[]) => nodeList(those.map(({ node }) => node));
  const rejected = rejectionVerdict(nodes);
  if (nodes.every(({ report }) => report === null)) {
    return rejected ?? { mood: "down", text: "No node answers" };
  }
  if (leader === 0) return { mood: "down", text: "Nobody leads" };
  const atLeader = obstacleOf(members.find(({ node }) => node === leader));
  if (atLeader !== "none") {
    return { mood: "down", text: capital(OBSTACLE_WORDS[atLeader].trouble(`the leader, node ${leader},`)) };
  }
  const silent = members.filter(({ report, rejection }) => report === null && rejection === null);
  if (silent.length > 0) {
    return {
      mood: "uneasy",
      text: `${capital(ids(silent))} ${silent.length === 1 ? "does" : "do"} not answer`,
    };
  }
  const obstacle = members.map(obstacleOf).find((one) => one !== "none");
  if (obstacle !== undefined) {
    const blocked = members.filter((member) => obstacleOf(member) === obstacle);
    return { mood: "uneasy", text: capital(OBSTACLE_WORDS[obstacle].trouble(ids(blocked))) };
  }
  if (rejected !== undefined) return rejected;
  const lost = members.filter(({ report }) => report?.leader !== leader);
  if (lost.length > 0) {
    return {
      mood: "uneasy",
      text: `${capital(ids(lost))} ${lost.length === 1 ? "does" : "do"} not follow the leader`,
    };
  }
  const lagging = members.filter(({ report }) => (report?.lagEntries ?? 0) > 0);
  const most = Math.max(0, ...lagging.map(({ report }) => report?.lagEntries ?? 0));
  if (lagging.length > 0) {
    const entries = counted(most, "entry", "entries");
    return {
      mood: "uneasy",
      text: `${capital(ids(lagging))} ${lagging.length === 1 ? "lags" : "lag"} by ${entries}`,
    };
  }
  const [deaf] = deafness;
  if (deaf !== undefined) return { mood: "uneasy", text: `Node ${deaf.node} does not hear node ${deaf.to}` };
  return { mood: "well", text: "All is well" };
}

function rejectionVerdict(nodes: readonly NodePicture[]): Verdict | undefined {
  const cause = nodes.find(({ rejection }) => rejection !== null)?.rejection;
  if (!cause) return undefined;
  // A node known only by its address has id 0.
  const ids = nodes.filter(({ node, rejection }) => node !== 0 && rejection === cause).map(({ node }) =>
    node
  );
  const source = ids.length === 0 ? "" : ` from ${nodeList(ids)}`;
  return { mood: "uneasy", text: `No status${source}: ${REJECTION_LABELS[cause]}` };
}

function obstacleOf(node: NodePicture | undefined): WriteObstacle {
  return node?.report?.writeObstacle ?? "none";
}
