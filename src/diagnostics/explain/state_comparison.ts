/**
 * Determines whether the leader has compared its state machine with that of each follower's current process.
 *
 * Suppose that node 3 is restarted with a new build. The leader found its state equal a second ago, but that
 * was the old process. Each process starts its clock at a random value, and the leader reports the follower's
 * reading at the last match. The match is about the current process only if that reading is close to the
 * follower's current one.
 *
 * @module
 */
import type { ClientResponseOf } from "../../../packraft/mod.ts";

type NodeReport = ClientResponseOf<"StatusResponse">;

/**
 * Returns the IDs of the followers in `reports` whose state `leader` has not found equal to its own since
 * they last started.
 */
export function findUncomparedFollowers(leader: NodeReport, reports: readonly NodeReport[]): number[] {
  const uncompared = reports.filter(({ node, clockMs, uptimeMs }) => {
    const follower = leader.followers.find(({ id }) => id === node);
    if (follower === undefined) return false;
    // `matchedClockMs` is the follower's clock when its state last matched the leader's, or 0 for no match. A
    // match that is longer ago than the follower's uptime predates its restart, and does not count. Use the
    // absolute difference, since the leader's report may be newer than the follower's.
    return follower.matchedClockMs === 0 || Math.abs(clockMs - follower.matchedClockMs) > uptimeMs;
  });
  return uncompared.map(({ node }) => node);
}
