/**
 * Explains nodes that stand for election: who answers them, who refuses, and who cannot be reached.
 *
 * @module
 */
import type { VoteReport } from "../../../packraft/mod.ts";
import { parseRoleReason } from "../../raft/role_reasons.ts";
import { nameOf } from "../../client/mod.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, isLong, peerAddressOf } from "./cluster_view.ts";
import { counted, duration, forCount, listOf, nodeList, REFUSALS } from "./phrases.ts";

/** Explains a node's attempt to become the leader. */
export function explainStanding(view: ClusterView, report: NodeReport): string {
  const { node, role, roleReason, term, roleMs } = report;
  const isAsking = role === "preCandidate";
  // Nodes usually stand because they hear no leader. Only another reason is worth a mention.
  const why = parseRoleReason(roleReason) === "transfer" ? `, as ${roleReason}` : "";
  const what = isAsking
    ? `asks who would vote for it in term ${term + 1}`
    : `stands for election in term ${term}`;
  const answers = answersTo(
    view,
    report,
    isAsking ? ["would vote", "would vote"] : ["has voted", "have voted"],
  );
  return `node ${node} ${what}, for ${duration(roleMs)}${why}; it needs ${view.quorum} of ` +
    `${counted(view.voters.length, "vote")}, and has its own${
      answers.map((answer) => `; ${answer}`).join("")
    }`;
}

function answersTo(
  view: ClusterView,
  report: NodeReport,
  [votesForIt, voteForIt]: readonly [string, string],
): string[] {
  const { votes } = report;
  const idsOf = (wanted: VoteReport["answer"]) =>
    votes.filter(({ answer }) => answer === wanted).map(({ id }) => id);
  const [granted, unanswered] = [idsOf("granted"), idsOf("none")];
  const here = unheardBy(view, report);
  const who = here.length === unanswered.length
    ? forCount(here.length, "it answers", "they answer")
    : `${nodeList(here)} ${forCount(here.length, "answers", "answer")}`;
  const them = forCount(here.length, "it", "them");
  const addresses = listOf(here.map((id) => peerAddressOf(report, id)));
  // Another sentence covers the nodes that have moved.
  const advice = here.some((id) => view.strayedTo(id) !== undefined)
    ? `: it looks for ${them} at ${addresses}`
    : `: look at the network between the nodes (it looks for ${them} at ${addresses})`;
  const though = here.length > 0 ? `, though ${who} here${advice}` : "";
  return [
    ...granted.length === 0
      ? []
      : [`${nodeList(granted)} ${forCount(granted.length, votesForIt, voteForIt)} for it`],
    ...votes.filter(({ answer }) => answer === "refused").map(({ id, refusal }) =>
      `node ${id} refuses, as ${REFUSALS[refusal]}`
    ),
    ...unanswered.length === 0
      ? []
      : [`${nodeList(unanswered)} ${forCount(unanswered.length, "has", "have")} not answered it${though}`],
  ];
}

/** The nodes that answer here, but have not answered this node's request for votes for long, though they may vote. */
function unheardBy(view: ClusterView, report: NodeReport): number[] {
  if (!isLong(report.roleMs, report)) return [];
  const mayVote = (other: NodeReport | undefined) =>
    other !== undefined && other.role !== "rejoining" && !view.isSuperseded(other);
  return report.votes.filter(({ id, answer }) => answer === "none" && mayVote(view.reportOf(id)))
    .map(({ id }) => id);
}

/**
 * Names members that answer at another address than the one where the others look for them, if that can prevent an
 * election.
 */
export function explainMoved(view: ClusterView, standing: readonly NodeReport[]): string[] {
  const unheard = new Set(standing.flatMap((report) => unheardBy(view, report)));
  const moved = view.configuration.members.flatMap((member) => {
    const address = unheard.has(member.id) ? view.strayedTo(member.id) : undefined;
    return address === undefined ? [] : [{ member, address }];
  });
  if (moved.length === 0) return [];
  const old = moved.map(({ member: { id, host, peerPort, clientPort } }) =>
    `node ${id} at ${nameOf({ host, port: peerPort })}:${clientPort}`
  );
  return [
    `the members have ${listOf(old)}, and ${forCount(moved.length, "it answers", "they answer")} here at ${
      listOf(moved.map(({ address }) => address))
    }: if ${forCount(moved.length, "it has", "they have")} moved, ${view.adviceOn({ code: "membersMoved" })}`,
  ];
}
