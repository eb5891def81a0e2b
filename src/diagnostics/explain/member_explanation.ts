/**
 * Explains replication progress and membership.
 *
 * @module
 */
import type { FollowerReport } from "../../../packraft/mod.ts";
import { formatServerAddress } from "../../client/mod.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, formatPeerAddress, isUnresponsive } from "./cluster_view.ts";
import { describeRoleReason } from "./phrases.ts";
import { formatCount, formatDuration, nodeList, pluralize } from "../../text/mod.ts";
import { isWaitingForDisk } from "./slowness.ts";

/** Reported durations are rounded separately, so equal ones can differ by this much. */
const ROUNDING_MS = 1;

/** One sentence for each follower with a problem, and one for all others. */
export function explainFollowers(view: ClusterView, leader: NodeReport): string[] {
  const { followers } = leader;
  if (followers.length === 0) return [`node ${leader.node} is the only member`];
  const isHealthy = (follower: FollowerReport) =>
    follower.role === "voter" && !isUnresponsive(follower, leader) &&
    countLag(view, leader, follower) === 0 &&
    follower.mode !== "snapshot" && view.missingAt(follower.id) === undefined;
  const healthy = followers.filter(isHealthy);
  const healthyIds = healthy.map(({ id }) => id);
  const upTo = Math.min(...healthy.map(({ matchIndex }) => matchIndex));
  const others = followers.filter((follower) => !isHealthy(follower));
  const verbs = pluralize(healthyIds.length, "is following and has", "are following and have");
  return [
    ...explainQuorum(view, leader),
    ...others.map((follower) => explainFollower(view, leader, follower)),
    ...healthyIds.length === 0 ? [] : [`${nodeList(healthyIds)} ${verbs} replicated up to entry ${upTo}`],
  ];
}

/** Warns if the leader has lost contact with a quorum. */
function explainQuorum(view: ClusterView, leader: NodeReport): string[] {
  const inContact = view.voters.filter((voter) =>
    voter === leader.node ||
    leader.followers.some((follower) => follower.id === voter && !isUnresponsive(follower, leader))
  );
  if (inContact.length >= view.quorum) return [];
  return [
    `node ${leader.node} is in contact with ${inContact.length} of ${view.voters.length} voters, including itself, ` +
    `but needs ${view.quorum}: it is about to step down`,
  ];
}

/** Combines the leader's view of a follower with its reachability from here. */
export function explainFollower(view: ClusterView, leader: NodeReport, follower: FollowerReport): string {
  const { id, role } = follower;
  if (role === "voter") return `node ${id} ${describeFollower(view, leader, follower)}`;
  if (
    view.findMember(id)?.admission === 0 && view.missingAt(id) !== undefined && !view.rejecting.includes(id)
  ) {
    const advice = view.advise({
      code: "learnerNotStarted",
      node: id,
      joinAt: formatClientAddress(view, leader.node),
      machine: leader.machine,
    });
    // Mention the required version, because the learner may have started and then exited for being too old.
    const version = leader.configuration.levels?.at(-1);
    const needs = version === undefined ? "" : ` and requires version ${version} or later`;
    return `node ${id} is a learner that has not started yet${needs}: ${advice}`;
  }
  return `node ${id} is a learner and ${describeFollower(view, leader, follower)}; ` +
    "it will be promoted to voter once it has caught up";
}

