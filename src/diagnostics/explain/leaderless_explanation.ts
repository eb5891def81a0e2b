/**
 * Explains why there is no leader, and what the nodes without a leader do.
 *
 * @module
 */
import { parseRoleReason } from "../../raft/role_reasons.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { type Claim, type ClusterView } from "./cluster_view.ts";
import { counted, duration, forCount, listOf, nodeList, reasonText } from "./phrases.ts";
import { explainMoved, explainStanding } from "./candidate_explanation.ts";

/** Explains a cluster in which no node says that it leads. */
export function explainNoLeader(view: ClusterView): string[] {
  const { claim, missing } = view;
  if (view.rejecting.some((node) => view.isVoter(node))) return explainPartialView(view);
  const members = view.reports.filter(({ node }) => view.isMember(node));
  const standing = members.filter(isStanding);
  const notBegun = whyNotBegun(view);
  const tooFew = notBegun ?? whyTooFew(view);
  // Other nodes name a leader that does not answer here. It may be running, or be gone without their knowledge.
  const isUncertain = claim !== undefined && view.reportOf(claim.leader) === undefined;
  const headline = claim === undefined ? [`nobody leads: ${tooFew ?? whyNobodyWon(standing)}`] : [
    ...isUncertain ? explainLost(view, claim) : explainDeposed(view, claim),
    ...tooFew === undefined ? [] : [tooFew],
  ];
  const away = missing.filter((node) => !isUncertain || node !== claim.leader);
  return [
    ...headline,
    ...explainMissing(view, away),
    ...standing.map((report) => explainStanding(view, report)),
    ...explainMoved(view, standing),
    // For nodes that wait for the cluster to begin, the first sentence has explained it already.
    ...members.filter((report) => !isStanding(report) && !claim?.by.includes(report))
      .filter((report) => notBegun === undefined || !hasEmptyDisk(report))
      .flatMap((report) => explainOther(view, report)),
    ...adviseCopied(view),
    ...isUncertain ? [] : adviseSuperseded(view),
    ...isUncertain
      ? []
      : [`writes and linearizable reads wait for a leader; ${view.adviceOn({ code: "onlyStaleReads" })}`],
  ];
}

/** A running voter without a report may be the leader or part of a quorum, so this draws no conclusion about either. */
function explainPartialView(view: ClusterView): string[] {
  const { claim } = view;
  return [
    claim === undefined
      ? "none of the nodes that report their status knows a leader"
      : `node ${claim.leader} leads term ${claim.term} according to ${
        nodeList(claim.by.map(({ node }) => node))
      }`,
    ...view.missing.map((node) => `node ${node} ${view.describeMissing(node)}`),
    ...view.reports.filter((report) => view.isMember(report.node) && !claim?.by.includes(report))
      .flatMap((report) => explainOther(view, report)),
  ];
}

function explainMissing(view: ClusterView, missing: readonly number[]): string[] {
  if (missing.length === 0) return [];
  const addresses = listOf(missing.map((node) => view.missingAt(node) ?? ""));
  return [`${nodeList(missing)} ${forCount(missing.length, "does", "do")} not answer at ${addresses}`];
}

/** Explains nodes that name a leader which does not answer. */
function explainLost(view: ClusterView, { leader, term, by }: Claim): string[] {
  const silentMs = Math.min(...by.map(({ leaderSilentMs }) => leaderSilentMs));
  return [
    `node ${leader} led term ${term} when ${nodeList(by.map(({ node }) => node))} last heard from it, ` +
    `${duration(silentMs)} ago, but does not answer at ${
      view.missingAt(leader) ?? "any address that is known"
    }`,
    `if node ${leader} is gone, there is an election when it has been silent for an election timeout`,
  ];
}

