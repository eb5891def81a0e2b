/**
 * Divides a node's memory limit among everything that can grow.
 *
 * The kernel kills a process that exceeds its container's limit. Bounding each buffer is not enough to
 * prevent that, because the buffers fill up together: under bulk writes, requests queue up while a watcher
 * and a follower fall behind. The bounds must therefore add up to less than the limit, and `divideMemory` is
 * the one place that chooses them.
 *
 * It first sets aside what the runtime, garbage, watchers and replication need. The store then gets as large
 * a quota as fits next to the smallest pools, up to a quarter of the limit, and the pools get what is left.
 * `docs/operating/memory.md` shows the result for several hosts, and `deno task stress memory` checks it in a
 * cgroup.
 *
 * @module
 */
import { type ClusterConfig, MIN_MEMORY_BYTES } from "../../config/mod.ts";
import { formatSize } from "../../text/mod.ts";

const MB = 1_000_000;
const MIB = 1024 * 1024;

/** The smallest memory limit that a node supports. */
export const SMALL_HOST_BYTES = 512 * MIB;
/** From this memory limit up, the buffers for watchers and followers have their full size. */
const LARGE_HOST_BYTES = 2_048 * MIB;

/** The memory set aside for Deno, the compiled code and the heap of a warm node without data. */
const RUNTIME_BYTES = 96 * MIB;
/**
 * The least memory set aside for dead buffers and closed sockets that await the garbage collector, and for
 * freed memory that the allocator keeps. With many small objects, this is enough only because `V8_FLAGS`
 * limits the heap's growth.
 */
const MIN_GARBAGE_BYTES = 160 * MIB;
/**
 * The fraction of the memory limit that is set aside for uncollected garbage and for freed memory that the
 * allocator keeps. Both grow with the amount of live memory.
 */
const GARBAGE_FRACTION = 1 / 8;
/**
 * Left unassigned, for what the kernel charges to the container: page tables, sockets and unwritten file
 * pages.
 */
const KERNEL_BYTES = 16 * MIB;
/**
 * The bytes of memory budgeted per byte of stored data: the data itself, and a second copy of what is
 * overwritten while a snapshot or an export reads it.
 */
const MEMORY_PER_STORED_BYTE = 2;

const MAX_QUOTA_FRACTION = 1 / 4;
const MIN_QUOTA_BYTES = 16 * MB;
/**
 * The largest default storage quota. Expiring keys and watches have objects on V8's heap, whose limit is 2 to
 * 4 GB however large the host is.
 */
const MAX_QUOTA_BYTES = 4_000 * MB;
const MAX_POOL_BYTES = 2_600 * MIB;
/** The default storage quota of a process that is not allowed to query its host's memory. */
const FALLBACK_QUOTA_BYTES = 1_000 * MB;
const FALLBACK_POOL_BYTES = 512 * MIB;
/**
 * How much a peer's send queue holds beyond a full replication window. Without this margin, it would drop
 * appends during a catch-up.
 */
const QUEUE_MARGIN_BYTES = 4 * MIB;
/**
 * The fewest peers for which send queues are budgeted. A smaller cluster is sized as a three-node one, since
 * it may grow without a restart.
 */
const MIN_PEERS = 2;

export interface MemoryBudget {
  /** The process's memory limit; Infinity if unknown. */
  readonly limitBytes: number;
  /**
   * The most that each use of memory may take, in bytes. The other fields of the budget are the limits that
   * enforce these amounts.
   */
  readonly parts: Readonly<
    Record<"runtime" | "garbage" | "store" | "pools" | "watchBuffers" | "replication", number>
  >;
  readonly quotaBytes: number;
  /** How far the watch buffer may grow beyond its size for watchers that lag. */
  readonly watchBacklogBytes: number;
  /** The memory for changes that databases with history have trimmed, but that lagging readers still need. */
  readonly retainedHistoryBytes: number;
  /** The bytes of entries that a leader sends to one follower before it waits for an acknowledgement. */
  readonly replicationWindowBytes: number;
  readonly peerQueueBytes: number;
  /** The bytes of entries that may wait for the leader's own disk. */
  readonly unwrittenLogBytes: number;
}

type MemorySettings = Pick<ClusterConfig, "quotaBytes" | "watchBufferBytes" | "limits" | "nodes">;

/**
 * Divides a node's memory limit among the runtime, garbage, stored data, memory pools, watch buffers and
 * replication. A setting overrides the size of its part, and the default quota or the pools shrink to make
 * room if they can. If they cannot, the parts exceed the limit, which {@linkcode describeMemoryShortage}
 * reports.
 *
 * @param hostBytes the memory available to the process, or 0 if unknown
 */
