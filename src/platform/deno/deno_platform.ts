/**
 * This machine as the {@linkcode Platform} of a node.
 *
 * @module
 */
import type { Traffic } from "../../observability/metrics/mod.ts";
import type { Connecting, Platform } from "../../node/platform.ts";
import { connectTo, type Open } from "./net/connecting.ts";
import { DenoFileSystem } from "./fs/deno_file_system.ts";
import { HostNames, systemLookup } from "./net/host_names.ts";
import { SteadyClock } from "./monotonic_clock.ts";
import { after } from "./timers.ts";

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
