/**
 * How a cluster is, in a few words: what somebody reads who has only a moment.
 *
 * @module
 */
import type { WriteObstacle } from "../../../packraft/mod.ts";
import { capital, counted, nodeList } from "../explain/phrases.ts";
import { REJECTION_LABELS } from "../explain/unreachable_reason.ts";
import { OBSTACLE_WORDS } from "../explain/write_blocks.ts";
import type { Deafness, NodePicture, Verdict } from "./overview.ts";

export function verdictOn(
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
