/**
 * This machine as the {@linkcode Platform} of a node.
 *
 * @module
 */
import type { Connecting, Platform } from "../../node/mod.ts";
import type { Traffic } from "../../observability/metrics/mod.ts";
import { DenoFileSystem } from "./fs/deno_file_system.ts";
import { connectTo, type Open } from "./net/connecting.ts";
import { HostNames, systemLookup } from "./net/host_names.ts";
import { after } from "./timers.ts";

/** `Date.now()` gives whole milliseconds, so the difference varies by one without any sleep. */
const TOLERANCE_MS = 2;

const SETTLED = Promise.resolve();

export class DenoPlatform implements Platform {
  readonly files = new DenoFileSystem();
  /** Of all connections that this node has opened. */
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  readonly #steadyClock = new SteadyClock(() => performance.now(), Date.now);
  readonly #names = new HostNames(systemLookup, () => performance.now());
  readonly #open: Open | undefined;

  /** @param open opens connections; by default without TLS */
  constructor(open?: Open) {
    this.#open = open;
  }

  now(): number {
    return performance.now();
  }

  steadyNow(): number {
    return this.#steadyClock.nowMs;
  }

  wallNow(): number {
    return Date.now();
  }

  random(): number {
    return Math.random();
  }

  randomBytes(count: number): Uint8Array<ArrayBuffer> {
    return crypto.getRandomValues(new Uint8Array(count));
  }

  after(delayMs: number, run: () => void): () => void {
    return after(delayMs, run);
  }

  soon(run: () => void): void {
    SETTLED.then(run); // `queueMicrotask` does the same by a call into the runtime
  }

  connect(host: string, port: number, { opened, failed }: Connecting): () => void {
    const attempt = new AbortController();
    connectTo(this.#names, host, port, attempt.signal, this.traffic, this.#open).then((stream) => {
      if (attempt.signal.aborted) stream.close();
      else opened(stream);
    }, (error) => {
      if (!attempt.signal.aborted) failed(error instanceof Error ? error : new Error(String(error)));
    });
    return () => attempt.abort();
  }
}

/**
 * A clock that continues while the machine sleeps. It combines two clocks that each lack something: `performance.now()`
 * stands still with the machine (on Linux and macOS), and somebody may set the time of day.
 *
 * While the machine runs, the time of day is ahead of the other clock by a constant amount. If that amount grows, the
 * machine has slept or somebody has set the clock forward. Nobody can tell which, so it counts as sleep: ages then look
 * too large until the next answer of the leader. If the amount shrinks, somebody has set the clock back, and the steady
 * clock ignores that.
 */
export class SteadyClock {
  readonly #runningMs: () => number;
  readonly #timeOfDayMs: () => number;
  /** The greatest lead of the time of day since the clock was last set back. */
  #aheadMs: number;
  #sleptMs = 0;

  /** @param runningMs a clock that never goes back; `timeOfDayMs` may */
  constructor(runningMs: () => number, timeOfDayMs: () => number) {
    this.#runningMs = runningMs;
    this.#timeOfDayMs = timeOfDayMs;
    this.#aheadMs = timeOfDayMs() - runningMs();
  }

  get nowMs(): number {
    const runningMs = this.#runningMs();
    const aheadMs = this.#timeOfDayMs() - runningMs;
    if (aheadMs > this.#aheadMs) {
      this.#sleptMs += aheadMs - this.#aheadMs;
      this.#aheadMs = aheadMs;
    } else if (aheadMs < this.#aheadMs - TOLERANCE_MS) {
      this.#aheadMs = aheadMs;
    }
    return runningMs + this.#sleptMs;
  }
}
