/**
 * Reads request bodies under a memory budget and a timeout. A request is charged from its first byte until
 * its response is ready, because thousands can pile up while there is no leader.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import type { Clock } from "../gateway/clock.ts";
import { HttpError } from "../http_error.ts";
import type { HttpRequest } from "../message.ts";

/** Well above the atomic operation limits, so that most oversized writes get the more specific error. */
const MAX_BODY_BYTES = 2_000_000;
/** Fraction of the budget reserved for small bodies, so that a few stalled uploads cannot block every get. */
const RESERVED_FRACTION = 1 / 4;
const SMALL_BODY_BYTES = 4 * 1024;
/** Fixed overhead per request in the gateway and its client. */
export const REQUEST_BYTES = 8 * 1024;
/**
 * One timer checks all bodies at this interval. A timer per body would cost more than reading a small one.
 */
const SWEEP_MS = 5_000;
const MAX_SWEEPS = 4;

/** Charges extra memory to the current request. Throws an {@linkcode HttpError} if that exceeds the budget. */
export type ChargeBytes = (byteCount: number) => void;

/** A partially received body. */
interface PendingBody {
  sweeps: number;
  readonly abort: (rejection: HttpError) => void;
}

export class BodyReader {
  readonly #clock: Clock;
  readonly #budgetBytes: number;
  readonly #pending = new Set<PendingBody>();
  #usedBytes = 0;
  #cancelSweep: (() => void) | undefined;

  /** @param budgetBytes combined limit for all requests */
  constructor(clock: Clock, budgetBytes: number) {
    this.#clock = clock;
    this.#budgetBytes = budgetBytes;
  }

  /** Bytes currently charged. */
  get bytes(): number {
    return this.#usedBytes;
  }

  /** Reads the body and calls `handle` within the event loop budget. The request is charged until that settles. */
  async withBody<Result>(
    request: HttpRequest,
    handle: (body: Uint8Array, chargeBytes: ChargeBytes) => Promise<Result>,
    maxBytes = MAX_BODY_BYTES,
  ): Promise<Result> {
    let chargedBytes = 0;
    let isReleased = false;
    let pending: PendingBody;
    const charge = (byteCount: number, isLarge: boolean) => {
      if (isReleased) return;
      this.#charge(byteCount, isLarge);
      chargedBytes += byteCount;
    };
    try {
      const body = await new Promise<Uint8Array>((resolve, reject) => {
        this.#pending.add(pending = { sweeps: 0, abort: reject });
        this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
        readBody(request, maxBytes, (bodyBytes) => {
          charge(REQUEST_BYTES + bodyBytes - chargedBytes, bodyBytes > SMALL_BODY_BYTES);
        }).then(resolve, reject);
      });
      this.#pending.delete(pending!);
      // Doubled so that a small set still counts as small with its copy and its one mutation.
      const chargeBytes = (byteCount: number) => charge(byteCount, byteCount > 2 * SMALL_BODY_BYTES);
      return await new Promise<Result>((resolve, reject) => {
        request.connection.runInBudget(() => {
          // The client will resend a write whose connection has closed.
          try {
            if (request.isClosed) throw new HttpError("notDone", "the request was cancelled and not applied");
            handle(body, chargeBytes).then(resolve, reject);
          } catch (error) {
            reject(error);
          }
        });
      });
    } finally {
      isReleased = true;
      this.#pending.delete(pending!);
      this.#usedBytes -= chargedBytes;
    }
  }

  #charge(byteCount: number, isLarge: boolean): void {
    if (this.#usedBytes + byteCount > this.#budgetBytes * (isLarge ? 1 - RESERVED_FRACTION : 1)) {
      throw new HttpError(
        "overloaded",
        "too much request data in flight on this node (limits.memory_bytes); request not applied",
      );
    }
    this.#usedBytes += byteCount;
  }

  /** Stops the timeout timer. */
  close(): void {
    this.#cancelSweep?.();
  }

  #sweep(): void {
    for (const pending of this.#pending) {
      if (++pending.sweeps < MAX_SWEEPS) continue;
      const timeoutSeconds = MAX_SWEEPS * SWEEP_MS / 1_000;
      pending.abort(
        new HttpError("tooSlow", `request body not received within ${timeoutSeconds} s; request not applied`),
      );
    }
    this.#cancelSweep = this.#pending.size === 0
      ? undefined
      : this.#clock.after(SWEEP_MS, () => this.#sweep());
  }
}

/**
 * Reads a whole body, without a timeout.
 *
 * @param reserve called with the declared length, or else with the length so far; throws to reject the request
 */
export async function readBody(
  request: HttpRequest,
  maxBytes: number,
  reserve?: (bodyBytes: number) => void,
): Promise<Uint8Array> {
  const { contentLength } = request;
  const admit = (bodyBytes: number) => {
    if (bodyBytes > maxBytes) {
      throw new HttpError("tooLong", `request body exceeds ${maxBytes} bytes; request not applied`);
    }
    reserve?.(bodyBytes);
  };
  admit(contentLength ?? 0);
  const writer = new ByteWriter(contentLength ?? 0);
  for (let chunk = await request.read(); chunk !== undefined; chunk = await request.read()) {
    if (contentLength === undefined) admit(writer.length + chunk.length);
    if (writer.length === 0 && request.isFullyRead) return chunk;
    writer.raw(chunk);
  }
  // Trim the buffer, which may be twice the length that is charged.
  return writer.capacity === writer.length ? writer.view() : writer.finish();
}
