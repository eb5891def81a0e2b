/**
 * Cluster diagnostics: collects node status and explains it.
 *
 * @module
 */
export {
  ClusterPoller,
  type ClusterReports,
  fetchClusterReports,
  fetchReport,
  MAX_WAIT_MS,
  type NodeReport,
  type Target,
} from "./explain/cluster_reports.ts";
export { fetchNodeStatus, type NodeStatus, toNodeStatuses } from "./explain/node_status.ts";
export {
  explainCluster,
  explainFullQueue,
  explainNode,
  explainWarnings,
  QUOTA_WARNING_PERCENT,
} from "./explain/explanation.ts";
export {
  adviseUnreachable,
  diagnoseUnreachable,
  isRejection,
  REJECTION_LABELS,
  UNREACHABLE_MESSAGES,
} from "./explain/unreachable_reason.ts";
export { WRITE_BLOCK_MESSAGES } from "./explain/write_blocks.ts";
export { describeDisk } from "./explain/slowness.ts";
export { compareClocks } from "./explain/wall_clocks.ts";
export { explainNotReady } from "./explain/readiness.ts";
export type { ClusterAdviser } from "./explain/advice.ts";
export { formatMissingNode } from "./explain/cluster_view.ts";
export * from "./cluster_start.ts";
