/**
 * Keeps `drafty restore` from creating a second cluster beside the one that the backup came from.
 *
 * Suppose that one of three nodes loses its disk, and the operator restores last night's backup there. That
 * node would lead a new cluster of one, serve old data, and accept writes that the other two never see.
 *
 * Suppose instead that the operator restores on every node, as is usual with etcd. That would make three
 * clusters.
 *
 * A restore is also the last resort after a disaster, when nothing else may work. So only a leader of the
 * backup's own cluster prevents it, and every failure to find out is a warning.
 *
 * @module
 */
import { DraftyError } from "../../../../packraft/mod.ts";
import {
  type ClusterReports,
  fetchClusterReports,
  formatMissingNode,
  MAX_WAIT_MS,
  type NodeReport,
} from "../../../diagnostics/mod.ts";
import { joinWithAnd, nodeList } from "../../../text/mod.ts";
import { CommandError } from "../../errors.ts";
import type { ClientArguments } from "../../options.ts";
import { resolveTargets } from "../client/connection.ts";
import { loadCredentials } from "../client/credentials.ts";

const WAYS_ON =
  "to repair only this node, start it with an empty directory, and it resyncs from the others; " +
  "to take the whole cluster back to the backup, stop all old nodes first";

/**
 * Checks that the backup's cluster is not running, by asking the configured nodes for their status. Returns a
 * warning even if no leader is found, since a node that does not respond may still be running. For an etcd
 * snapshot, warns only if a node already leads a cluster.
 *
 * @param uid of the backup's cluster; undefined for an etcd snapshot
 * @param path the directory to restore into
 * @throws {CommandError} if the cluster with this UID has a leader
 */
export async function checkRunningNodes(
  uid: string | undefined,
  path: string,
  args: ClientArguments,
): Promise<string | undefined> {
  let cluster: ClusterReports;
  try {
    const { targets, platform, insecure } = resolveTargets(args, undefined);
    cluster = await fetchClusterReports(targets, {
      ...loadCredentials(args),
      platform,
      insecure,
      timeoutMs: MAX_WAIT_MS,
    });
  } catch (error) {
    if (!(error instanceof DraftyError)) throw error;
    return uid === undefined ? undefined : formatWarning(error.message);
  }
  const leaders = cluster.reports.filter(({ role }) => role === "leader");
  const own = leaders.find(({ clusterUid }) => clusterUid === uid);
  if (own !== undefined) {
    throw new CommandError(
      "clusterRunning",
      `the backup's cluster (uid ${uid}) is running with node ${own.node} as its leader, and restoring would ` +
        `create a second cluster beside it; ${WAYS_ON}`,
    );
  }
  if (leaders[0] !== undefined) return formatOtherCluster(leaders[0], path);
  return uid === undefined ? undefined : formatWarning(describeFindings(cluster, uid));
}

function formatOtherCluster({ node, clusterUid }: NodeReport, path: string): string {
  return `node ${node} already leads another cluster (uid ${clusterUid}), which ${path} cannot join. ` +
    `If you restored node ${node} from this backup, that is the only restore needed: move ${path} aside, run ` +
    "drafty member add for this node, and start it with an empty directory and --join";
}

function describeFindings({ reports, unreachable }: ClusterReports, uid: string): string {
  const own = reports.filter(({ clusterUid }) => clusterUid === uid).map(({ node }) => node);
  const others = reports.filter(({ clusterUid }) => clusterUid !== uid).map(({ node }) => node);
  const findings: string[] = [];
  if (own.length > 0) findings.push(`found no leader, but ${nodeList(own)} still running`);
  if (others.length > 0) findings.push(`found ${nodeList(others)} running with another uid or none`);
  if (unreachable.length > 0) {
    findings.push(`no status from ${joinWithAnd(unreachable.map(formatMissingNode))}`);
  }
  return findings.join("; ");
}

function formatWarning(findings: string): string {
  return `cannot confirm that the backup's cluster has stopped: ${findings}. ` +
    `If it still runs, the restored node would form a second cluster beside it; ${WAYS_ON}`;
}