/** Explains nodes that name a leader which has stopped leading: they have not noticed yet. */
function explainDeposed(view: ClusterView, { leader, term, by }: Claim): string[] {
  const named = view.reportOf(leader);
  const reason = named === undefined ? "" : ` (${reasonText(named)})`;
  return [
    `nobody leads: ${nodeList(by.map(({ node }) => node))} still ${forCount(by.length, "names", "name")} ` +
    `node ${leader}, which does not lead term ${term} any more${reason}`,
  ];
}

/**
 * Nodes with empty disks begin only when every other voter has answered. They then know whether the cluster is new or
 * they have lost their data. A majority is not enough, which surprises people who start the last node later.
 */
export function whyNotBegun(view: ClusterView): string | undefined {
  const here = view.reports.filter(({ node }) => view.isVoter(node));
  const away = view.voters.filter((voter) => !here.some(({ node }) => node === voter));
  if (here.length === 0 || away.length === 0 || !here.every(hasEmptyDisk)) return undefined;
  const nodes = nodeList(here.map(({ node }) => node));
  return forCount(
    here.length,
    `${nodes} is there, has an empty disk, and begins when every voter is there: start ${nodeList(away)}`,
    `${nodes} are there, have empty disks, and begin when every voter is there: start ${nodeList(away)}`,
  );
}

/** Advice for nodes whose files were copied. They wait for all others, and one of those may never come back. */
function adviseCopied(view: ClusterView): string[] {
  const copied = view.reports.filter(({ node, role, roleReason }) =>
    view.isVoter(node) && role === "rejoining" && parseRoleReason(roleReason) === "diskRestored"
  );
  if (copied.length === 0) return [];
  const away = view.configuration.members
    .filter(({ id, role, admission }) =>
      (role === "voter" || admission > 0) && view.reportOf(id) === undefined
    )
    .map(({ id }) => id);
  if (away.length === 0) return adviseRemoved(view);
  const advice = view.adviceOn({ code: "copiesWait", copied: copied.map(({ node }) => node), away });
  return [
    `start ${nodeList(away)}; if ${forCount(away.length, "it is", "they are")} gone for good, ${advice}`,
  ];
}

/** See "Exception: a superseded data directory" in docs/correctness.md. */
function adviseSuperseded(view: ClusterView): string[] {
  const intact = view.eligibleVoters;
  if (intact.length >= view.quorum) return [];
  const causes = view.reports.filter((report) => view.isVoter(report.node) && view.isSuperseded(report)).map((
    { node },
  ) =>
    `the vote of node ${node} does not count: it has also run with other data (for example, without its volume), ` +
    "so its data directory may lack writes that it acknowledged"
  );
  const down = view.missing.filter((node) => view.isVoter(node));
  if (causes.length === 0 || down.length === 0 || intact.length === 0) return causes;
  return [
    ...causes,
    `start ${nodeList(down)} to resume without data loss; only if that is impossible, ${
      view.adviceOn({ code: "voterSuperseded", intact })
    }, which loses any writes that only other nodes have`,
  ];
}

/** A report has only the newest members. The nodes also wait for those before, until the change is committed. */
function adviseRemoved({ configuration: { index }, reports }: ClusterView): string[] {
  if (reports.some(({ commitIndex }) => commitIndex >= index)) return [];
  return [
    `nobody knows that the change of members in entry ${index} is committed; if it removed a node, the others wait ` +
    "for that one too, and their logs name it: start it with its directory until they have a leader",
  ];
}

function hasEmptyDisk({ role, roleReason }: NodeReport): boolean {
  return role === "rejoining" && parseRoleReason(roleReason) === "diskEmpty";
}

