/**
 * The figures of a node, for machines that watch it and for a page.
 *
 * @module
 */
export {
  counter,
  type DoorCounts,
  familiesOf,
  familiesOfTraffic,
  type Family,
  gauge,
  histogram,
  type NodeFigures,
  type NodeInside,
  type ShareReport,
  tally,
  type Traffic,
} from "./families.ts";
export { familiesOfDoors, familiesOfMemory } from "./listeners.ts";
export { Histogram } from "./histogram.ts";
export { MeasuredReplica, type Timed } from "./measured_replica.ts";
export { NodeMetrics } from "./node_metrics.ts";
export { paceReportsOf } from "./rate_reports.ts";
export type { Interval, LeaderGap, Recent } from "./recent.ts";
export { Tally } from "./labeled_counter.ts";
export { TEXT_FORMAT, textOfFamilies } from "./text_format.ts";
export { type Outgoing, type Span, TracedReplica, type Tracer } from "./tracing.ts";
