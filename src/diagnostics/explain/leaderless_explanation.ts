/**
 * Explains why there is no leader, and the state of nodes that are not following one.
 *
 * @module
 */
import { hasRoleReason } from "../../raft/role_reasons.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, type LeaderClaim } from "./cluster_view.ts";
import { describeRoleReason } from "./phrases.ts";
import { findOpenQuestions, findQuestion, hasEmptyDisk } from "./questions.ts";
import { formatCount, formatDuration, joinWithAnd, nodeList, pluralize } from "../../text/mod.ts";
import { explainCandidate, explainMoved } from "./candidate_explanation.ts";

/** The first thing to do about directories that are empty or old. */
const CHECK_MOUNTS = "check the data path and the mounts on every node, and keep every directory";

/** Explains a cluster in which no node reports itself as the current leader. */
export function explainNoLeader(view: ClusterView): string[] {
  const { claim, missing } = view;
  if (view.rejecting.some((node) => view.isVoter(node))) return explainPartialView(view);
  const members = view.reports.filter(({ node }) => view.isMember(node));
  const candidates = members.filter(isCandidate);
  const pendingBootstrap = explainPendingBootstrap(view);
  const consent = explainConsent(view);
  const noQuorum = consent ?? pendingBootstrap ?? explainNoQuorum(view);
  // The nodes name a leader that sent no report. It may be running but unreachable from this host, or have
  // failed without its followers noticing yet.
  const isUncertain = claim !== undefined && view.findReport(claim.leader) === undefined;
  const headline = claim === undefined
    ? [`there is no leader: ${noQuorum ?? describeElection(candidates)}`]
    : [
      ...isUncertain ? explainUnreachableLeader(view, claim) : explainDeposed(view, claim),
      ...noQuorum === undefined ? [] : [noQuorum],
    ];
  const advice = consent ? [] : [...adviseRestored(view), ...isUncertain ? [] : adviseSuperseded(view)];
  const unreachable = missing.filter((node) => !isUncertain || node !== claim.leader);
  return [
    ...headline,
    ...explainMissing(view, unreachable),
    ...candidates.map((report) => explainCandidate(view, report)),
    ...explainMoved(view, candidates),
    // Explain the remaining members. Skip those that the lines above cover: candidates, nodes that named the
    // leader, and nodes that are waiting to bootstrap or resume.
    ...members.filter((report) => !isCandidate(report) && !claim?.by.includes(report))
      .filter((report) => pendingBootstrap === undefined || !hasEmptyDisk(report))
      .filter((report) => consent === undefined || findQuestion(report) === undefined)
      .flatMap((report) => explainOther(view, report)),
    ...advice.length > 0 || consent || pendingBootstrap || !noQuorum ? advice : adviseNoQuorum(view),
    // A rejoining node refuses stale reads too.
    ...isUncertain || consent || members.every(({ role }) => role === "rejoining")
      ? []
      : [`writes and linearizable reads wait for a leader; ${view.advise({ code: "onlyStaleReads" })}`],
  ];
}

/**
 * Explains the cluster when a voter is running but rejects the status request. That voter may be the leader
 * or part of a quorum, so the explanation does not conclude that either is missing.
 */
function explainPartialView(view: ClusterView): string[] {
  const { claim } = view;
  return [
    claim === undefined
      ? "none of the nodes that report their status knows a leader"
      : `node ${claim.leader} is the leader of term ${claim.term} according to ${
        nodeList(claim.by.map(({ node }) => node))
      }`,
    ...view.missing.map((node) => `node ${node} ${view.describeMissing(node)}`),
    ...view.reports.filter((report) => view.isMember(report.node) && !claim?.by.includes(report))
      .flatMap((report) => explainOther(view, report)),
  ];
}

function explainMissing(view: ClusterView, missing: readonly number[]): string[] {
  if (missing.length === 0) return [];
  const addresses = joinWithAnd(missing.map((node) => view.missingAt(node) ?? ""));
  return [`${nodeList(missing)} ${pluralize(missing.length, "is", "are")} unreachable at ${addresses}`];
}

function explainUnreachableLeader(view: ClusterView, { leader, term, by }: LeaderClaim): string[] {
  const sinceContactMs = Math.min(...by.map(({ sinceLeaderContactMs }) => sinceLeaderContactMs));
  return [
    `node ${leader} was the leader of term ${term} at its last contact with ` +
    `${nodeList(by.map(({ node }) => node))}, ${formatDuration(sinceContactMs)} ago, ` +
    `but is unreachable at ${view.missingAt(leader) ?? "every known address"}`,
    `if node ${leader} is down, an election will start after the election timeout`,
  ];
}

