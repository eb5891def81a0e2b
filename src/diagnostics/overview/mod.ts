/**
 * Pictures of a cluster for people who look at it: on a page, or in a terminal.
 *
 * @module
 */
export { ClusterWatcher, type ClusterWatcherOptions } from "./cluster_watcher.ts";
export type {
  Deafness,
  Happening,
  LogPicture,
  NodeDetails,
  NodePicture,
  Pace,
  Picture,
  Verdict,
} from "./overview.ts";
