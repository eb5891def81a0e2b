/**
 * Cluster diagnostics: collects node status and explains it.
 *
 * @module
 */
export {
  type ClusterReports,
  clusterReports,
  fetchReport,
  MAX_WAIT_MS,
  type NodeReport,
  type Target,
} from "./explain/cluster_reports.ts";
export { clusterStatuses, type NodeStatus, statusesOf, statusOf } from "./explain/node_status.ts";
export { explainCluster, explainNode } from "./explain/explanation.ts";
export {
  isRejection,
  REJECTION_LABELS,
  remedyOf,
  silenceAt,
  SILENCES,
} from "./explain/unreachable_reason.ts";
export { OBSTACLE_WORDS } from "./explain/write_blocks.ts";
export { unreadinessOf } from "./explain/readiness.ts";
export { jsonFrom, textOf } from "./explain/json.ts";
export type { ClusterAdviser } from "./explain/advice.ts";
