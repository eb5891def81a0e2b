/**
 * Waits until Deno's server has read what was written to it.
 *
 * That server does not tell, and a timer proves nothing: a busy Deno rings many before it looks at its sockets (see
 * docs/internals/design/scheduling.md). But when a byte that was written later has come through another pair, it has
 * looked.
 *
 * @module
 */
import { closeQuietly } from "../../platform/deno/net/socket_stream.ts";
import type { NearEnd, SocketPairs } from "./socket_pairs.ts";

export class Echo {
  #near: NearEnd | undefined;
  #far: Deno.Conn | undefined;
  /** The last byte that was asked for. */
  #last = Promise.resolve();
  /** The same, until it is sent. All who ask meanwhile share it, so a crowd holds nobody up. */
  #unsent: Promise<void> | undefined;
  #isClosed = false;

  /** Makes its pair at once: when it is needed, a flood may have taken all descriptors. */
  constructor(pairs: Pick<SocketPairs, "open">) {
    pairs.open((far) => this.#far = far).then((near) => {
      this.#near = near;
      if (this.#isClosed) near.close();
      else near.socket.setNoDelay(true);
    }).catch(() => {});
  }

  /** Never rejects. Without its pair it does not wait. */
  heard(): Promise<void> {
    return this.#unsent ??= this.#last = this.#last.then(() => this.#send());
  }

  close(): void {
    this.#isClosed = true;
    this.#near?.close();
    if (this.#far !== undefined) closeQuietly(this.#far);
  }

  async #send(): Promise<void> {
    this.#unsent = undefined;
    if (this.#near === undefined || this.#far === undefined) return;
    try {
      // The read begins first, so that it has to wait for the system.
      await Promise.all([this.#far.read(new Uint8Array(1)), this.#near.socket.write(new Uint8Array(1))]);
    } catch {
      // The port is closed.
    }
  }
}
