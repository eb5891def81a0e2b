/**
 * Explains how far the followers of a leader are, and who is a member.
 *
 * @module
 */
import type { FollowerReport } from "../../../packraft/mod.ts";
import { nameOf } from "../../client/mod.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, isSilent, peerAddressOf } from "./cluster_view.ts";
import { counted, duration, forCount, nodeList, reasonText } from "./phrases.ts";

/** Two times that are equal to a node can differ by this much, because each is rounded to whole milliseconds. */
const ROUNDING_MS = 1;

/** One sentence for each follower with a problem, and one for all others. */
export function explainFollowers(view: ClusterView, leader: NodeReport): string[] {
  const { followers } = leader;
  if (followers.length === 0) return [`node ${leader.node} is the only member`];
  const isWell = (follower: FollowerReport) =>
    follower.role === "voter" && !isSilent(follower, leader) && lackOf(view, leader, follower) === 0 &&
    follower.mode !== "snapshot" && view.missingAt(follower.id) === undefined;
  const healthy = followers.filter(isWell);
  const well = healthy.map(({ id }) => id);
  const upTo = Math.min(...healthy.map(({ matchIndex }) => matchIndex));
  const others = followers.filter((follower) => !isWell(follower));
  const verbs = forCount(well.length, "follows and has", "follow and have");
  return [
    ...explainQuorum(view, leader),
    ...others.map((follower) => explainFollower(view, leader, follower)),
    ...well.length === 0 ? [] : [`${nodeList(well)} ${verbs} everything up to entry ${upTo}`],
  ];
}

/** A sentence if the leader hears from too few voters. */
function explainQuorum(view: ClusterView, leader: NodeReport): string[] {
  const heard = view.voters.filter((voter) =>
    voter === leader.node ||
    leader.followers.some((follower) => follower.id === voter && !isSilent(follower, leader))
  );
  if (heard.length >= view.quorum) return [];
  return [
    `node ${leader.node} hears from ${heard.length} of ${view.voters.length} voters, itself included, and needs ` +
    `${view.quorum}: it is about to step down`,
  ];
}

/** What the leader knows of a follower, and whether that follower answers. */
export function explainFollower(view: ClusterView, leader: NodeReport, follower: FollowerReport): string {
  const { id, role } = follower;
  if (role === "voter") return `node ${id} ${stateOf(view, leader, follower)}`;
  if (
    view.memberOf(id)?.admission === 0 && view.missingAt(id) !== undefined && !view.rejecting.includes(id)
  ) {
    const advice = view.adviceOn({
      code: "learnerNotBegun",
      node: id,
      joinAt: clientAddressOf(view, leader.node),
      machine: leader.machine,
    });
    // It may have been started, and have ended because it is too old.
    const version = leader.configuration.levels?.at(-1);
    const needs = version === undefined ? "" : `, and needs version ${version} or later`;
    return `node ${id} is a learner that has not begun yet${needs}: ${advice}`;
  }
  return `node ${id} is a learner and ${stateOf(view, leader, follower)}; ` +
    "it becomes a voter by itself when it has caught up";
}

function stateOf(view: ClusterView, leader: NodeReport, follower: FollowerReport): string {
  const address = view.missingAt(follower.id);
  const log = logOf(view, leader, follower, "has");
  const silence = duration(follower.silentMs);
  if (isUnheard(leader, follower)) {
    const here = address === undefined ? "answers here, but" : `${view.describeMissing(follower.id)}, and`;
    return `${here} node ${leader.node}, the leader, has not heard from it yet`;
  }
  if (isSilent(follower, leader)) {
    return address === undefined
      ? `answers here, but node ${leader.node} has heard nothing from it for ${silence}, and looks for it at ${
        peerAddressOf(leader, follower.id)
      }; it ${log}`
      : `has been silent for ${silence} and ${view.describeMissing(follower.id)}; it ${log}`;
  }
  if (address === undefined) {
    return logOf(view, leader, follower, follower.role === "voter" ? "follows and has" : "has");
  }
  return `${
    view.describeMissing(follower.id)
  }, but node ${leader.node} heard from it ${silence} ago; it ${log}`;
}

/**
 * Whether a new leader has not heard from a follower yet. The follower then seems to be silent since the leadership
 * began.
 */
function isUnheard({ roleMs }: NodeReport, { matchIndex, silentMs }: FollowerReport): boolean {
  return matchIndex === 0 && silentMs + ROUNDING_MS >= roleMs;
}

/** The address of a member as HOST:CLIENT. */
function clientAddressOf(view: ClusterView, node: number): string {
  const member = view.memberOf(node);
  return member === undefined ? "HOST:CLIENT" : nameOf({ host: member.host, port: member.clientPort });
}

/** How far the log of a follower is. The text follows its name; `has` is the text for a complete log. */
function logOf(view: ClusterView, leader: NodeReport, follower: FollowerReport, has: string): string {
  const { matchIndex, mode } = follower;
  if (mode === "snapshot") {
    return "is being sent a snapshot, since the leader's log does not go back to what it lacks";
  }
  const lack = lackOf(view, leader, follower);
  if (lack === 0) return `${has} everything up to entry ${matchIndex}`;
  return matchIndex === 0
    ? "has not told yet how far its log goes"
    : `lags by ${counted(lack, "entry", "entries")}: it has everything up to entry ${matchIndex}`;
}

/** How many entries a follower lacks, as far as the leader knows, although it should have them by now. */
function lackOf(view: ClusterView, leader: NodeReport, { matchIndex }: FollowerReport): number {
  return matchIndex >= view.expectedOf(leader) ? 0 : leader.lastLogIndex - matchIndex;
}

/** Explains a change of the members that is not committed, and nodes that are no members. */
export function explainMembership(view: ClusterView): string[] {
  const { configuration: { index, members }, reports } = view;
  const learners = members.filter(({ role }) => role === "learner").map(({ id }) => id);
  const learning = learners.length === 0
    ? ""
    : ` and ${nodeList(learners)} ${forCount(learners.length, "learns", "learn")}`;
  const voting = `${nodeList(view.voters)} ${forCount(view.voters.length, "votes", "vote")}`;
  const isOpen = reports.some((report) => report.configuration.index === index) &&
    !reports.some((report) => report.configuration.index === index && report.isConfigurationCommitted);
  const strangers = [...new Set([...view.configured, ...reports.map(({ node }) => node)])]
    .filter((node) => !view.isMember(node));
  return [
    ...isOpen
      ? [`the members are being changed by entry ${index}, which is not committed yet: ${voting}${learning}`]
      : [],
    ...strangers.map((node) => explainStranger(view, node)),
  ];
}

function explainStranger(view: ClusterView, node: number): string {
  const report = view.reportOf(node);
  if (report === undefined) {
    return `node ${node} is in the configuration file, but is no member of the cluster`;
  }
  return `node ${node} runs (${reasonText(report)}), but is no member of the cluster: ` +
    view.adviceOn({ code: "notMember", node });
}
