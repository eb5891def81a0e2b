/**
 * A client's platform whose clock goes when it is told to.
 */
import {
  type ByteStream,
  type ClientPlatform,
  denoPlatform,
  type ServerAddress,
} from "../../src/client/mod.ts";

/** A clock that goes when it is told to. */
export class FakeTime implements ClientPlatform {
  #nowMs = 0;
  readonly #timers = new Set<{ atMs: number; run: () => void }>();

  now = () => this.#nowMs;
  random = () => 0;

  /** No network, unless a test brings one. */
  connect(_address: ServerAddress, _signal: AbortSignal): Promise<ByteStream> {
    return Promise.reject(new Error("no network"));
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.#nowMs + delayMs, run };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  /** Time passes, and no timer has rung yet. */
  standStill(ms: number): void {
    this.#nowMs += ms;
  }

  async pass(ms: number): Promise<void> {
    this.#nowMs += ms;
    for (const timer of [...this.#timers].filter(({ atMs }) => atMs <= this.#nowMs)) {
      this.#timers.delete(timer);
      timer.run();
    }
    await new Promise((resolve) => setTimeout(resolve));
  }
}

/** The same with real sockets: however busy the machine is, nothing takes too long unless the test says so. */
export class SocketTime extends FakeTime {
  override connect = denoPlatform().connect;
}

/**
 * Real sockets, and a clock that stands still while a connection is open or being made. So an answer is never late, and
 * the wait for an address that refuses takes no time.
 */
export class PatientTime extends FakeTime {
  #connectionCount = 0;

  override async connect(address: ServerAddress, signal: AbortSignal): Promise<ByteStream> {
    this.#connectionCount++;
    let isOpen = true;
    const release = () => {
      if (isOpen) this.#connectionCount--;
      isOpen = false;
    };
    try {
      const stream = await denoPlatform().connect(address, signal);
      const close = () => {
        release();
        stream.close();
      };
      return { read: (buffer) => stream.read(buffer), write: (bytes) => stream.write(bytes), close };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Lets the clock go until the work is done. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    const ticking = setInterval(() => this.#connectionCount === 0 && this.pass(50), 1);
    return await work.finally(() => clearInterval(ticking));
  }
}
