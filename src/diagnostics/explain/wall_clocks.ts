/**
 * Finds the members whose wall clocks are wrong, from the offsets that the leader has measured.
 *
 * The leader's own clock may be the wrong one. If both followers are ten minutes behind it, they agree with
 * each other, and the leader is ten minutes ahead. So clocks are judged by the majority. Without one, as with
 * only two readings, all that can be said is that they differ.
 *
 * @module
 */
import { formatDuration, nodeList } from "../../text/mod.ts";
import type { NodeReport } from "./cluster_reports.ts";
import { isUnresponsive } from "./cluster_view.ts";

/**
 * The largest offset from the other members' clocks at which a wall clock still counts as correct. It matches
 * the alert DraftyClockWrong in `deploy/alerts.yml`. A time service keeps a clock within a small fraction of
 * this.
 */
const MAX_OFFSET_MS = 5_000;

export interface ClockOffset {
  readonly node: number;
  /** Negative if the clock is behind. */
  readonly aheadMs: number;
}

export interface ClockComparison {
  /**
   * Whether a majority of the clocks agree. If so, `offsets` are relative to the median clock. Otherwise each
   * offset is relative to the clock that differs most from that node's.
   */
  readonly hasMajority: boolean;
  /** The leader and the members in contact with it, sorted by id. Empty if there is nothing to compare. */
  readonly offsets: readonly ClockOffset[];
}

export function compareClocks(leader: NodeReport): ClockComparison {
  const followers = leader.followers
    .filter((follower) => follower.isWallClockKnown && !isUnresponsive(follower, leader))
    .map(({ id, wallAheadMs, wallBehindMs }) => ({ node: id, aheadMs: wallAheadMs - wallBehindMs }));
  if (followers.length === 0) return { hasMajority: true, offsets: [] };
  const clocks = [{ node: leader.node, aheadMs: 0 }, ...followers].sort((a, b) => a.node - b.node);
  const sortedMs = clocks.map(({ aheadMs }) => aheadMs).sort((a, b) => a - b);
  const medianMs = sortedMs[sortedMs.length >> 1]!;
  const agreeing = sortedMs.filter((ms) => Math.abs(ms - medianMs) <= MAX_OFFSET_MS);
  const hasMajority = 2 * agreeing.length > clocks.length;
  const [slowestMs, fastestMs] = [sortedMs[0]!, sortedMs.at(-1)!];
  const findMostDistantMs = (ms: number) => ms - slowestMs > fastestMs - ms ? slowestMs : fastestMs;
  const offsets = clocks.map(({ node, aheadMs }) => (
    { node, aheadMs: aheadMs - (hasMajority ? medianMs : findMostDistantMs(aheadMs)) }
  ));
  return { hasMajority, offsets };
}

/**
 * Describes the members' wrong wall clocks: one clause for each or, if no majority shows which are wrong, a
 * single clause that says that they differ.
 *
 * @param node limits the result to what concerns this node
 */
export function describeWrongClocks(leader: NodeReport, node?: number): string[] {
  const { hasMajority, offsets } = compareClocks(leader);
  const wrong = offsets.filter(({ aheadMs }) => Math.abs(aheadMs) > MAX_OFFSET_MS);
  const relevant = wrong.filter((offset) => node === undefined || offset.node === node);
  if (relevant.length === 0) return [];
  if (hasMajority) {
    return relevant.map(({ node, aheadMs }) => {
      const direction = aheadMs > 0 ? "ahead of" : "behind";
      return `the clock of node ${node} is ${formatDuration(Math.abs(aheadMs))} ${direction} the others`;
    });
  }
  const spreadMs = Math.max(...wrong.map(({ aheadMs }) => aheadMs));
  return [`the clocks of ${nodeList(wrong.map(({ node }) => node))} differ by ${formatDuration(spreadMs)}`];
}

/**
 * Describes the members' wrong wall clocks as {@linkcode describeWrongClocks} does, and adds the consequence
 * and the fix to each clause.
 */
export function explainWrongClocks(leader: NodeReport, node?: number): string[] {
  return describeWrongClocks(leader, node).map((clause) =>
    `${clause}: check the time service (NTP), or delayed jobs and keys with an expiry time can be early or late`
  );
}
