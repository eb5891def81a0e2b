/**
 * Load generators and host baseline measurements for benchmarks.
 *
 * @module
 */
export { LatencyHistogram, lowerMedian } from "./latencies.ts";
export { type HostLimits, measureLimits, minWriteLatencyMs } from "./limits.ts";
export {
  benchKey,
  benchValue,
  defaultConnections,
  LOAD_OPERATIONS,
  LoadClients,
  type LoadOperation,
  type LoadResult,
  MAX_KEYS,
  minConnections,
  preload,
  runLoad,
  WRITES_PER_CLIENT,
} from "./load.ts";
