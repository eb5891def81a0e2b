/**
 * Limits the old data pinned by slow readers. A streaming response reads from a point-in-time view, so values
 * overwritten in the meantime must be retained. Fifty readers could pin fifty copies of the data.
 *
 * Together, readers may pin one full copy (as a snapshot does) plus one memory pool. Beyond that, the oldest
 * of the token with the most is disconnected. The last reader is exempt, so that a large, busy store can still be
 * exported.
 *
 * @module
 */
import { readEstimate, type StateMachine } from "../../state_machine/mod.ts";
import { selectGreediest, type Timers } from "../../runtime/mod.ts";

/** Writes add at most a few megabytes per interval. */
const CHECK_INTERVAL_MS = 50;

export interface SlowReadersOptions<Reader> {
  readonly machine: Pick<StateMachine, "retainedBytes">;
  readonly limitBytes: number;
  readonly timers: Pick<Timers, "after">;
  readonly getToken?: (reader: Reader) => string;
  readonly close: (reader: Reader, reason: string) => void;
}

export class SlowReaders<Reader> {
  readonly #options: SlowReadersOptions<Reader>;
  /** Active readers, oldest first. */
  readonly #readers = new Set<Reader>();
  #cancelCheck: (() => void) | undefined;

  constructor(options: SlowReadersOptions<Reader>) {
    this.#options = options;
  }

  /** Registers a reader. One that is already registered keeps its position. */
  add(reader: Reader): void {
    this.#readers.add(reader);
    this.#scheduleCheck();
  }

  delete(reader: Reader): void {
    this.#readers.delete(reader);
    if (this.#readers.size > 1) return;
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  #scheduleCheck(): void {
    if (this.#readers.size > 1) {
      this.#cancelCheck ??= this.#options.timers.after(CHECK_INTERVAL_MS, () => this.#check());
    }
  }

  #check(): void {
    this.#cancelCheck = undefined;
    const { machine, limitBytes, close, getToken = () => "" } = this.#options;
    while (this.#readers.size > 1) {
      const retainedBytes = readEstimate(machine, "retainedBytes");
      if (retainedBytes <= limitBytes) break;
      const reader = selectGreediest(this.#readers, getToken)[0]!;
      this.#readers.delete(reader);
      close(
        reader,
        `slow readers pinned ${retainedBytes} B of old data beyond one full copy, ` +
          `limit is ${limitBytes} B (limits.memory_bytes)`,
      );
    }
    this.#scheduleCheck();
  }
}