export function divideMemory(hostBytes: number, settings: MemorySettings): MemoryBudget {
  const limitBytes = hostBytes || Infinity;
  const growth = clamp((limitBytes - SMALL_HOST_BYTES) / (LARGE_HOST_BYTES - SMALL_HOST_BYTES), 0, 1);
  const scale = (smallMib: number, largeMib: number) =>
    Math.floor((smallMib + growth * (largeMib - smallMib)) * MIB);

  const garbage = Math.max(MIN_GARBAGE_BYTES, Math.floor(hostBytes * GARBAGE_FRACTION));

  const watchBacklogBytes = scale(8, 64);
  const retainedHistoryBytes = scale(8, 32);
  const watchBuffers = settings.watchBufferBytes + watchBacklogBytes + retainedHistoryBytes;

  const replicationWindowBytes = scale(4, 16);
  const peerQueueBytes = replicationWindowBytes + QUEUE_MARGIN_BYTES;
  const unwrittenLogBytes = scale(8, 32);
  const replication = unwrittenLogBytes + Math.max(MIN_PEERS, settings.nodes.length - 1) * peerQueueBytes;

  // The remaining memory is divided between the stored data and the memory pools.
  const restBytes = limitBytes - KERNEL_BYTES - RUNTIME_BYTES - garbage - watchBuffers - replication;
  const fittingBytes = (restBytes - (settings.limits.memoryBytes ?? MIN_MEMORY_BYTES)) /
    MEMORY_PER_STORED_BYTE;
  const roundedBytes = Math.floor(Math.min(fittingBytes, limitBytes * MAX_QUOTA_FRACTION) / MB) * MB;
  const defaultQuotaBytes = hostBytes === 0
    ? FALLBACK_QUOTA_BYTES
    : clamp(roundedBytes, MIN_QUOTA_BYTES, MAX_QUOTA_BYTES);
  const quotaBytes = settings.quotaBytes ?? defaultQuotaBytes;

  // The pools get the memory that the store leaves. If the configured quota cannot fit in memory anyway,
  // assume the default quota: shrinking the pools would not help, and would only turn clients away.
  const leftBytes = restBytes -
    estimateStoreBytes(quotaBytes <= fittingBytes ? quotaBytes : defaultQuotaBytes);
  const defaultPoolBytes = hostBytes === 0
    ? FALLBACK_POOL_BYTES
    : clamp(leftBytes, MIN_MEMORY_BYTES, MAX_POOL_BYTES);

  return {
    limitBytes,
    parts: {
      runtime: RUNTIME_BYTES,
      garbage,
      store: estimateStoreBytes(quotaBytes),
      pools: settings.limits.memoryBytes ?? defaultPoolBytes,
      watchBuffers,
      replication,
    },
    quotaBytes,
    watchBacklogBytes,
    retainedHistoryBytes,
    replicationWindowBytes,
    peerQueueBytes,
    unwrittenLogBytes,
  };
}

/**
 * How much memory a follower's unapplied entries may take. A follower sends no entries, so they get the
 * budget for replication, plus the memory that is unassigned or that its stored data leaves unused.
 */
export function computeMaxUnappliedBytes({ limitBytes, parts }: MemoryBudget, storedBytes: number): number {
  const unassignedBytes = limitBytes - sumParts(parts);
  return parts.replication + Math.max(0, unassignedBytes + parts.store - estimateStoreBytes(storedBytes));
}

/** Returns the warning for startup if the limit is unsupported, or the settings need more than the limit. */
export function describeMemoryShortage({ limitBytes, parts }: MemoryBudget): string | undefined {
  const risk = "and may be killed under load";
  const guide = "(docs/operating/memory.md)";
  if (limitBytes < SMALL_HOST_BYTES) {
    return `has ${formatSize(limitBytes)} of memory, less than the minimum of ` +
      `${formatSize(SMALL_HOST_BYTES)} (${
        SMALL_HOST_BYTES / MIB
      } MiB), ${risk}; raise its memory limit ${guide}`;
  }
  const neededBytes = sumParts(parts);
  if (neededBytes <= limitBytes) return undefined;
  return `has ${formatSize(limitBytes)} of memory, less than the ${formatSize(neededBytes)} ` +
    `that its settings allow it to use, ${risk}; ` +
    `raise its memory limit, or lower storage.quota_bytes, limits.memory_bytes or cluster.watch_buffer_bytes ${guide}`;
}

/**
 * Returns the storage quota with its startup message. Returns undefined if neither a quota is configured nor
 * `hostBytes` given, as on a simulated host.
 */
export function resolveQuota(
  settings: MemorySettings,
  hostBytes: number | undefined,
): { readonly bytes: number; readonly message: string } | undefined {
  if (settings.quotaBytes === undefined && hostBytes === undefined) return undefined;
  const bytes = divideMemory(hostBytes ?? 0, settings).quotaBytes;
  const basis = !hostBytes
    ? "without --allow-sys=systemMemoryInfo"
    : `for ${formatSize(hostBytes)} of memory`;
  const source = settings.quotaBytes === undefined ? `the default ${basis}` : "storage.quota_bytes";
  return { bytes, message: `has a storage quota of ${formatSize(bytes)} (${source})` };
}

function sumParts(parts: MemoryBudget["parts"]): number {
  return Object.values(parts).reduce((sum, bytes) => sum + bytes, KERNEL_BYTES);
}

function estimateStoreBytes(storedBytes: number): number {
  return MEMORY_PER_STORED_BYTE * storedBytes;
}

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(max, value));
}
