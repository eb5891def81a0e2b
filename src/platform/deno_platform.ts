/**
 * The Deno implementation of {@linkcode Platform}.
 *
 * @module
 */
import type { ConnectCallbacks, Platform, Traffic } from "../runtime/mod.ts";
import { callDisk, DenoFileSystem } from "./fs/deno_file_system.ts";
import { connectTo, type Dialer } from "./net/connecting.ts";
import { HostNames, systemLookup } from "./net/host_names.ts";
import { after, onBacklog, waitForPoll } from "./timers.ts";

/**
 * The largest decrease in the offset between the wall clock and `performance.now()` that counts as jitter
 * rather than as a backward step. `Date.now()` has millisecond resolution, so the offset jitters by 1 ms.
 */
const TOLERANCE_MS = 2;

const SETTLED = Promise.resolve();

export class DenoPlatform implements Platform {
  readonly files = new DenoFileSystem();
  readonly callDisk = callDisk;
  /** Total over all outbound connections. */
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  readonly #monotonicClock = new MonotonicClock(() => performance.now(), Date.now);
  readonly #names = new HostNames(systemLookup, () => performance.now());
  readonly #dial: Dialer | undefined;

  /** @param dial opens connections; defaults to plaintext TCP */
  constructor(dial?: Dialer) {
    this.#dial = dial;
  }

  now(): number {
    return performance.now();
  }

  monotonicNow(): number {
    return this.#monotonicClock.nowMs;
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

  afterPoll(run: () => void, isBusy: boolean): void {
    void waitForPoll(isBusy).then(run);
  }

  onBacklog(listener: (durationMs: number) => void): () => void {
    return onBacklog(listener);
  }

  soon(run: () => void): void {
    SETTLED.then(run); // cheaper than `queueMicrotask`, which calls into the runtime
  }

  connect(host: string, port: number, { onConnect, onError }: ConnectCallbacks): () => void {
    const attempt = new AbortController();
    connectTo(this.#names, host, port, attempt.signal, this.traffic, this.#dial).then((stream) => {
      if (attempt.signal.aborted) stream.close();
      else onConnect(stream);
    }, (error) => {
      if (!attempt.signal.aborted) onError(error instanceof Error ? error : new Error(String(error)));
    });
    return () => attempt.abort();
  }
}

/**
 * A monotonic clock that keeps advancing while the host is suspended. `performance.now()` stops during
 * suspend on Linux and macOS, and the wall clock can be stepped, so this tracks the offset between the two.
 *
 * An increase means either a suspend or a forward step. They are indistinguishable, so both count as
 * suspended time; at worst, staleness is overestimated until the leader's next response. A decrease is a
 * backward step and is ignored.
 */
export class MonotonicClock {
  readonly #runningMs: () => number;
  readonly #wallMs: () => number;
  /** Largest wall-clock offset since the last backward step. */
  #offsetMs: number;
  #suspendedMs = 0;

  /** @param runningMs a clock that never decreases */
  constructor(runningMs: () => number, wallMs: () => number) {
    this.#runningMs = runningMs;
    this.#wallMs = wallMs;
    this.#offsetMs = wallMs() - runningMs();
  }

  get nowMs(): number {
    const runningMs = this.#runningMs();
    const offsetMs = this.#wallMs() - runningMs;
    if (offsetMs > this.#offsetMs) {
      this.#suspendedMs += offsetMs - this.#offsetMs;
      this.#offsetMs = offsetMs;
    } else if (offsetMs < this.#offsetMs - TOLERANCE_MS) {
      this.#offsetMs = offsetMs;
    }
    return runningMs + this.#suspendedMs;
  }
}