/** Explains followers that have not yet noticed that their leader stepped down. */
function explainDeposed(view: ClusterView, { leader, term, by }: LeaderClaim): string[] {
  const named = view.findReport(leader);
  const reason = named === undefined ? "" : ` (${describeRoleReason(named)})`;
  return [
    `there is no leader: ${nodeList(by.map(({ node }) => node))} still ` +
    `${pluralize(by.length, "follows", "follow")} node ${leader}, ` +
    `which is no longer the leader of term ${term}${reason}`,
  ];
}

/**
 * Explains that a new cluster is waiting for unreachable voters before it bootstraps, or returns undefined if
 * that is not the case. Nodes with empty disks need a response from every voter to distinguish a new cluster
 * from data loss. Operators often expect a majority to be enough.
 */
export function explainPendingBootstrap(view: ClusterView): string | undefined {
  const reachable = view.reports.filter(({ node }) => view.isVoter(node));
  const unreachable = view.voters.filter((voter) => !reachable.some(({ node }) => node === voter));
  if (reachable.length === 0 || unreachable.length === 0 || !reachable.every(hasEmptyDisk)) return undefined;
  return `${describeEmpty(reachable)}, bootstrapping requires every voter: start ${nodeList(unreachable)}`;
}

function describeEmpty(nodes: readonly { readonly node: number }[]): string {
  const have = pluralize(nodes.length, "has an empty disk", "have empty disks");
  return `${
    nodeList(nodes.map(({ node }) => node))
  } ${have}; if this cluster has run before, ${CHECK_MOUNTS}; ` +
    "if it is new";
}

/** Explains that the nodes wait only for an operator's consent, or returns undefined if that is not so. */
function explainConsent(view: ClusterView): string | undefined {
  const questions = findOpenQuestions(view);
  if (questions[0] === undefined) return undefined;
  const { action, index } = questions[0];
  const advice = view.advise({ code: "awaitingConsent", action });
  if (action === "bootstrap") return `${describeEmpty(questions)}, ${advice}`;
  const have = pluralize(questions.length, "has a copied data directory", "have copied data directories");
  return `${
    nodeList(questions.map(({ node }) => node))
  } ${have}, so any write after entry ${index} would be ` +
    `lost; ${CHECK_MOUNTS}; if the copies are the newest data, ${advice}`;
}

/**
 * Advises what to do when too few voters are reachable. Suggests only steps that lose no data, because to the
 * polling host a lost node looks the same as a partitioned one.
 */
function adviseNoQuorum(view: ClusterView): string[] {
  const down = view.missing.filter((node) => view.isVoter(node));
  if (down.length === 0) return [];
  return [
    `next, start or reconnect ${nodeList(down)}, keeping all data directories, which loses nothing; ` +
    `if that is impossible, ${view.advise({ code: "quorumLost" })} and read ` +
    "docs/operating/recovery.md#recover-from-quorum-loss",
  ];
}

/**
 * Advises what to do when voters with restored data directories are waiting to rejoin. They wait for all
 * other members, one of which may never return.
 */
function adviseRestored(view: ClusterView): string[] {
  const restored = view.reports.filter((report) =>
    view.isVoter(report.node) && report.role === "rejoining" && hasRoleReason(report, "diskRestored")
  );
  if (restored.length === 0) return [];
  const unreachable = view.configuration.members
    .filter(({ id, role, admission }) =>
      (role === "voter" || admission > 0) && view.findReport(id) === undefined
    )
    .map(({ id }) => id);
  if (unreachable.length === 0) return adviseRemoved(view);
  const advice = view.advise({
    code: "restoredNodesWaiting",
    restored: restored.map(({ node }) => node),
    unreachable,
  });
  return [
    `${CHECK_MOUNTS}; start ${nodeList(unreachable)}; if ${
      pluralize(unreachable.length, "it is", "they are")
    } permanently lost, ${advice}`,
  ];
}

