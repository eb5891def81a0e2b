/**
 * A node's memory formula (`docs/operating/running.md`) and the default storage quota that follows from it.
 * `tests/stress/memory.ts` checks both against real processes.
 *
 * @module
 */

const MB = 1_000_000;
/** The runtime, the code, the watch buffer and uncollected garbage under load. */
const BASE_BYTES = 200 * MB;
/** The HTTP port's buffers and garbage under load. */
const HTTP_BYTES = 80 * MB;
/** Allocator slack, and a second copy of data that is overwritten or deleted but not yet freed. */
const BYTES_PER_USED_BYTE = 2.5;

/** What a stalled watcher and a lagging follower hold. A small host has no other room for them. */
const SLOW_READER_BYTES = 70 * MB;
/** Leaves the rest to connections, the page cache and other processes. */
const MAX_MEMORY_FRACTION = 1 / 4;
const MIN_DEFAULT_BYTES = 16 * MB;
/** Expiring keys have objects on V8's heap, whose limit does not grow with the host's memory. */
const MAX_DEFAULT_BYTES = 4_000 * MB;
/** For a process that may not query its memory. */
const FALLBACK_BYTES = 1_000 * MB;

/** Peak resident memory at this quota usage, excluding what slow clients hold in the connection pools. */
export function estimateNodeMemoryBytes(usedBytes: number, hasHttp: boolean): number {
  return BASE_BYTES + (hasHttp ? HTTP_BYTES : 0) + BYTES_PER_USED_BYTE * usedBytes;
}

/** @param memoryBytes the memory available to the process, or 0 if unknown */
export function computeDefaultQuotaBytes(memoryBytes: number): number {
  if (memoryBytes === 0) return FALLBACK_BYTES;
  const fittingBytes = (memoryBytes - estimateNodeMemoryBytes(0, true) - SLOW_READER_BYTES) /
    BYTES_PER_USED_BYTE;
  const bytes = Math.min(fittingBytes, memoryBytes * MAX_MEMORY_FRACTION, MAX_DEFAULT_BYTES);
  return Math.max(MIN_DEFAULT_BYTES, Math.floor(bytes / MB) * MB);
}

/** Returns the quota with its startup message. Simulated hosts have no memory size, and therefore no default. */
export function resolveQuota(
  configuredBytes: number | undefined,
  memoryBytes: number | undefined,
): { readonly bytes: number; readonly message: string } | undefined {
  const describe = (bytes: number, source: string) => ({
    bytes,
    message: `has a storage quota of ${bytes} B (${source})`,
  });
  if (configuredBytes !== undefined) return describe(configuredBytes, "storage.quota_bytes");
  if (memoryBytes === undefined) return undefined;
  const basis = memoryBytes === 0 ? "without --allow-sys=systemMemoryInfo" : `for ${memoryBytes} B of memory`;
  return describe(computeDefaultQuotaBytes(memoryBytes), `the default ${basis}`);
}
