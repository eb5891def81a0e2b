/**
 * Divides `limits.memory_bytes` into isolated pools, one per kind of data. Clients that never read their
 * responses therefore cannot block writes, and no client can starve peer traffic.
 *
 * Cached session results are replicated, so their limit must be the same on every node. It is subtracted
 * first, and the remainder is split equally.
 *
 * Per-connection memory is bounded by the connection limits instead: about 20 KiB each, plus up to 128 KiB
 * for queued streaming requests and 16 KiB for subscriptions.
 *
 * @module
 */
import { MIN_MEMORY_BYTES } from "../../config/mod.ts";
import { MAX_SESSION_BYTES } from "../../state_machine/mod.ts";

/** Pool sizes in bytes. */
export interface MemoryPools {
  /**
   * Incomplete peer and client frames. When full, the connection with the oldest incomplete frame is closed.
   */
  readonly peerFrameBytes: number;
  readonly clientFrameBytes: number;
  /** Pending requests. When full, reading pauses; when far overdrawn, large requests are rejected. */
  readonly requestBytes: number;
  /**
   * Unsent responses and reservations for pending reads. When full, each client is limited to one request at
   * a time, streaming pauses, and slow readers are disconnected if others are waiting.
   */
  readonly responseBytes: number;
  /**
   * Overwritten data pinned by slow readers, beyond one full copy. When full, the oldest reader is
   * disconnected.
   */
  readonly readViewBytes: number;
  /** HTTP requests, from their first byte until their response. When full, new requests are rejected. */
  readonly httpRequestBytes: number;
  /** Large unsent HTTP responses. When full, further ones wait. */
  readonly httpResponseBytes: number;
}

const POOL_COUNT = 7;
/** Gives each pool 32 MiB. */
const DEFAULT_BYTES = 288 * 1024 * 1024;
/** On small hosts, the default limit is this fraction of total memory. */
const HOST_MEMORY_FRACTION = 1 / 8;

/**
 * @param limitBytes the configured limit, if any
 * @param hostMemoryBytes total host memory, or 0 if unknown
 */
export function computeMemoryPools(limitBytes: number | undefined, hostMemoryBytes: number): MemoryPools {
  const hostLimitBytes = hostMemoryBytes === 0 ? DEFAULT_BYTES : hostMemoryBytes * HOST_MEMORY_FRACTION;
  const totalBytes = limitBytes ?? Math.max(MIN_MEMORY_BYTES, Math.min(DEFAULT_BYTES, hostLimitBytes));
  const poolBytes = Math.floor((totalBytes - MAX_SESSION_BYTES) / POOL_COUNT);
  return {
    peerFrameBytes: poolBytes,
    clientFrameBytes: poolBytes,
    requestBytes: poolBytes,
    responseBytes: poolBytes,
    readViewBytes: poolBytes,
    httpRequestBytes: poolBytes,
    httpResponseBytes: poolBytes,
  };
}
