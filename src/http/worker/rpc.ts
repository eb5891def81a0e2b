/**
 * Bidirectional RPC between two threads. Calls start in order. Arguments and results are structured-cloned,
 * so they must be plain data.
 *
 * @module
 */

/** A worker, or the global scope inside one. */
export interface Channel {
  postMessage(message: unknown): void;
  onmessage: ((event: MessageEvent) => void) | null;
}

type Functions = Record<string, (...args: never[]) => unknown>;

/** A call with id 0 expects no response. */
type Message =
  | readonly [kind: "call", id: number, name: string, ...args: never[]]
  | readonly [kind: "resolve" | "reject", id: number, outcome: never];

export class ThreadRpc<Local extends Functions, Remote extends Functions> {
  readonly #channel: Channel;
  readonly #pending = new Map<number, Record<"resolve" | "reject", (outcome: never) => void>>();
  #count = 0;

  constructor(channel: Channel, local: Local) {
    this.#channel = channel;
    channel.onmessage = ({ data }: MessageEvent<Message>) => {
      if (data[0] === "call") {
        const [, id, name, ...args] = data;
        if (id === 0) local[name]?.(...args);
        else void this.#respond(id, () => local[name]?.(...args));
      } else {
        const [kind, id, outcome] = data;
        this.#pending.get(id)?.[kind](outcome);
        this.#pending.delete(id);
      }
    };
  }

  /** Fire and forget. An error in the remote function is uncaught and terminates the process. */
  send<Name extends keyof Remote>(name: Name, ...args: Parameters<Remote[Name]>): void {
    this.#channel.postMessage(["call", 0, name, ...args]);
  }

  /** Rejects with a clone of the remote error, which keeps the message but not the class. */
  call<Name extends keyof Remote>(
    name: Name,
    ...args: Parameters<Remote[Name]>
  ): Promise<Awaited<ReturnType<Remote[Name]>>> {
    return new Promise((resolve, reject) => {
      this.#pending.set(++this.#count, { resolve, reject });
      this.#channel.postMessage(["call", this.#count, name, ...args]);
    });
  }

  async #respond(id: number, call: () => unknown): Promise<void> {
    try {
      this.#channel.postMessage(["resolve", id, await call()]);
    } catch (error) {
      this.#channel.postMessage(["reject", id, error]);
    }
  }
}