/** Why the voters that answer cannot elect a leader; undefined if they can. */
function whyTooFew(view: ClusterView): string | undefined {
  const { voters, quorum } = view;
  const answering = voters.filter((voter) => view.reportOf(voter) !== undefined);
  const able = view.eligibleVoters;
  const only = (nodes: readonly number[]) => nodes.length === 0 ? "none" : `only ${nodeList(nodes)}`;
  if (answering.length < quorum) {
    const verb = forCount(answering.length, "answers", "answer");
    return `${quorum} of ${counted(voters.length, "voter")} have to reach each other, and ${
      only(answering)
    } ${answering.length === 0 ? "answers" : verb}`;
  }
  if (able.length >= quorum) return undefined;
  const empty = view.reports.filter((report) => view.isVoter(report.node) && hasEmptyDisk(report));
  const cause = empty.length === 0 ? "" : forCount(
    empty.length,
    `, for the disk of ${nodeList(empty.map(({ node }) => node))} is empty`,
    `, for the disks of ${nodeList(empty.map(({ node }) => node))} are empty`,
  );
  if (voters.length === 1) return `the only voter that is known here may not vote${cause}`;
  return `${quorum} of ${counted(voters.length, "voter")} have to vote, and ${only(able)} may${cause}`;
}

function whyNobodyWon(standing: readonly NodeReport[]): string {
  return standing.length > 0
    ? "an election is under way"
    : "no node stands for election yet; one does when it has heard from no leader for an election timeout";
}

function isStanding({ role }: NodeReport): boolean {
  return role === "candidate" || role === "preCandidate";
}

/** Explains a node that is not the present leader. Nothing if it follows the leader and may vote. */
export function explainOther(view: ClusterView, report: NodeReport): string[] {
  switch (report.role) {
    case "preCandidate":
    case "candidate":
      return [explainStanding(view, report)];
    case "rejoining":
      return [explainRejoining(view, report)];
    case "leader":
      return explainOldLeader(view, report);
    case "follower":
      return explainFollowing(view, report);
  }
}

function explainFollowing({ leader: inForce }: ClusterView, report: NodeReport): string[] {
  const { node, leader, leaderSilentMs, term, roleMs } = report;
  if (inForce !== undefined && leader === inForce.node && term === inForce.term) return [];
  return leader === 0
    ? [`node ${node} follows nobody in term ${term}, for ${duration(roleMs)}: ${reasonText(report)}`]
    : [
      `node ${node} still follows node ${leader} in term ${term}, and heard from it ${
        duration(leaderSilentMs)
      } ago`,
    ];
}

/**
 * A node whose recall is lost begins a new life as soon as the others have a leader. If they are too few to elect one,
 * the cluster may be new or may have been moved: the node knows that only when every voter has answered.
 */
function explainRejoining(view: ClusterView, report: NodeReport): string {
  const { node } = report;
  return `node ${node} takes no part yet, since ${reasonText(report)}; ${whatRejoiningAwaits(view, node)}`;
}

function whatRejoiningAwaits(view: ClusterView, node: number): string {
  const others = view.voters.filter((voter) => voter !== node);
  const able = view.reports.filter((other) => others.includes(other.node) && other.role !== "rejoining");
  if (!view.isVoter(node) || able.length >= view.quorum) {
    return "it waits for a leader that lets it begin anew";
  }
  if (others.length === 0) {
    return "its own files name no other voter, but there may be more: its log says whom it waits for";
  }
  const silent = others.filter((voter) =>
    view.reportOf(voter) === undefined && !view.rejecting.includes(voter)
  );
  if (silent.length === 0) return "it asks all other voters what they remember";
  return `it needs an answer of every other voter, and ${nodeList(silent)} ${
    forCount(silent.length, "does", "do")
  } not answer here`;
}

function explainOldLeader({ claim }: ClusterView, { node, term, waitingWrites }: NodeReport): string[] {
  const waiting = waitingWrites === 0
    ? ""
    : `; ${counted(waitingWrites, "write")} ${forCount(waitingWrites, "waits", "wait")} there in vain`;
  return [
    `node ${node} believes that it still leads term ${term}, but has not heard of term ${
      claim?.term ?? term
    } and ` +
    `can commit nothing${waiting}`,
  ];
}