/**
 * Explains a quorum that is missing because a voter's data directory was superseded, and advises how to
 * resume. See docs/concepts/guarantees.md#exception-a-superseded-data-directory.
 */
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
      view.advise({ code: "voterSuperseded", intact })
    }, which loses any writes that only other nodes have`,
  ];
}

/**
 * Warns that restored nodes may be waiting for a removed node, if the latest membership change is not known
 * to be committed. Reports contain only the latest membership, but until it is committed, nodes also wait for
 * the previous members.
 */
function adviseRemoved({ configuration: { index }, reports }: ClusterView): string[] {
  if (reports.some(({ commitIndex }) => commitIndex >= index)) return [];
  return [
    `the membership change in entry ${index} is not known to be committed; if it removed a node, the others are ` +
    "also waiting for that node (see their logs): run it with its data directory until a leader is elected",
  ];
}

/** Why the reachable voters cannot form a quorum; undefined if they can. */
function explainNoQuorum(view: ClusterView): string | undefined {
  const { voters, quorum } = view;
  const reachable = voters.filter((voter) => view.findReport(voter) !== undefined);
  const eligible = view.eligibleVoters;
  const only = (nodes: readonly number[]) => nodes.length === 0 ? "none" : `only ${nodeList(nodes)}`;
  if (reachable.length < quorum) {
    const verb = pluralize(reachable.length, "is", "are");
    return `a quorum requires ${quorum} of ${formatCount(voters.length, "voter")}, but ${only(reachable)} ` +
      `${reachable.length === 0 ? "is" : verb} reachable`;
  }
  if (eligible.length >= quorum) return undefined;
  const empty = view.reports.filter((report) => view.isVoter(report.node) && hasEmptyDisk(report));
  const cause = empty.length === 0 ? "" : pluralize(
    empty.length,
    `, because the disk of ${nodeList(empty.map(({ node }) => node))} is empty`,
    `, because the disks of ${nodeList(empty.map(({ node }) => node))} are empty`,
  );
  const check = empty.length === 0 ? "" : `; ${CHECK_MOUNTS}`;
  if (voters.length === 1) return `the only known voter cannot vote${cause}${check}`;
  return `a quorum requires ${quorum} of ${formatCount(voters.length, "voter")}, but ${
    only(eligible)
  } can vote${cause}${check}`;
}

function describeElection(candidates: readonly NodeReport[]): string {
  return candidates.length > 0
    ? "an election is in progress"
    : "an election will start when a node's election timeout expires";
}

function isCandidate({ role }: NodeReport): boolean {
  return role === "candidate" || role === "preCandidate";
}

/** Explains a node other than the current leader. Returns nothing for a normal follower. */
export function explainOther(view: ClusterView, report: NodeReport): string[] {
  switch (report.role) {
    case "preCandidate":
    case "candidate":
      return [explainCandidate(view, report)];
    case "rejoining":
      return [explainRejoining(view, report)];
    case "leader":
      return explainStaleLeader(view, report);
    case "follower":
      return explainFollowing(view, report);
  }
}

function explainFollowing({ leader: currentLeader }: ClusterView, report: NodeReport): string[] {
  const { node, leader, sinceLeaderContactMs, term, roleMs } = report;
  if (currentLeader !== undefined && leader === currentLeader.node && term === currentLeader.term) return [];
  return leader === 0
    ? [
      `node ${node} has been a follower for ${formatDuration(roleMs)} and has no leader in term ${term}: ${
        describeRoleReason(report)
      }`,
    ]
    : [
      `node ${node} still follows node ${leader} in term ${term}; ` +
      `last contact was ${formatDuration(sinceLeaderContactMs)} ago`,
    ];
}

/**
 * Explains why a node is in the `rejoining` role, and what it is waiting for. A node that lost state rejoins
 * as a new incarnation once the others have a leader. If they cannot elect one, the cluster may be new or
 * restored, which takes a response from every voter to establish.
 */
function explainRejoining(view: ClusterView, report: NodeReport): string {
  const { node } = report;
  const cause = `node ${node} is not participating yet because ${describeRoleReason(report)}`;
  // That reason already says what the node is waiting for.
  if (hasRoleReason(report, "uidNotInLog")) return cause;
  const question = findQuestion(report);
  if (question !== undefined) {
    return `${cause}; it is waiting for an operator's consent to ${question.action}`;
  }
  return `${cause}; ${describeRejoinWait(view, node)}`;
}

function describeRejoinWait(view: ClusterView, node: number): string {
  const others = view.voters.filter((voter) => voter !== node);
  const eligible = view.reports.filter((other) => others.includes(other.node) && other.role !== "rejoining");
  if (!view.isVoter(node) || eligible.length >= view.quorum) {
    return "it is waiting for a leader to let it rejoin";
  }
  if (others.length === 0) {
    return "its data directory lists no other voter, but there may be more: see its log for the nodes it is waiting for";
  }
  const unresponsive = others.filter((voter) =>
    view.findReport(voter) === undefined && !view.rejecting.includes(voter)
  );
  if (unresponsive.length === 0) return "it is querying the state of all other voters";
  return `it needs a response from every other voter, but ${nodeList(unresponsive)} ` +
    `${pluralize(unresponsive.length, "is", "are")} unreachable from here`;
}

function explainStaleLeader({ claim }: ClusterView, { node, term, waitingWrites }: NodeReport): string[] {
  const waiting = waitingWrites === 0
    ? ""
    : `; ${formatCount(waitingWrites, "write")} ${pluralize(waitingWrites, "is", "are")} stuck there`;
  return [
    `node ${node} is a stale leader of term ${term}: it has not seen term ${claim?.term ?? term} and ` +
    `cannot commit anything${waiting}`,
  ];
}
