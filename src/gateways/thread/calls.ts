/**
 * Calls the functions of another thread, and lets it call those of this one. Calls begin in the order in which they
 * were made. Arguments and results are copied, so they must be plain data.
 *
 * @module
 */

/** A worker, or the global object in it. */
export interface Channel {
  postMessage(message: unknown): void;
  onmessage: ((event: MessageEvent) => void) | null;
}

type Functions = Record<string, (...args: never[]) => unknown>;

/** A call, or without a name its result. A call with the number 0 wants none. */
type Message = readonly [number: number, name: string, ...values: never[]];

export class Calls<Own extends Functions, Other extends Functions> {
  readonly #channel: Channel;
  readonly #waiting = new Map<number, (...result: never[]) => void>();
  #count = 0;

  /** @param own must not throw: that ends the process, as any uncaught error does */
  constructor(channel: Channel, own: Own) {
    this.#channel = channel;
    channel.onmessage = async ({ data: [number, name, ...values] }: MessageEvent<Message>) => {
      if (name === "") {
        this.#waiting.get(number)?.(...values);
        this.#waiting.delete(number);
      } else {
        const result = own[name]?.(...values);
        if (number !== 0) channel.postMessage([number, "", await result]);
      }
    };
  }

  /** Calls without waiting. */
  send<Name extends keyof Other>(name: Name, ...args: Parameters<Other[Name]>): void {
    this.#channel.postMessage([0, name, ...args]);
  }

  ask<Name extends keyof Other>(
    name: Name,
    ...args: Parameters<Other[Name]>
  ): Promise<Awaited<ReturnType<Other[Name]>>> {
    return new Promise((resolve) => {
      this.#waiting.set(++this.#count, resolve);
      this.#channel.postMessage([this.#count, name, ...args]);
    });
  }
}
