/**
 * Cluster overviews for the dashboard.
 *
 * @module
 */
export { ActivityBuffer } from "./activity_buffer.ts";
export { ClusterWatcher, type ClusterWatcherOptions } from "./cluster_watcher.ts";
export type {
  BrokenLink,
  Health,
  LoadSample,
  NodeDetails,
  NodeOverview,
  Overview,
  TimelineEvent,
} from "./overview.ts";

export { assessCluster, NO_LEADER } from "./overview_builder.ts";
