/**
 * The sizes and limits with which a node runs its replica.
 *
 * @module
 */
import { decodeMembership, encodeMembership } from "../../packraft/mod.ts";
import { ADDRESS_BOOK } from "../config/addresses/mod.ts";
import type { HostInfo, ReplicaOptions } from "../replica/mod.ts";
import { APPLY_STEP_MS, computeMaxUnappliedBytes, type MemoryBudget, type Platform } from "../runtime/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { DataDirectory } from "../storage/mod.ts";
import { createInitialConfiguration } from "./lifecycle/bootstrap.ts";
import type { NodeOptions } from "./node_options.ts";

const MAX_PENDING_REQUESTS = 65_536;
/**
 * With this many write batches in flight on a fast network, a leader holds back the next unless it is full.
 * One batch replicates while the next is assembled; more would only mean smaller batches and more fsyncs and
 * messages.
 */
const MAX_UNCOMMITTED_BATCHES = 2;
const MAX_APPEND_BYTES = 1024 * 1024;
/** Log retained after compaction, so that a briefly disconnected follower can catch up without a snapshot. */
const RETAINED_LOG_BYTES = 8 * 1024 * 1024;
/**
 * The size of the applied entries that stay cached in memory; older ones are read from disk for lagging
 * followers. At 2 MiB, entries were promoted to V8's old generation and caused two major GCs per second.
 */
export const LOG_CACHE_BYTES = 256 * 1024;
const SNAPSHOT_CHUNK_BYTES = 512 * 1024;
const MAX_INFLIGHT_APPENDS = 32;
/**
 * The upper bound on the random offset that a node adds to the clock readings it sends to peers. Each start
 * picks a new offset, so that readings from different runs are not confused.
 */
const MAX_CLOCK_ORIGIN = 2 ** 48;

export function createReplicaOptions(
  options: NodeOptions,
  storage: DataDirectory,
  store: ReplicatedState,
  platform: Pick<Platform, "random" | "randomBytes">,
  hostInfo: () => HostInfo,
  budget: MemoryBudget,
): ReplicaOptions {
  const { config, node, newCluster = false } = options;
  return {
    raft: {
      id: node,
      configuration: createInitialConfiguration(options),
      codec: { encode: encodeMembership, decode: decodeMembership },
      addresses: ADDRESS_BOOK,
      heartbeatMs: config.heartbeatMs,
      electionTimeoutMs: config.electionTimeoutMs,
      maxAppendBytes: MAX_APPEND_BYTES,
      keptLogBytes: RETAINED_LOG_BYTES,
      loadedLogBytes: LOG_CACHE_BYTES,
      maxInflightAppends: MAX_INFLIGHT_APPENDS,
      maxInflightBytes: budget.replicationWindowBytes,
      clockOrigin: 1 + Math.floor(platform.random() * MAX_CLOCK_ORIGIN),
      random: () => platform.random(),
      generateClusterUid: () => platform.randomBytes(16).toHex(),
      isNewCluster: newCluster,
      expectedUid: config.expectedUid,
      gatedActions: [
        ...config.bootstrap === "auto" ? [] : ["bootstrap"] as const,
        // Without birth times a remount can look like a copy, and every reboot would need an operator.
        ...storage.report.hasBirthTimes ? ["resume"] as const : [],
      ],
    },
    clusterId: config.clusterId,
    storage,
    store,
    applyStepMs: APPLY_STEP_MS,
    maxPendingRequests: MAX_PENDING_REQUESTS,
    maxUncommittedBatches: MAX_UNCOMMITTED_BATCHES,
    maxUnwrittenBytes: budget.unwrittenLogBytes,
    getMaxUnappliedBytes: (stateBytes) => computeMaxUnappliedBytes(budget, stateBytes),
    snapshotAfterBytes: config.snapshotAfterBytes,
    snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
    hostInfo,
  };
}
