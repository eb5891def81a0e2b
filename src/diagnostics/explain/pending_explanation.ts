/**
 * Explains which requests wait in a cluster, and for which nodes.
 *
 * @module
 */
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, isSilent } from "./cluster_view.ts";
import { counted, duration, forCount, nodeList, reasonText } from "./phrases.ts";
import { OBSTACLE_WORDS } from "./write_blocks.ts";

/** Why the writes of a leader wait; nothing if none waits. */
export function explainWrites(view: ClusterView, leader: NodeReport): string[] {
  const { waitingWrites, oldestWriteIndex, oldestWriteMs, commitIndex, lastLogIndex, writeObstacle } = leader;
  if (waitingWrites > 0 && oldestWriteIndex > 0) {
    const what = waitingWrites === 1
      ? "1 write waits,"
      : `${counted(waitingWrites, "write")} wait, the oldest of them,`;
    return [
      `${what} entry ${oldestWriteIndex}, for ${duration(oldestWriteMs)}: ` +
      whyEntryWaits(view, leader, oldestWriteIndex),
    ];
  }
  if (commitIndex >= lastLogIndex || writeObstacle !== "none") return [];
  return [`entry ${commitIndex + 1} is not committed yet: ${whyEntryWaits(view, leader, commitIndex + 1)}`];
}

function whyEntryWaits(view: ClusterView, leader: NodeReport, index: number): string {
  const { commitIndex, lastApplied } = leader;
  if (commitIndex >= index) {
    return `it is committed, and waits to be applied (entry ${lastApplied} was the last)`;
  }
  const holders = view.voters.filter((voter) => durableAt(leader, voter) >= index);
  const lacking = view.voters.filter((voter) => !holders.includes(voter));
  const missing = view.quorum - holders.length;
  if (missing <= 0) {
    return `${nodeList(holders)} have it on disk, which is enough: it is about to be committed`;
  }
  const have = holders.length === 0
    ? "no voter has it on disk yet"
    : `${nodeList(holders)} ${forCount(holders.length, "has", "have")} it on disk`;
  const whom = lacking.length === missing
    ? nodeList(lacking)
    : `${missing}${holders.length === 0 ? "" : " more"} of ${nodeList(lacking)}`;
  return `${have}, and ${whom} must have it too${whyLacking(view, leader, lacking)}`;
}

/** The last entry that a voter has on its disk, as far as the leader knows. */
function durableAt(leader: NodeReport, voter: number): number {
  if (voter === leader.node) return leader.durableIndex;
  return leader.followers.find(({ id }) => id === voter)?.matchIndex ?? 0;
}

function whyLacking(view: ClusterView, leader: NodeReport, lacking: readonly number[]): string {
  const followers = leader.followers.filter(({ id }) => lacking.includes(id));
  const rejoining = view.reports.filter(({ node, role }) => role === "rejoining" && lacking.includes(node));
  const others = followers.filter(({ id }) => !rejoining.some(({ node }) => node === id));
  const silent = others.filter((follower) => isSilent(follower, leader)).map(({ id }) => id);
  const lagging = others.filter((follower) => !isSilent(follower, leader)).map(({ id }) => id);
  const parts: string[] = [];
  if (lacking.includes(leader.node)) {
    const who = `node ${leader.node} itself`;
    parts.push(
      leader.writeObstacle === "none"
        ? `the disk of ${who} has entries up to ${leader.durableIndex} only`
        : OBSTACLE_WORDS[leader.writeObstacle].trouble(who),
    );
  }
  for (const report of rejoining) {
    parts.push(`node ${report.node} takes no part, since ${reasonText(report)}`);
  }
  if (silent.length > 0) parts.push(`nothing is heard from ${nodeList(silent)}`);
  if (lagging.length > 0) parts.push(`${nodeList(lagging)} ${forCount(lagging.length, "is", "are")} behind`);
  return parts.length === 0 ? "" : ` (${parts.join("; ")})`;
}

/** Why the reads of a node wait; nothing if none waits. */
export function explainReads(
  { node, role, readsUnconfirmed, readsUnapplied, lastApplied }: NodeReport,
): string[] {
  const waiting = (count: number) =>
    `${counted(count, "read")} at node ${node} ${forCount(count, "waits", "wait")}`;
  const confirming = role === "leader"
    ? "for a majority to confirm that it still leads"
    : "for the leader to say from which entry on a read is current";
  return [
    ...readsUnconfirmed > 0 ? [`${waiting(readsUnconfirmed)} ${confirming}`] : [],
    ...readsUnapplied > 0
      ? [`${waiting(readsUnapplied)} for entries to be applied (entry ${lastApplied} was the last)`]
      : [],
  ];
}
