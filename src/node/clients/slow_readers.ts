/**
 * Limits the old data that slow readers make a node keep. A long answer shows one moment, so what is overwritten while
 * it is read has to stay. Fifty readers that began at fifty moments would keep fifty copies of the data.
 *
 * Together they may keep one copy, as a snapshot does, and a share of the memory limit. Beyond that the oldest is
 * closed. The last one never is: else a large and busy store could not be exported.
 *
 * @module
 */
import { estimateOf, type StateMachine } from "../../state_machine/mod.ts";
import type { Timers } from "../platform.ts";

/** Writes add a few megabytes at most in this time. */
const CHECK_MS = 50;

export interface LongReadersOptions<Reader> {
  readonly machine: Pick<StateMachine, "surplusBytes">;
  readonly shareBytes: number;
  readonly timers: Pick<Timers, "after">;
  /** Ends the answers of a reader. */
  readonly close: (reader: Reader, why: string) => void;
}

export class LongReaders<Reader> {
  readonly #options: LongReadersOptions<Reader>;
  /** Those in the middle of an answer, the one that began first at the front. */
  readonly #readers = new Set<Reader>();
  #cancelCheck: (() => void) | undefined;

  constructor(options: LongReadersOptions<Reader>) {
    this.#options = options;
  }

  /** A reader has got a part of an answer. If it has got one before, it keeps its place. */
  add(reader: Reader): void {
    this.#readers.add(reader);
    this.#scheduleCheck();
  }

  /** Its answer is over. */
  delete(reader: Reader): void {
    this.#readers.delete(reader);
    if (this.#readers.size > 1) return;
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  #scheduleCheck(): void {
    if (this.#readers.size > 1) {
      this.#cancelCheck ??= this.#options.timers.after(CHECK_MS, () => this.#check());
    }
  }

  #check(): void {
    this.#cancelCheck = undefined;
    const { machine, shareBytes, close } = this.#options;
    for (const reader of this.#readers) {
      const surplusBytes = estimateOf(machine, "surplusBytes");
      if (surplusBytes <= shareBytes || this.#readers.size === 1) break;
      this.#readers.delete(reader);
      close(
        reader,
        `slow readers kept ${surplusBytes} B of old data beyond one copy, and may keep ${shareBytes} (limits.memory_bytes)`,
      );
    }
    this.#scheduleCheck();
  }
}
