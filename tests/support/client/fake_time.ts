/** Client platforms with a fake clock. */
import {
  type ByteStream,
  type ClientPlatform,
  denoPlatform,
  type ServerAddress,
} from "../../../src/client/mod.ts";
import { ManualClock } from "../manual_clock.ts";

/** A manually advanced clock. */
export class FakeTime extends ManualClock implements ClientPlatform {
  random = () => 0;

  /** Fails unless a subclass provides a network. */
  connect(_address: ServerAddress, _signal: AbortSignal): Promise<ByteStream> {
    return Promise.reject(new Error("no network"));
  }

  /** Like `advance`, but also lets promise callbacks run. */
  async pass(ms: number): Promise<void> {
    this.advance(ms);
    await new Promise((resolve) => setTimeout(resolve));
  }
}

/** A fake clock with real sockets, so a busy host cannot cause spurious timeouts. */
export class SocketTime extends FakeTime {
  override connect = denoPlatform().connect;
}

const TICK_MS = 5;

/**
 * Real sockets with a clock that advances in small steps while a timer is pending. A process stall counts as
 * one step, so a short timeout cannot expire before a server in this process has had a chance to respond.
 */
export class TickingTime extends SocketTime {
  #isTicking = false;

  override after(delayMs: number, run: () => void): () => void {
    const cancel = super.after(delayMs, run);
    if (!this.#isTicking) void this.#tick();
    return cancel;
  }

  async #tick(): Promise<void> {
    this.#isTicking = true;
    while (this.timerCount > 0) {
      await new Promise((resolve) => setTimeout(resolve, TICK_MS));
      await this.pass(TICK_MS);
    }
    this.#isTicking = false;
  }
}

/**
 * Real sockets with a clock that advances only while no connection is open or connecting. Responses never
 * time out, and retries against a refused address finish quickly.
 */
export class IdleAdvancingTime extends FakeTime {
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

  /** Runs the clock until `work` settles. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    const ticking = setInterval(() => this.#connectionCount === 0 && this.pass(50), 1);
    return await work.finally(() => clearInterval(ticking));
  }
}
