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

/** A call with the number 0 wants no outcome. */
type Message =
  | readonly [kind: "call", number: number, name: string, ...args: never[]]
  | readonly [kind: "resolve" | "reject", number: number, outcome: never];

export class Calls<Own extends Functions, Other extends Functions> {
  readonly #channel: Channel;
  readonly #waiting = new Map<number, Record<"resolve" | "reject", (outcome: never) => void>>();
  #count = 0;

  constructor(channel: Channel, own: Own) {
    this.#channel = channel;
    channel.onmessage = ({ data }: MessageEvent<Message>) => {
      if (data[0] === "call") {
        const [, number, name, ...args] = data;
        if (number === 0) own[name]?.(...args);
        else void this.#answer(number, () => own[name]?.(...args));
      } else {
        const [kind, number, outcome] = data;
        this.#waiting.get(number)?.[kind](outcome);
        this.#waiting.delete(number);
      }
    };
  }

  /** Calls without waiting. Nobody catches an error of that call, so it ends the process. */
  send<Name extends keyof Other>(name: Name, ...args: Parameters<Other[Name]>): void {
    this.#channel.postMessage(["call", 0, name, ...args]);
  }

  /** Rejects with a copy of what the call throws. The copy has its message, and not its class. */
  ask<Name extends keyof Other>(
    name: Name,
    ...args: Parameters<Other[Name]>
  ): Promise<Awaited<ReturnType<Other[Name]>>> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(++this.#count, { resolve, reject });
      this.#channel.postMessage(["call", this.#count, name, ...args]);
    });
  }

  async #answer(number: number, call: () => unknown): Promise<void> {
    try {
      this.#channel.postMessage(["resolve", number, await call()]);
    } catch (error) {
      this.#channel.postMessage(["reject", number, error]);
    }
  }
}
