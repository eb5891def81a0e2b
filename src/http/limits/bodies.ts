/**
 * Reads the request bodies of clients, with limits for their memory and their time. A request counts from its first byte
 * until it is answered: while no leader is there, thousands can come.
 *
 * @module
 */
import { ByteWriter } from "../../../packraft/mod.ts";
import { Refusal } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";

/** More than an atomic operation may have, so that the answer to a longer one can name the limit that it exceeds. */
const MAX_BODY_BYTES = 2_000_000;
/** This part of the room is for short bodies only: a few long ones that stall must not stop every get. */
const RESERVED_PART = 1 / 4;
const SHORT_BODY_BYTES = 4 * 1024;
/** What a request takes beside its body: in Deno's server, in this gateway and in its client. */
export const REQUEST_BYTES = 8 * 1024;
/** One timer checks all bodies, at this interval. A timer for each would cost more than a short body does. */
const SWEEP_MS = 5_000;
const MAX_SWEEPS = 4;

/** Counts what is made of a body, until the answer. Throws a {@linkcode Refusal} if there is no room for it. */
export type CountMore = (byteCount: number) => void;

/** A body that has not arrived completely. */
interface Coming {
  sweeps: number;
  readonly giveUp: (refusal: Refusal) => void;
}

export class BodyReader {
  readonly #clock: Clock;
  readonly #roomBytes: number;
  readonly #coming = new Set<Coming>();
  #bytesAtOnce = 0;
  #cancelSweep: (() => void) | undefined;

  /** @param roomBytes the limit for all requests together */
  constructor(clock: Clock, roomBytes: number) {
    this.#clock = clock;
    this.#roomBytes = roomBytes;
  }

  /** What the requests count now. */
  get bytes(): number {
    return this.#bytesAtOnce;
  }

  /** Reads the body, and counts the request until `answer` has its result. */
  async withBody<Answer>(
    request: Request,
    answer: (body: Uint8Array, countMore: CountMore) => Promise<Answer>,
  ): Promise<Answer> {
    const body = await this.#read(request);
    // Without a check: it has counted with at least as much until this moment.
    let byteCount = REQUEST_BYTES + body.length;
    this.#bytesAtOnce += byteCount;
    try {
      return await answer(body, (moreBytes) => {
        // Twice, so that a short set is still short with its copy and its one mutation.
        this.#take(moreBytes, moreBytes > 2 * SHORT_BODY_BYTES);
        byteCount += moreBytes;
      });
    } finally {
      this.#bytesAtOnce -= byteCount;
    }
  }

  #take(byteCount: number, isLong: boolean): void {
    if (this.#bytesAtOnce + byteCount > this.#roomBytes * (isLong ? 1 - RESERVED_PART : 1)) {
      throw new Refusal(
        "overloaded",
        "too much is sent to this node at once (limits.memory_bytes); nothing was done",
      );
    }
    this.#bytesAtOnce += byteCount;
  }

  #read(request: Request): Promise<Uint8Array> {
    // A header that comes twice reads as "5, 5". That is NaN, and with NaN in the sum no limit would ever hold again.
    const length = Number(request.headers.get("content-length") ?? NaN);
    const hasLength = length >= 0;
    // The size that the client gives, or else the greatest that a body can have.
    const bodyBytes = hasLength ? length : MAX_BODY_BYTES;
    if (bodyBytes > MAX_BODY_BYTES) throw tooLong();
    const byteCount = REQUEST_BYTES + bodyBytes;
    this.#take(byteCount, bodyBytes > SHORT_BODY_BYTES);
    this.#cancelSweep ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    return new Promise((resolve, reject) => {
      const coming = { sweeps: 0, giveUp: reject };
      this.#coming.add(coming);
      const end = () => {
        this.#bytesAtOnce -= byteCount;
        this.#coming.delete(coming);
      };
      (hasLength ? request.bytes() : bytesOf(request.body)).then((bytes) => {
        end();
        resolve(bytes);
      }, (error) => {
        end();
        reject(
          error instanceof Refusal
            ? error
            : new Refusal("badRequest", "the body broke off; nothing was done"),
        );
      });
    });
  }

  /** Stops reading. */
  close(): void {
    this.#cancelSweep?.();
  }

  #sweep(): void {
    for (const coming of this.#coming) {
      if (++coming.sweeps < MAX_SWEEPS) continue;
      const limitS = MAX_SWEEPS * SWEEP_MS / 1_000;
      coming.giveUp(new Refusal("tooSlow", `the body did not come within ${limitS} s; nothing was done`));
    }
    this.#cancelSweep = this.#coming.size === 0
      ? undefined
      : this.#clock.after(SWEEP_MS, () => this.#sweep());
  }
}

/** Copies each chunk at once: in Deno even a chunk of one byte keeps a buffer of 64 KiB. */
async function bytesOf(body: ReadableStream<Uint8Array<ArrayBuffer>> | null): Promise<Uint8Array> {
  const writer = new ByteWriter(SHORT_BODY_BYTES, MAX_BODY_BYTES);
  for await (const chunk of body ?? []) {
    if (writer.length + chunk.length > MAX_BODY_BYTES) throw tooLong();
    writer.raw(chunk);
  }
  // From here on only the length counts, and the buffer may be twice as long.
  return writer.view().slice();
}

function tooLong(): Refusal {
  return new Refusal("tooLong", `the body has more than ${MAX_BODY_BYTES} bytes; nothing was done`);
}
