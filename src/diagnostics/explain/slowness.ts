/**
 * Finds and explains slow disks, links and hosts, and the election timeouts that they lengthen.
 *
 * @module
 */
import type { NodeReport } from "./cluster_reports.ts";
import { type ClusterView, isUnresponsive } from "./cluster_view.ts";
import { formatDuration, joinWithAnd, nodeList } from "../../text/mod.ts";

/**
 * The delay from which a disk, link or host counts as slow. This and `HUNG_DISK_MS` match the alerts
 * DraftySlowDisk and DraftyDiskHung in `deploy/alerts.yml`.
 */
const SLOW_MS = 100;
export const HUNG_DISK_MS = 5_000;
/**
 * How long a single pending write must have waited for the disk to count as slow. A shorter wait is just a
 * spike.
 */
const SLOW_WRITE_MS = 1_000;

export interface Slowness {
  readonly kind: "hungDisk" | "disk" | "link" | "host";
  readonly delayMs: number;
}

export interface SlowDisk {
  readonly isHung: boolean;
  readonly delayMs: number;
}

export function findSlowDisk(
  { diskLatencyMs, diskWaitMs }: Pick<NodeReport, "diskLatencyMs" | "diskWaitMs">,
): SlowDisk | undefined {
  if (isDiskHung({ diskWaitMs })) return { isHung: true, delayMs: diskWaitMs };
  const delayMs = Math.max(diskLatencyMs, diskWaitMs >= SLOW_WRITE_MS ? diskWaitMs : 0);
  return delayMs >= SLOW_MS ? { isHung: false, delayMs } : undefined;
}

export function isDiskHung({ diskWaitMs }: Pick<NodeReport, "diskWaitMs">): boolean {
  return diskWaitMs >= HUNG_DISK_MS;
}

/**
 * Whether a node has a write pending on a slow disk. Such a node may be silent on a working network, because
 * it must persist a new term or vote before it responds.
 */
export function isWaitingForDisk({ diskWaitMs, diskLatencyMs }: NodeReport): boolean {
  return diskWaitMs > 0 && Math.max(diskWaitMs, diskLatencyMs) >= SLOW_MS;
}

/** The round trip between the leader and a follower that is in contact with it. */
export function findRoundTripMs({ leader }: ClusterView, node: number): number | undefined {
  const follower = leader?.followers.find(({ id }) => id === node);
  return leader && follower && !isUnresponsive(follower, leader) ? follower.roundTripMs : undefined;
}

export function findSlowness(view: ClusterView, node: number): Slowness[] {
  const { diskLatencyMs = 0, diskWaitMs = 0, pauseMs = 0 } = view.findReport(node) ?? {};
  const disk = findSlowDisk({ diskLatencyMs, diskWaitMs });
  const roundTripMs = findRoundTripMs(view, node) ?? 0;
  // Blame the network only if the round trip is well above the event loop pauses of this node and of the
  // leader, because those delay heartbeats too.
  const isLinkAtFault = roundTripMs > 2 * Math.max(pauseMs, view.leader?.pauseMs ?? 0);
  const delays: Slowness[] = [
    { kind: disk?.isHung ? "hungDisk" : "disk", delayMs: disk?.delayMs ?? 0 },
    { kind: "link", delayMs: isLinkAtFault ? roundTripMs : 0 },
    { kind: "host", delayMs: pauseMs },
  ];
  return delays.filter(({ delayMs }) => delayMs >= SLOW_MS);
}

/** Explains what is slow about `nodes`, and their election timeouts. Returns nothing if all is normal. */
export function explainSlowness(
  view: ClusterView,
  nodes: readonly number[] = view.configuration.members.map(({ id }) => id),
): string[] {
  const causes = nodes.flatMap((node) =>
    findSlowness(view, node).map((one) => describeSlowness(view, node, one))
  );
  const reports = view.reports.filter(({ node }) => nodes.includes(node));
  const lengthened = reports.filter((report) => report.electionTimeoutMs > report.configuredTimeoutMs);
  if (lengthened.length > 0) {
    const configured = new Set(lengthened.map((report) => formatDuration(report.configuredTimeoutMs)));
    return [
      ...causes,
      `the election timeout is lengthened from ${joinWithAnd([...configured])} to ${
        formatTimeouts(lengthened)
      }; ` +
      "it shrinks again once the delays end",
    ];
  }
  if (causes.length === 0 || reports.length === 0) return causes;
  return [...causes, `the election timeout is ${formatTimeouts(reports)}, as configured`];
}

export function describeHungDisk(node: number, waitMs: number): string {
  return `the disk of node ${node} has not responded for ${
    formatDuration(waitMs)
  }, so the node cannot persist entries or vote`;
}

export function describeDisk(node: number, { isHung, delayMs }: SlowDisk): string {
  return isHung
    ? describeHungDisk(node, delayMs)
    : `the disk of node ${node} is slow: a write takes at least ${formatDuration(delayMs)}`;
}

function describeSlowness({ leader }: ClusterView, node: number, { kind, delayMs }: Slowness): string {
  const delay = formatDuration(delayMs);
  switch (kind) {
    case "hungDisk":
    case "disk":
      return describeDisk(node, { isHung: kind === "hungDisk", delayMs });
    case "link":
      return `the link between nodes ${leader?.node} and ${node} is slow: a round trip takes ${delay}`;
    case "host":
      return `the host or process of node ${node} is busy: it recently paused for ${delay}`;
  }
}

/** Formats the nodes' election timeouts, such as "540 ms on nodes 1 and 2, 1.1 s on node 3". */
function formatTimeouts(reports: readonly NodeReport[]): string {
  return [...Map.groupBy(reports, ({ electionTimeoutMs }) => formatDuration(electionTimeoutMs))]
    .map(([timeout, group]) => `${timeout} on ${nodeList(group.map(({ node }) => node))}`).join(", ");
}
