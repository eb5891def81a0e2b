/**
 * Waits until Deno's server has read what was written to it.
 *
 * That server does not tell, and a timer proves nothing: a busy Deno rings many before it looks at its sockets (decision
 * 0058). But when a byte that was written later has come through another pair, it has looked.
 *
 * @module
 */
import { closeQuietly } from "../../platform/deno/socket_stream.ts";
import type { SocketPairs } from "./socket_pairs.ts";

interface Pair {
  readonly near: Deno.Conn;
  readonly far: Deno.Conn;
}

export class Echo {
  readonly #pairs: Pick<SocketPairs, "open">;
  readonly #closed = Promise.withResolvers<undefined>();
  /** The pair, when all who asked earlier have heard their byte. It is made when it is first needed. */
  #free = Promise.resolve<Pair | undefined>(undefined);

  constructor(pairs: Pick<SocketPairs, "open">) {
    this.#pairs = pairs;
  }

  /** Never rejects. It does not wait if no pair can be had. */
  heard(): Promise<unknown> {
    return this.#free = this.#free.then((pair) => pair ?? this.#open()).then(sendThrough, () => undefined);
  }

  close(): void {
    this.#closed.resolve(undefined);
  }

  async #open(): Promise<Pair | undefined> {
    const accepted = Promise.withResolvers<Deno.Conn>();
    const near = await this.#pairs.open(accepted.resolve);
    near.socket.setNoDelay(true);
    void this.#closed.promise.then(() => {
      near.close();
      void accepted.promise.then(closeQuietly);
    });
    const far = await Promise.race([accepted.promise, this.#closed.promise]);
    return far && { near: near.socket, far };
  }
}

/** Resolves to undefined if the pair is closed. */
async function sendThrough(pair: Pair | undefined): Promise<Pair | undefined> {
  try {
    // The read begins first, so that it has to wait for the system.
    await Promise.all([pair?.far.read(new Uint8Array(1)), pair?.near.write(new Uint8Array(1))]);
    return pair;
  } catch {
    return undefined;
  }
}
