/**
 * Whether a node can serve reads and writes now, by what it knows itself.
 *
 * @module
 */
import type { NodeReport } from "./cluster_reports.ts";
import { isLong, silentFollowersOf } from "./cluster_view.ts";
import { duration, reasonText } from "./phrases.ts";
import { obstacleSentence } from "./write_blocks.ts";

/** Clients give up after this time by default. A shorter wait may be only a slow disk. */
const STANDSTILL_MS = 5_000;

/** Why this node cannot serve reads and writes now, in one sentence; undefined if it can. */
export function unreadinessOf(report: NodeReport): string | undefined {
  const { node, role, leader, leaderSilentMs, writeObstacle, configuration: { members } } = report;
  if (role === "rejoining") return `node ${node} takes no part yet, since ${reasonText(report)}`;
  if (!members.some(({ id }) => id === node)) return `node ${node} is no member of its cluster`;
  if (writeObstacle !== "none") return obstacleSentence(node, writeObstacle, "takes no new entries");
  if (role === "leader") {
    return hasMajority(report) ? standstillOf(report) : `node ${node} leads, but hears no majority`;
  }
  if (leader === 0) return `node ${node} knows no leader: writes and linearizable reads wait for one`;
  if (isLong(leaderSilentMs, report)) {
    return `node ${node} has not heard from its leader, node ${leader}, for ${duration(leaderSilentMs)}`;
  }
  if (!report.isOutOfTouch) return undefined;
  return `node ${node} hears its leader, node ${leader}, but is far behind it or is not heard by it`;
}

/** Followers with full disks answer their leader, so it hears a majority. But it commits nothing. */
function standstillOf(report: NodeReport): string | undefined {
  const { node, commitIndex, oldestWriteIndex, oldestWriteMs } = report;
  if (oldestWriteIndex <= commitIndex || oldestWriteMs < STANDSTILL_MS || !isLong(oldestWriteMs, report)) {
    return undefined;
  }
  return `node ${node} leads, but no majority has stored entry ${oldestWriteIndex} for ${
    duration(oldestWriteMs)
  }`;
}

function hasMajority(report: NodeReport): boolean {
  const voters = report.configuration.members.filter(({ role }) => role === "voter");
  const silent = silentFollowersOf(report).filter(({ role }) => role === "voter");
  return silent.length < voters.length / 2;
}