function describeFollower(view: ClusterView, leader: NodeReport, follower: FollowerReport): string {
  const address = view.missingAt(follower.id);
  const log = describeProgress(view, leader, follower, "has");
  const sinceContact = formatDuration(follower.sinceContactMs);
  const report = view.findReport(follower.id);
  if (report !== undefined && isWaitingForDisk(report) && isUnresponsive(follower, leader)) {
    return `is waiting for its disk, and has not responded to node ${leader.node} for ${sinceContact}`;
  }
  if (hasNeverResponded(leader, follower)) {
    const reachability = address === undefined
      ? "is reachable from here, but"
      : `${view.describeMissing(follower.id)}, and`;
    return `${reachability} has not yet responded to the leader, node ${leader.node}`;
  }
  if (isUnresponsive(follower, leader)) {
    return address === undefined
      ? `is reachable from here, but has not responded for ${sinceContact} to node ${leader.node}, ` +
        `which contacts it at ${formatPeerAddress(leader, follower.id)}; it ${log}`
      : `has not responded for ${sinceContact} and ${view.describeMissing(follower.id)}; it ${log}`;
  }
  if (address === undefined) {
    return describeProgress(
      view,
      leader,
      follower,
      follower.role === "voter" ? "is following and has" : "has",
    );
  }
  return `${
    view.describeMissing(follower.id)
  }, but responded to node ${leader.node} ${sinceContact} ago; it ${log}`;
}

/**
 * Whether a follower has not responded at all since this leader was elected. Until its first response, its
 * last contact is reported as the start of the leadership.
 */
function hasNeverResponded({ roleMs }: NodeReport, { matchIndex, sinceContactMs }: FollowerReport): boolean {
  return matchIndex === 0 && sinceContactMs + ROUNDING_MS >= roleMs;
}

/** The address of a member as HOST:CLIENT. */
function formatClientAddress(view: ClusterView, node: number): string {
  const member = view.findMember(node);
  return member === undefined
    ? "HOST:CLIENT"
    : formatServerAddress({ host: member.host, port: member.clientPort });
}

/**
 * Describes a follower's replication progress, as the part of a sentence that follows the subject. `has` is
 * the verb to use if the follower is up to date.
 */
function describeProgress(
  view: ClusterView,
  leader: NodeReport,
  follower: FollowerReport,
  has: string,
): string {
  const { matchIndex, mode } = follower;
  if (mode === "snapshot") {
    return "is receiving a snapshot because the entries it needs have been compacted";
  }
  const lag = countLag(view, leader, follower);
  if (lag === 0) return `${has} replicated up to entry ${matchIndex}`;
  return matchIndex === 0
    ? "has not reported its log position yet"
    : `lags by ${formatCount(lag, "entry", "entries")}: it has replicated up to entry ${matchIndex}`;
}

/**
 * The number of entries by which a follower is behind the leader, or 0 if it is missing only entries that may
 * still be in flight.
 */
function countLag(view: ClusterView, leader: NodeReport, { matchIndex }: FollowerReport): number {
  return matchIndex >= view.expectedIndex(leader) ? 0 : leader.lastLogIndex - matchIndex;
}

/** Explains uncommitted membership changes and nodes that are not members. */
export function explainMembership(view: ClusterView): string[] {
  const { configuration: { index, members }, reports } = view;
  const learners = members.filter(({ role }) => role === "learner").map(({ id }) => id);
  const learning = learners.length === 0
    ? ""
    : ` and ${nodeList(learners)} ${pluralize(learners.length, "is a learner", "are learners")}`;
  const voting = `${nodeList(view.voters)} ${pluralize(view.voters.length, "is a voter", "are voters")}`;
  const isUncommitted = reports.some((report) => report.configuration.index === index) &&
    !reports.some((report) => report.configuration.index === index && report.isConfigurationCommitted);
  const nonMembers = [...new Set([...view.configured, ...reports.map(({ node }) => node)])]
    .filter((node) => !view.isMember(node));
  return [
    ...isUncommitted
      ? [`the membership change in entry ${index} is not committed yet: ${voting}${learning}`]
      : [],
    ...nonMembers.map((node) => explainNonMember(view, node)),
  ];
}

function explainNonMember(view: ClusterView, node: number): string {
  const report = view.findReport(node);
  if (report === undefined) {
    return `node ${node} is in the configuration file but is not a cluster member`;
  }
  return `node ${node} is running (${describeRoleReason(report)}) but is not a cluster member: ` +
    view.advise({ code: "notMember", node, address: view.findOwnAddress(report) });
}
