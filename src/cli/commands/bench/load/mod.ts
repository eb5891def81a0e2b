/**
 * Loads a cluster and measures it, together with the lower limits of its machine.
 *
 * @module
 */
export { fillKv, KV_WORKS, type KvFigures, type KvLoad, type KvWork, runKvLoad } from "./kv_load.ts";
export { LatencyHistogram, medianOf } from "./latencies.ts";
export { limitMsOf, type MachineLimits, measureLimits } from "./limits.ts";
export {
  benchKey,
  benchValue,
  connectionsFor,
  leastConnectionsFor,
  LoadClients,
  type LoadFigures,
  type LoadOptions,
  MAX_KEYS,
  preload,
  runLoad,
  type Work,
  WORKS,
  WRITES_PER_CLIENT,
} from "./load.ts";
