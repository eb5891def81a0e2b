/**
 * The readiness check, based only on a node's own report.
 *
 * @module
 */
import type { NodeReport } from "./cluster_reports.ts";
import { findUnresponsiveFollowers, isOverdue } from "./cluster_view.ts";
import { describeRoleReason } from "./phrases.ts";
import { findQuestion } from "./questions.ts";
import { formatDuration } from "../../text/mod.ts";
import { describeHungDisk, HUNG_DISK_MS, isDiskHung } from "./slowness.ts";
import { formatWriteBlock } from "./write_blocks.ts";

/**
 * How long a write may stay uncommitted before the leader counts as not ready. An allowance for slow disks is
 * added to this value. It equals the default client timeout; a shorter delay may just be a slow disk.
 */
const COMMIT_STALL_MS = 5_000;

/** Returns why the node cannot serve reads and writes, or undefined if it is ready. */
export function explainNotReady(report: NodeReport): string | undefined {
  const { node, role, leader, sinceLeaderContactMs, writeBlock, configuration: { members } } = report;
  if (isDiskHung(report)) return describeHungDisk(node, report.diskWaitMs);
  if (role === "rejoining") {
    const question = findQuestion(report);
    return `node ${node} is not participating yet because ${describeRoleReason(report)}` +
      (question ? `; it is waiting for an operator's consent to ${question.action}` : "");
  }
  if (!members.some(({ id }) => id === node)) return `node ${node} is not a cluster member`;
  if (writeBlock !== "none") return formatWriteBlock(node, writeBlock, "accepts no new entries");
  if (role === "leader") {
    return hasMajority(report)
      ? explainCommitStall(report) ?? explainCatchUp(report)
      : `node ${node} is the leader but has lost contact with a quorum`;
  }
  if (leader === 0) return `node ${node} has no leader: writes and linearizable reads are blocked`;
  if (isOverdue(sinceLeaderContactMs, report)) {
    return `node ${node} has had no contact with its leader, node ${leader}, for ${
      formatDuration(sinceLeaderContactMs)
    }`;
  }
  if (!report.isOutOfSync) return explainCatchUp(report);
  return `node ${node} receives messages from its leader, node ${leader}, but is far behind or cannot reach it`;
}

/**
 * Returns why a node is not ready if it has not caught up since it started, or else undefined. A node has
 * caught up if `isAgeKnown`, which becomes true once it has applied every write acknowledged before it
 * started, or if it is a leader that has applied its whole log.
 */
function explainCatchUp(
  { node, role, isAgeKnown, lastApplied, lastLogIndex }: NodeReport,
): string | undefined {
  if (isAgeKnown || (role === "leader" && lastApplied === lastLogIndex)) return undefined;
  return `node ${node} has not caught up since it started`;
}

/**
 * Returns why a leader is not ready if its oldest write has stayed uncommitted for too long, or else
 * undefined. Followers with full disks still respond, so a leader can be in contact with a quorum and yet
 * commit nothing.
 */
function explainCommitStall(report: NodeReport): string | undefined {
  const { node, commitIndex, oldestWriteIndex, oldestWriteMs } = report;
  // Extend the limit by a few typical fsync times, so that slow but working disks don't count as a stall. A
  // write waits for the fsyncs ahead of it as well as for its own.
  const usualMs = Math.max(report.diskLatencyMs, ...report.followers.map(({ ackMs }) => ackMs));
  const limitMs = COMMIT_STALL_MS + 4 * Math.min(usualMs, HUNG_DISK_MS);
  if (
    oldestWriteIndex <= commitIndex || oldestWriteMs < limitMs || !isOverdue(oldestWriteMs, report)
  ) {
    return undefined;
  }
  return `node ${node} is the leader, but no quorum has persisted entry ${oldestWriteIndex} ` +
    `after ${formatDuration(oldestWriteMs)}`;
}

function hasMajority(report: NodeReport): boolean {
  const voters = report.configuration.members.filter(({ role }) => role === "voter");
  const unresponsive = findUnresponsiveFollowers(report).filter(({ role }) => role === "voter");
  return unresponsive.length < voters.length / 2;
}
