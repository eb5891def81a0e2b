/**
 * Batches the puts of one event loop iteration into one frame, to amortize the envelope, checksum, timeout
 * and response.
 *
 * A batch gets one attempt, at the known leader. Puts that fail continue individually with the same sequence
 * numbers, so retries, redirects and errors need no batch handling.
 *
 * @module
 */
import {
  MAX_PUT_BYTES_PER_MESSAGE,
  MAX_PUTS_PER_MESSAGE,
  type PutManyRequest,
  type PutRequest,
} from "../../../packraft/mod.ts";
import type { CallLimits } from "../routing/call_limits.ts";
import type { Outcome } from "../transport/connection.ts";

export class PutBatch<Handler> {
  readonly limits: CallLimits;
  readonly #first: PutRequest;
  readonly #puts: PutRequest[];
  readonly #handlers: Handler[];
  #bytes: number;

  constructor(put: PutRequest, limits: CallLimits, handler: Handler) {
    this.limits = limits;
    this.#first = put;
    this.#puts = [put];
    this.#handlers = [handler];
    this.#bytes = put.key.length + put.value.length;
  }

  get size(): number {
    return this.#puts.length;
  }

  get firstHandler(): Handler {
    return this.#handlers[0] as Handler;
  }

  get request(): PutManyRequest {
    const { clientId, sequence, acknowledgedUpTo } = this.#first;
    return { type: "PutManyRequest", clientId, sequence, acknowledgedUpTo, entries: this.#puts };
  }

  /**
   * Adds a put if it has the session's next sequence number and the same limits, and fits. Returns whether it
   * did.
   */
  add(put: PutRequest, limits: CallLimits, handler: Handler): boolean {
    const bytes = this.#bytes + put.key.length + put.value.length;
    const isNext = put.clientId === this.#first.clientId && put.sequence === this.#first.sequence + this.size;
    const fits = this.size < MAX_PUTS_PER_MESSAGE && bytes <= MAX_PUT_BYTES_PER_MESSAGE;
    if (!isNext || !fits || limits !== this.limits) return false;
    this.#puts.push(put);
    this.#handlers.push(handler);
    this.#bytes = bytes;
    return true;
  }

  forEach(visit: (put: PutRequest, handler: Handler, position: number) => void): void {
    this.#puts.forEach((put, position) => visit(put, this.#handlers[position] as Handler, position));
  }

  /**
   * Extracts the outcome of the put at `position` from the outcome of the whole batch. Undefined if that put
   * was not applied, and must be resent alone to learn why.
   */
  outcomeAt(position: number, outcome: Outcome): Outcome | undefined {
    if (outcome.kind !== "responded") return outcome;
    const response = outcome.responses[0];
    if (response?.type === "PutManyResponse" && response.indexes.length === this.size) {
      const index = response.indexes[position] ?? 0;
      return index === 0 ? undefined : { kind: "responded", responses: [{ type: "PutResponse", index }] };
    }
    // After "forbidden", resend each put alone, so that one forbidden key does not fail the other puts.
    if (response?.type === "ErrorResponse") return response.code === "forbidden" ? undefined : outcome;
    if (response?.type === "RedirectResponse") return outcome;
    return { kind: "noResponse", reason: `${response?.type} does not match the batch` };
  }
}
