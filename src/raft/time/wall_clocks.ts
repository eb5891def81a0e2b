/**
 * Estimates each node's wall clock from the readings in its messages.
 *
 * A reading is out of date by however long its message took. Suppose that a leader stalls from 12:00:00 to
 * 12:00:01, and then finds responses that say 12:00:00 in its sockets. If it logged that time, a job that it
 * enqueues next, with a delay of 2 s, would run after 1 s. A delay can only make a clock look slow, so the
 * estimate comes from the recent reading that is furthest ahead: here, one from before the stall, plus the
 * second that has passed since.
 *
 * @module
 */
import type { NodeId } from "../types.ts";

/** The local time since startup. */
interface LocalTime {
  /** The time since startup, including process stalls, during which the other nodes' clocks keep running. */
  readonly uptimeMs: number;
  /**
   * The time since startup, excluding long process stalls. Readings age by this clock, because no new ones
   * can arrive in a stall.
   */
  readonly runningMs: number;
}

interface Reading {
  readonly wallMs: number;
  /** `wallMs` minus `uptimeMs` on arrival. */
  readonly offsetMs: number;
  /** `runningMs` on arrival. */
  readonly receivedMs: number;
}

export class WallClocks {
  readonly #local: LocalTime;
  /**
   * The recent wall-clock readings of each node, oldest first. Each reading has a smaller offset than the one
   * before it, and becomes the basis of the estimate when that one expires.
   */
  readonly #readings = new Map<NodeId, Reading[]>();

  constructor(local: LocalTime) {
    this.#local = local;
  }

  record(node: NodeId, wallMs: number, maxAgeMs: number): void {
    const { uptimeMs, runningMs } = this.#local;
    const reading = { wallMs, offsetMs: wallMs - uptimeMs, receivedMs: runningMs };
    const readings = this.#readings.getOrInsert(node, []);
    while (readings.length > 0 && !this.#isValid(readings[0]!, maxAgeMs)) readings.shift();
    while (readings.length > 0 && supersedes(reading, readings.at(-1)!)) readings.pop();
    readings.push(reading);
  }

  /**
   * Estimates the current time on `node`'s wall clock. Returns -Infinity if there was no reading in the last
   * `maxAgeMs`.
   */
  estimateMs(node: NodeId, maxAgeMs: number): number {
    const best = this.#readings.get(node)?.find((reading) => this.#isValid(reading, maxAgeMs));
    return best === undefined ? -Infinity : this.#local.uptimeMs + best.offsetMs;
  }

  /**
   * Returns `node`'s last wall-clock reading as it was received, without adjusting for its age, or 0 if there
   * is none.
   */
  latestMs(node: NodeId): number {
    return this.#readings.get(node)?.at(-1)?.wallMs ?? 0;
  }

  #isValid({ receivedMs }: Reading, maxAgeMs: number): boolean {
    return this.#local.runningMs - receivedMs <= maxAgeMs;
  }
}

function supersedes(newer: Reading, older: Reading): boolean {
  const wasSetBack = newer.wallMs < older.wallMs;
  return wasSetBack || newer.offsetMs >= older.offsetMs;
}
