/**
 * Detects jumps of the replicated wall-clock time by comparing it with elapsed time as entries are applied.
 *
 * @module
 */
import type { LoggedTime } from "../state_machine/mod.ts";
import type { LogPosition } from "../raft/mod.ts";
import { formatClockOffset } from "./durations.ts";

const MIN_JUMP_MS = 60_000;
/**
 * The fraction of the elapsed time by which the wall clock may drift without counting towards a jump. Elapsed
 * time excludes process stalls, so it falls behind slowly, and over idle weeks that must not add up to a
 * jump.
 */
const MAX_DRIFT_RATIO = 0.01;
/** How long a clock jump stays among the status warnings, which `drafty explain` shows. */
const WARNING_MS = 24 * 3_600_000;

/** The entry at `index` set the wall-clock time to `toMs` where `fromMs` was expected. */
export interface ClockJump {
  readonly kind: "clockJump";
  readonly direction: "forward" | "back";
  readonly index: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Whether two wall-clock times taken `passedMs` apart show a large jump. A time of 0 is unknown. */
export function isClockJump(beforeMs: number, afterMs: number, passedMs: number): boolean {
  if (beforeMs === 0 || afterMs === 0) return false;
  return Math.abs(afterMs - beforeMs - passedMs) >= MIN_JUMP_MS + passedMs * MAX_DRIFT_RATIO;
}

export function formatClockJump({ direction, index, fromMs, toMs }: ClockJump): string {
  const size = formatClockOffset(Math.abs(toMs - fromMs));
  return `the cluster's wall-clock time jumped ${direction} by ${size} at entry ${index}; ` +
    "check the nodes' clocks: keys expire early while the time is ahead, and late while it is behind";
}

export class ClockJumpDetector {
  #previous: LoggedTime;
  #previousTerm = 0;
  /** The latest jump in each direction, so that a correction does not hide the jump that it corrects. */
  readonly #latest = new Map<string, { jump: ClockJump; elapsedMs: number; detectedMs: number }>();

  constructor(time: LoggedTime) {
    this.#previous = time;
  }

  /** Takes the time after an entry was applied, and returns the jump that the entry caused, if any. */
  observe({ index, term }: LogPosition, time: LoggedTime, nowMs: number): ClockJump | undefined {
    const previous = this.#previous;
    if (time.timeMs === previous.timeMs) return undefined;
    const isNewTerm = term !== this.#previousTerm;
    this.#previous = time;
    this.#previousTerm = term;
    const passedMs = time.elapsedMs - previous.elapsedMs;
    if (!isClockJump(previous.timeMs, time.timeMs, passedMs)) return undefined;
    const fromMs = previous.timeMs + passedMs;
    const direction = time.timeMs > fromMs ? "forward" : "back";
    // Don't report a forward jump at the start of a new term. It is indistinguishable from a period in which
    // the cluster was down.
    if (isNewTerm && direction === "forward") return undefined;
    const jump: ClockJump = { kind: "clockJump", direction, index, fromMs, toMs: time.timeMs };
    this.#latest.set(direction, { jump, elapsedMs: time.elapsedMs, detectedMs: nowMs });
    return jump;
  }

  /**
   * Returns a warning for each recent jump, oldest first. A jump ages by the log's elapsed time, which
   * matters for jumps found during log replay, and also by `nowMs`, which matters in an idle cluster.
   */
  warnings(nowMs: number): string[] {
    return [...this.#latest.values()]
      .filter(({ elapsedMs, detectedMs }) =>
        Math.max(this.#previous.elapsedMs - elapsedMs, nowMs - detectedMs) < WARNING_MS
      )
      .sort((a, b) => a.jump.index - b.jump.index)
      .map(({ jump }) => formatClockJump(jump));
  }
}
