/**
 * Keeps `drafty restore` from creating a second cluster beside the one that the backup came from.
 *
 * Suppose that one of three nodes loses its disk, and the operator restores last night's backup there. That
 * node would lead a new cluster of one, serve old data, and accept writes that the other two never see.
 *
 * Suppose instead that the operator restores on every node, as is usual with etcd. That would make three
 * clusters.
 *
 * A restore is also the last resort after a disaster, when nothing else may work. So it is prevented only by
 * a running node that is or may be of the backup's cluster. A node that does not respond is just a warning.
 *
 * @module
 */
import { DraftyError } from "../../../../packraft/mod.ts";
import {
  ClusterPoller,
  type ClusterReports,
  formatMissingNode,
  isRejection,
  MAX_WAIT_MS,
  type NodeReport,
} from "../../../diagnostics/mod.ts";
import { joinWithAnd, nodeList } from "../../../text/mod.ts";
import { CommandError } from "../../errors.ts";
import type { ClientArguments } from "../../options.ts";
import { resolveTargets } from "../client/connection.ts";
import { type Credentials, loadCredentials } from "../client/credentials.ts";

const GO_BACK = "to take the whole cluster back to the backup, stop all old nodes first";
const WITH_LEADER =
  "to repair only this node, start it with an empty directory, and it resyncs from the others";
/** Without a leader nothing resyncs, and a survivor may have the only copy of the latest writes. */
const LEADER_UNKNOWN =
  "keep every data directory, and run drafty explain: a node resyncs by itself if there " +
  "is a leader, and otherwise drafty recover keeps the writes since the backup";

/**
 * Checks that the backup's cluster is not running, by asking the configured nodes for their status. Returns a
 * warning even if no node is found, since a node that does not respond may still be running. For an etcd
 * snapshot, warns only if a node already leads a cluster.
 *
 * @param uid of the backup's cluster; undefined for an etcd snapshot
 * @param path the directory to restore into
 * @throws {CommandError} if a node has this UID, or is running but does not tell its UID
 */
export async function checkRunningNodes(
  uid: string | undefined,
  path: string,
  args: ClientArguments,
): Promise<string | undefined> {
  let cluster: ClusterReports;
  try {
    // If the token cannot be read or sent, a rejection still shows that a node is running.
    cluster = await pollNodes(args, loadCredentials).catch(() => pollNodes(args, () => ({})));
  } catch (error) {
    if (!(error instanceof DraftyError)) throw error;
    return uid === undefined ? undefined : formatWarning(error.message);
  }
  const own = cluster.reports.filter(({ clusterUid }) => clusterUid === uid);
  if (own.length > 0) {
    const finding = `the backup's cluster (uid ${uid}) is running on ${
      nodeList(own.map(({ node }) => node))
    }`;
    refuse(finding, own.some(({ role }) => role === "leader") ? WITH_LEADER : LEADER_UNKNOWN);
  }
  const rejecting = cluster.unreachable.filter(({ cause }) => isRejection(cause) || cause === "untrusted");
  if (rejecting.length > 0) {
    refuse(`a cluster is running at ${joinWithAnd(rejecting.map(formatMissingNode))}`, LEADER_UNKNOWN);
  }
  const leader = cluster.reports.find(({ role }) => role === "leader");
  if (leader !== undefined) return formatOtherCluster(leader, path);
  return uid === undefined ? undefined : formatWarning(describeFindings(cluster));
}

async function pollNodes(
  args: ClientArguments,
  load: (args: ClientArguments) => Credentials,
): Promise<ClusterReports> {
  const { targets, platform, insecure } = resolveTargets(args, undefined);
  using poller = new ClusterPoller(targets, { ...load(args), platform, insecure, timeoutMs: MAX_WAIT_MS });
  return await poller.poll();
}

function refuse(finding: string, advice: string): never {
  throw new CommandError(
    "clusterRunning",
    `${finding}, and restoring would create a second cluster beside it; ${advice}; ${GO_BACK}; ` +
      "if a second cluster is what you want, pass --ignore-running",
  );
}

function formatOtherCluster({ node, clusterUid }: NodeReport, path: string): string {
  return `node ${node} already leads another cluster (uid ${clusterUid}), which ${path} cannot join. ` +
    `If you restored node ${node} from this backup, that is the only restore needed: move ${path} aside, run ` +
    "drafty member add for this node, and start it with an empty directory and --join";
}

function describeFindings({ reports, unreachable }: ClusterReports): string {
  const others = reports.map(({ node }) => node);
  const findings: string[] = [];
  if (others.length > 0) findings.push(`found ${nodeList(others)} running with another uid or none`);
  if (unreachable.length > 0) {
    findings.push(`no status from ${joinWithAnd(unreachable.map(formatMissingNode))}`);
  }
  return findings.join("; ");
}

function formatWarning(findings: string): string {
  return `cannot confirm that the backup's cluster has stopped: ${findings}. ` +
    `If it still runs, the restored node would form a second cluster beside it; ${GO_BACK}`;
}
