/**
 * Keeps turns short. During a turn the node reads nothing and no timer rings: a leader that stands still for a few
 * hundred milliseconds loses its leadership.
 *
 * Work that can be split asks {@linkcode TurnWatch.isLong} and continues in the next turn. Long turns of other work are
 * counted and named, so that the log shows why a node is slow.
 *
 * @module
 */
import type { TroubleLog } from "../throttled_log.ts";

/** No turn should take longer. */
const LONG_MS = 10;
/** Work that can be split stops here. Its last piece comes on top, and a timer's turn may follow a socket's at once. */
const SPLIT_MS = 4;
/** The most work after a slow sync. With more, a disk that stalls for half an election timeout would depose a leader. */
const MAX_EXTRA_MS = 30;
/** The log shows turns of at least this length. On a busy machine any turn may take some ten milliseconds. */
const TOLD_MS = 100;

export class TurnWatch {
  readonly #trouble: TroubleLog;
  readonly #now: () => number;
  /** How many turns and other steps took long since the start. */
  longCount = 0;
  #beganMs = 0;
  #waitedMs = 0;
  #first = "";
  #count = 0;

  constructor(trouble: TroubleLog, now: () => number) {
    this.#trouble = trouble;
    this.#now = now;
  }

  /** A turn begins; `what` is its first input. */
  begin(what: string, nowMs = this.#now()): void {
    this.#beganMs = nowMs;
    this.#waitedMs = 0;
    this.#first = what;
    this.#count = 0;
  }

  /** The turn took in something more. */
  countInput(): void {
    this.#count++;
  }

  waitForDisk(sync: () => void): void {
    const beganMs = this.#now();
    sync();
    this.#waitedMs += this.#now() - beganMs;
  }

  /**
   * A turn may work for as long as it has waited for a slow disk, up to a limit. Otherwise each sync would use up
   * its turn, and the node would log entries faster than it applies them.
   */
  get isLong(): boolean {
    return this.#now() - this.#beganMs >
      Math.max(SPLIT_MS, this.#waitedMs + Math.min(this.#waitedMs, MAX_EXTRA_MS));
  }

  /** The turn is over. `luid` is called only if the turn was long: there are thousands of turns a second. */
  end(luid: () => string): void {
    const tookMs = this.#now() - this.#beganMs;
    if (tookMs <= LONG_MS) return;
    this.#noteLong(
      tookMs,
      luid(),
      this.#first + (this.#count > 1 ? ` and ${this.#count - 1} more` : ""),
      TOLD_MS,
    );
  }

  /**
   * Runs `step` outside a turn, where it stops everything else all the same. If it takes long, the log says that `who`
   * did `what`.
   */
  during<Result>(who: string, what: string, step: () => Result, toldMs = TOLD_MS): Result {
    const beganMs = this.#now();
    try {
      return step();
    } finally {
      const tookMs = this.#now() - beganMs;
      if (tookMs > LONG_MS) this.#noteLong(tookMs, who, what, toldMs);
    }
  }

  #noteLong(tookMs: number, who: string, what: string, toldMs: number): void {
    this.longCount++;
    if (tookMs <= toldMs) return;
    this.#trouble.say(
      "long turn",
      `${who} held up everything else for ${Math.round(tookMs)} ms, with ${what}; ` +
        `${this.longCount} turns took more than ${LONG_MS} ms since the start`,
    );
  }
}
