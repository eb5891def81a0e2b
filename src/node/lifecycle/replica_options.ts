/**
 * The options that a real node gives its replica: its limits, and values from the configuration.
 *
 * @module
 */
import { ADDRESS_BOOK } from "../../config/addresses/mod.ts";
import { decodeMembership, encodeMembership } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import type { HostFacts, ReplicaOptions } from "../../replica/mod.ts";
import type { DurableStorage } from "../../storage/durable_storage.ts";
import type { NodeOptions } from "../node_options.ts";
import { beginningOf } from "./bootstrap.ts";
import type { Platform } from "../platform.ts";

const MAX_PENDING_REQUESTS = 65_536;
/**
 * One batch is on its way while the next one is put together. More would make batches smaller, and syncs and messages
 * more frequent.
 */
const MAX_UNCOMMITTED_BATCHES = 2;
const MAX_APPEND_BYTES = 1024 * 1024;
/**
 * How much of the log stays beside a snapshot, so that a follower that was away for a moment needs no
 * snapshot.
 */
const KEPT_LOG_BYTES = 8 * 1024 * 1024;
/**
 * How much of the applied log stays in memory. Followers that lack older entries get them from the disk. With 2 MiB,
 * entries lived long enough to count as old, and V8 searched the whole heap twice a second to free them.
 */
const LOADED_LOG_BYTES = 256 * 1024;
const SNAPSHOT_CHUNK_BYTES = 512 * 1024;
const MAX_INFLIGHT_APPENDS = 32;
const MAX_INFLIGHT_BYTES = 16 * 1024 * 1024;
/**
 * A whole window of appends fits, with heartbeats beside it. A smaller queue would drop appends while a follower
 * catches up.
 */
export const MAX_QUEUED_BYTES_PER_PEER = MAX_INFLIGHT_BYTES + 4 * MAX_APPEND_BYTES;
/** The clock of each life starts at a random time up to this, so that times of two lives are never compared. */
const MAX_CLOCK_ORIGIN = 2 ** 48;

export function replicaOptions(
  options: NodeOptions,
  storage: DurableStorage,
  store: ReplicatedState,
  platform: Pick<Platform, "random" | "randomBytes">,
  hostFacts: () => HostFacts,
): ReplicaOptions {
  const { config, node, isNewCluster = false } = options;
  return {
    raft: {
      id: node,
      configuration: beginningOf(options),
      codec: { encode: encodeMembership, decode: decodeMembership },
      addresses: ADDRESS_BOOK,
      heartbeatMs: config.heartbeatMs,
      electionTimeoutMs: config.electionTimeoutMs,
      maxAppendBytes: MAX_APPEND_BYTES,
      keptLogBytes: KEPT_LOG_BYTES,
      loadedLogBytes: LOADED_LOG_BYTES,
      maxInflightAppends: MAX_INFLIGHT_APPENDS,
      maxInflightBytes: MAX_INFLIGHT_BYTES,
      clockOrigin: 1 + Math.floor(platform.random() * MAX_CLOCK_ORIGIN),
      random: () => platform.random(),
      drawClusterUid: () => platform.randomBytes(16).toHex(),
      isNewCluster,
    },
    clusterId: config.clusterId,
    storage,
    store,
    maxPendingRequests: MAX_PENDING_REQUESTS,
    maxUncommittedBatches: MAX_UNCOMMITTED_BATCHES,
    snapshotAfterBytes: config.snapshotAfterBytes,
    snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
    hostFacts,
  };
}
