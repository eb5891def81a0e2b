/**
 * Limits how much work of one kind all connections together do in one turn of the event loop.
 *
 * A socket that takes a piece at once lets the next piece follow at once. So a reader of 30 MB, or hundreds of senders,
 * would delay a leader's heartbeats until all is done. When the budget of a turn is used up, the rest waits for the
 * next real turn, in which the runtime reads sockets and fires timers.
 *
 * A budget counts bytes, and the time of the work that it is shown. Bytes alone say too little: code that runs for the
 * first time, or memory that is new to the process, takes ten times as long. A crowd brings both.
 *
 * Those who wait are served in order. Little work has a line of its own, so that a client with one request does not
 * wait for hundreds that have thousands each.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";
import type { Timers } from "../platform.ts";

/** A turn has several budgets and a sync, and should end within 10 ms. */
const MAX_WORK_MS = 2;
/** Long work looks at the clock after this part of the bytes. */
const BYTES_PER_LOOK = 1 / 64;

export class TurnBudget {
  readonly #maxBytes: number;
  readonly #timers: Pick<Timers, "now" | "after">;
  readonly #pauseMs: number;
  #bytes = 0;
  #workedMs = 0;
  /** When the clock was last read during the present work; undefined between works. */
  #lookedMs: number | undefined;
  #lookAtBytes = 0;
  readonly #shortLine = new Fifo<() => void>();
  readonly #longLine = new Fifo<() => void>();
  #isShortFirst = false;
  #isRenewalDue = false;

  /**
   * At least `pauseMs` pass before the budget is renewed. This leaves time for the rest of the node and of the machine.
   */
  constructor(maxBytes: number, timers: Pick<Timers, "now" | "after">, pauseMs = 0) {
    this.#maxBytes = maxBytes;
    this.#timers = timers;
    this.#pauseMs = pauseMs;
  }

  get hasRoom(): boolean {
    return this.#bytes < this.#maxBytes && this.#workedMs < MAX_WORK_MS;
  }

  /** Looks at the clock first: for work that takes time and makes few bytes. */
  readonly hasRoomNow = (): boolean => {
    this.#countTime();
    return this.hasRoom;
  };

  /**
   * Calls `run` in a later turn. Call this only if there is no room.
   *
   * @param isShort whether little work waits
   */
  whenRoom(run: () => void, isShort = false): void {
    (isShort ? this.#shortLine : this.#longLine).push(run);
  }

  /** Subtracts work that was done. */
  spend(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= this.#lookAtBytes) this.#countTime();
    this.#maybeRenewLater();
  }

  /** Does some work, and subtracts its time. `hasRoom` follows that time while the work calls `spend`. */
  during(work: () => void): void {
    if (this.#lookedMs !== undefined) return work();
    this.#lookedMs = this.#timers.now();
    this.#lookAtBytes = this.#bytes + this.#maxBytes * BYTES_PER_LOOK;
    try {
      work();
    } finally {
      this.#countTime();
      this.#lookedMs = undefined;
      this.#maybeRenewLater();
    }
  }

  #countTime(): void {
    if (this.#lookedMs === undefined) return;
    const nowMs = this.#timers.now();
    this.#workedMs += nowMs - this.#lookedMs;
    this.#lookedMs = nowMs;
    this.#lookAtBytes = this.#bytes + this.#maxBytes * BYTES_PER_LOOK;
  }

  /** The first half may be spent over several turns: a timer for each would cost a node a twentieth of its time. */
  #maybeRenewLater(): void {
    if (this.#isRenewalDue || (this.#bytes < this.#maxBytes / 2 && this.#workedMs < MAX_WORK_MS / 2)) return;
    this.#isRenewalDue = true;
    // This must be a timer and no task of the same turn: the event loop looks at its sockets only when it comes to
    // rest (`src/platform/deno/timers.ts`).
    this.#timers.after(this.#pauseMs, this.#renew);
  }

  readonly #renew = (): void => {
    this.#isRenewalDue = false;
    this.#bytes = this.#workedMs = 0;
    // The lines begin in turns, or the short one could keep the long one waiting for ever.
    this.#isShortFirst = !this.#isShortFirst;
    const [first, second] = this.#isShortFirst
      ? [this.#shortLine, this.#longLine]
      : [this.#longLine, this.#shortLine];
    while (this.hasRoom) {
      const run = first.shift() ?? second.shift();
      if (run === undefined) return;
      this.during(run);
    }
  };
}
