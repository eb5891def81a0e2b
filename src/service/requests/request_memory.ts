/**
 * What a request costs in memory, and its rejection when there is none. All APIs share it.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientResponse,
  countPutBytes,
  createErrorResponse,
  type ErrorResponse,
} from "../../../packraft/mod.ts";
import type { Capacity, Share, ThrottledLog } from "../../runtime/mod.ts";

/** Estimated memory per request, excluding its key and value. */
const REQUEST_OVERHEAD_BYTES = 256;
/**
 * The size up to which a request counts as small. Each connection may have one small request even if the
 * request pool is full. The connection limit bounds their total.
 */
export const SMALL_REQUEST_BYTES = 4 * 1024;

export class RequestMemory {
  readonly #warnings: Pick<ThrottledLog, "warn">;

  constructor(readonly capacity: Capacity, warnings: Pick<ThrottledLog, "warn">) {
    this.#warnings = warnings;
  }

  /**
   * Returns a "busy" response for a large request if its share of the request pool is far overdrawn, or else
   * undefined. The pool can be overdrawn because each connection finishes the request that it is reading, and
   * each new connection reads one.
   */
  checkOverdraft(memory: Share, bytes: number): ClientResponse | undefined {
    return bytes > SMALL_REQUEST_BYTES && memory.isOverdrawn ? busy(this.logLimit(memory)) : undefined;
  }

  /**
   * Logs a throttled warning that a request was rejected at a share's memory limit. Returns the message for
   * the client.
   */
  logLimit(share: Share): string {
    const message = share.describeLimit();
    this.#warnings.warn("client overloaded", `client port: request rejected: ${message}`);
    return message;
  }
}

/** Estimates the memory held by a pending request. */
export function estimateRequestBytes(request: ClientRequest): number {
  if (request.type === "PutManyRequest") {
    return REQUEST_OVERHEAD_BYTES * request.entries.length + countPutBytes(request);
  }
  if (request.type === "SubmitRequest") return REQUEST_OVERHEAD_BYTES + request.command.length;
  if ("query" in request) return REQUEST_OVERHEAD_BYTES + request.query.length;
  const keyBytes = "key" in request ? request.key.length : 0;
  const valueBytes = "value" in request ? request.value.length : 0;
  return REQUEST_OVERHEAD_BYTES + keyBytes + valueBytes;
}

const BUSY_RETRY_MS = 100;

export function busy(message: string, reason = ""): ClientResponse {
  return { ...createRejection("busy", message, reason), retryAfterMs: BUSY_RETRY_MS };
}

export function createRejection(code: ErrorResponse["code"], message: string, reason = ""): ErrorResponse {
  return createErrorResponse(code, message, { reason });
}
