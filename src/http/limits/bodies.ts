/**
 * Reads request bodies under a memory budget and a timeout. A request is charged from its first byte until
 * its response is ready, because thousands can pile up while there is no leader.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";

/** Well above the atomic operation limits, so that most oversized writes get the more specific error. */
const MAX_BODY_BYTES = 2_000_000;
/** Fraction of the budget reserved for small bodies, so that a few stalled uploads cannot block every get. */
const RESERVED_FRACTION = 1 / 4;
const SMALL_BODY_BYTES = 4 * 1024;
/** Fixed overhead per request in Deno's server, the gateway and its client. */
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

  /** Reads the body and keeps the request charged until `handle` settles. Without `request`, the body is empty. */
  async withBody<Result>(
    request: Request | undefined,
    handle: (body: Uint8Array, chargeBytes: ChargeBytes) => Promise<Result>,
  ): Promise<Result> {
    const body = request === undefined ? new Uint8Array() : await this.#read(request);
    let byteCount = REQUEST_BYTES + body.length;
    if (request === undefined) this.#charge(byteCount, false);
    else this.#usedBytes += byteCount; // at least this much was charged while the body was being read
    try {
      return await handle(body, (moreBytes) => {
        // Doubled so that a small set still counts as small with its copy and its one mutation.
        this.#charge(moreBytes, moreBytes > 2 * SMALL_BODY_BYTES);
        byteCount += moreBytes;
      });
    } finally {
      this.#usedBytes -= byteCount;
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

  #read(request: Request): Promise<Uint8Array> {
    // A duplicated header reads as "5, 5", which is NaN. Adding NaN to the total would disable the limit
    // permanently.
    const length = Number(request.headers.get("content-length") ?? NaN);
    const hasLength = length >= 0;
    const bodyBytes = hasLength ? length : MAX_BODY_BYTES;
    if (bodyBytes > MAX_BODY_BYTES) throw tooLong();
    const byteCount = REQUEST_BYTES + bodyBytes;
    this.#charge(byteCount, bodyBytes > SMALL_BODY_BYTES);
    this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    return new Promise((resolve, reject) => {
      const pending = { sweeps: 0, abort: reject };
      this.#pending.add(pending);
      const release = () => {
        this.#usedBytes -= byteCount;
        this.#pending.delete(pending);
      };
      (hasLength ? request.bytes() : readAll(request.body)).then((bytes) => {
        release();
        resolve(bytes);
      }, (error) => {
        release();
        reject(
          error instanceof HttpError
            ? error
            : new HttpError("badRequest", "incomplete request body; request not applied"),
        );
      });
    });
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

/** Copies each chunk immediately: in Deno even a one-byte chunk retains a 64 KiB buffer. */
async function readAll(body: ReadableStream<Uint8Array<ArrayBuffer>> | null): Promise<Uint8Array> {
  const writer = new ByteWriter(SMALL_BODY_BYTES, MAX_BODY_BYTES);
  for await (const chunk of body ?? []) {
    if (writer.length + chunk.length > MAX_BODY_BYTES) throw tooLong();
    writer.raw(chunk);
  }
  // Trim the buffer, which may be twice the length that is charged from here on.
  return writer.view().slice();
}

function tooLong(): HttpError {
  return new HttpError("tooLong", `request body exceeds ${MAX_BODY_BYTES} bytes; request not applied`);
}
