/**
 * The status of nodes. Every node is asked separately, because each knows only its own state.
 *
 * @module
 */
import type { ClientResponseOf, Configuration, WriteObstacle } from "../../../packraft/mod.ts";
import { UnauthenticatedError } from "../../client/mod.ts";
import {
  type ClusterReports,
  clusterReports,
  fetchReport,
  MAX_WAIT_MS,
  newestConfiguration,
  type NodeReport,
  type Target,
} from "./cluster_reports.ts";
import { silentFollowersOf } from "./cluster_view.ts";
import type { Asking } from "./polled_node.ts";
import { findRejection, isRejection, type Rejection, type Silence } from "./unreachable_reason.ts";

/** The row of a node in the table. Unknown values are null; for an unreachable node these are all. */
export interface NodeStatus {
  readonly node: number | null;
  readonly reachable: boolean;
  /** Why a reachable node rejected the status request. Its own values are then null. */
  readonly rejection: Rejection | null;
  /** The name of the node's cluster, and its uid. */
  readonly cluster: string | null;
  readonly clusterUid: string | null;
  /** The node's part in the cluster. Null if it is no member, or if nobody has named the members. */
  readonly member: "voter" | "learner" | null;
  readonly role: string | null;
  readonly term: number | null;
  readonly lastLogIndex: number | null;
  readonly commitIndex: number | null;
  readonly lastApplied: number | null;
  readonly leader: number | null;
  /** The members from which it has not heard for long, if it leads. */
  readonly silentFollowers: readonly number[] | null;
  readonly version: string | null;
  /** The name of its state machine, unless that is the key-value store, and the last level that it knows of it. */
  readonly machine: string | null;
  readonly machineVersion: string | null;
  /** The oldest version that can run with its log, once the feature level was raised. */
  readonly needsVersion: string | null;
  readonly uptimeMs: number | null;
  /** The number of keys, and the size of all keys and values in bytes. */
  readonly keys: number | null;
  readonly bytes: number | null;
  /** The free space on the disk of the data directory, in bytes. */
  readonly freeBytes: number | null;
  /** What keeps it from writing, or "none". A quota can cause "noSpace" on a disk with free space. */
  readonly writeObstacle: WriteObstacle | null;
}

/** The status of one node. Waits at most a second for it by default. */
export async function statusOf(
  target: Target,
  asking: Asking = { timeoutMs: MAX_WAIT_MS },
): Promise<NodeStatus> {
  const { report, error } = await fetchReport(target, asking);
  if (error instanceof UnauthenticatedError) throw error;
  return report === undefined
    ? statusWithoutReport(target.node, error && findRejection(error))
    : statusFrom(report, report.configuration);
}

/** The status of all members, and of the other given nodes that answer. */
export async function clusterStatuses(targets: readonly Target[], asking: Asking): Promise<NodeStatus[]> {
  return statusesOf(await clusterReports(targets, asking));
}

/** One row per node, sorted by id. */
export function statusesOf({ reports, unreachable }: ClusterReports): NodeStatus[] {
  const configuration = newestConfiguration(reports);
  const here = reports.map((report) =>
    statusFrom(report, newestConfiguration(reports.filter((other) => !areStrangers(report, other))))
  );
  const away = unreachable.map(({ node, silence }) => (
    { ...statusWithoutReport(node, silence), member: membership(configuration, node) }
  )).filter(({ member }) => configuration === undefined || member !== null);
  return [...here, ...away].sort((a, b) => (a.node ?? 0) - (b.node ?? 0));
}

/** Only a committed uid counts: when a cluster begins, each leader draws one. */
function areStrangers(a: NodeReport, b: NodeReport): boolean {
  const uids = [a, b].map((one) => one.isConfigurationCommitted ? one.configuration.clusterUid : "");
  return !uids.includes("") && uids[0] !== uids[1];
}

function statusWithoutReport(node: number | undefined, cause: Silence | undefined): NodeStatus {
  return {
    node: node ?? null,
    ...UNREACHABLE,
    ...isRejection(cause) && { reachable: true, rejection: cause },
  };
}

function statusFrom(
  report: NodeReport,
  configuration: Configuration | undefined,
): NodeStatus {
  const { node, role, term, lastLogIndex, commitIndex, lastApplied, leader, writeObstacle } = report;
  return {
    node,
    reachable: true,
    rejection: null,
    cluster: report.clusterId,
    clusterUid: report.clusterUid === "" ? null : report.clusterUid,
    member: membership(configuration, node),
    role,
    term,
    lastLogIndex,
    commitIndex,
    lastApplied,
    leader: leader === 0 ? null : leader,
    silentFollowers: role === "leader" ? silentFollowersOf(report).map(({ id }) => id) : null,
    version: report.version,
    machine: report.machine ?? null,
    machineVersion: report.machineVersion ?? null,
    needsVersion: report.configuration.levels?.at(-1) ?? null,
    uptimeMs: report.uptimeMs,
    keys: keyCountOf(report),
    bytes: report.dataBytes,
    freeBytes: freeBytesOf(report, writeObstacle),
    writeObstacle,
  };
}

/** Another machine need not count anything. "0 keys" would say that its state is empty. */
export function keyCountOf({ machine, keyCount }: ClientResponseOf<"StatusResponse">): number | null {
  return machine !== undefined && keyCount === 0 ? null : keyCount;
}

function membership(
  configuration: Configuration | undefined,
  node: number | undefined,
): NodeStatus["member"] {
  return configuration?.members.find(({ id }) => id === node)?.role ?? null;
}

const UNREACHABLE: Omit<NodeStatus, "node"> = {
  reachable: false,
  rejection: null,
  cluster: null,
  clusterUid: null,
  member: null,
  role: null,
  term: null,
  lastLogIndex: null,
  commitIndex: null,
  lastApplied: null,
  leader: null,
  silentFollowers: null,
  version: null,
  machine: null,
  machineVersion: null,
  needsVersion: null,
  uptimeMs: null,
  keys: null,
  bytes: null,
  freeBytes: null,
  writeObstacle: null,
};

/** The room on a node's disk; null if it cannot be known. A node says 0 for that too, so 0 counts only on a full disk. */
export function freeBytesOf(
  { freeBytes }: { readonly freeBytes: number },
  obstacle: WriteObstacle,
): number | null {
  return freeBytes === 0 && obstacle !== "noSpace" ? null : freeBytes;
}
