/**
 * Compares the cluster of the nodes that answer `status` or `explain` with the one in the configuration.
 *
 * @module
 */
import { ClusterMismatchError } from "../../../client/mod.ts";
import type { NodeStatus } from "../../../diagnostics/mod.ts";
import { type Cluster, isSameCluster, nameOfCluster } from "../../../replica/foreign_nodes.ts";
import type { ActionContext } from "../client/client_context.ts";

export type MeantCluster = ActionContext["cluster"];

/** The cluster that a node names as its own. */
type Belonging = Pick<NodeStatus, "node" | "cluster" | "clusterUid">;

/** Nodes tell anybody how they are. So another cluster at these addresses would seem to be the one that is well. */
export function requireMeantCluster(statuses: readonly Belonging[], meant: MeantCluster): void {
  const named = statuses.filter(({ cluster }) => cluster !== null);
  const [stranger] = named;
  if (stranger === undefined || !named.every((one) => isStranger(one, meant))) return;
  throw new ClusterMismatchError(
    `node ${stranger.node} belongs to ${
      nameOfCluster(clusterOf(stranger.cluster, stranger.clusterUid))
    }, and the ` +
      `configuration is for ${
        nameOfCluster(clusterOf(meant.id, meant.uid))
      }; correct its addresses, or its [cluster]`,
  );
}

export function isStranger({ cluster, clusterUid }: Belonging, { id, uid }: MeantCluster): boolean {
  if (id === undefined || cluster === null) return false;
  return !isSameCluster(clusterOf(cluster, clusterUid), clusterOf(id, uid));
}

function clusterOf(id?: string | null, uid?: string | null): Cluster {
  return { clusterId: id ?? "", clusterUid: uid ?? "" };
}
