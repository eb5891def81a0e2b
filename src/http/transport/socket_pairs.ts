/**
 * Makes pairs of connected sockets for the relay, because Deno's server speaks only on a socket.
 *
 * Deno has no `socketpair`. So a port of the loopback address listens, and this process connects to it. Other programs
 * of the machine can reach that port too. They are closed before a byte of theirs is read.
 *
 * @module
 */
import type { AcceptFailure } from "../../node/mod.ts";
import { acceptAll, closeQuietly, ListenError } from "../../platform/deno/mod.ts";

/** The host of both ends. The system chooses the ports, so Deno has to allow all of them. */
export const RELAY_HOST = "127.0.0.1";

/** The end of a pair that stays with whoever asked for it. */
export interface NearEnd {
  readonly socket: Deno.TcpConn;
  /** Closes it. If the other end has not been handed over yet, it never will be. */
  close(): void;
}

export class SocketPairs {
  readonly #listener = listen();
  readonly #connecting = new Set<Promise<unknown>>();
  /** Who gets the other end, by the address of the near one. */
  readonly #awaited = new Map<string, (far: Deno.TcpConn) => void>();

  /** @throws {ListenError} if the port cannot be opened */
  constructor(failed: (failure: AcceptFailure) => void) {
    void acceptAll(this.#listener, (far) => void this.#handOver(far), failed);
  }

  get port(): number {
    return this.#listener.addr.port;
  }

  /** Makes a pair. `take` gets the other end, a moment later. Rejects if the system has no socket to give. */
  async open(take: (far: Deno.TcpConn) => void): Promise<NearEnd> {
    const connected = Deno.connect({ hostname: RELAY_HOST, port: this.port }).then((socket) => {
      const name = nameOf(socket.localAddr);
      this.#awaited.set(name, take);
      const close = () => {
        // The system may have given the address to a later pair.
        if (this.#awaited.get(name) === take) this.#awaited.delete(name);
        closeQuietly(socket);
      };
      return { socket, close };
    });
    this.#connecting.add(connected);
    try {
      return await connected;
    } finally {
      this.#connecting.delete(connected);
    }
  }

  /** Makes no more pairs. Those that are there stay. */
  close(): void {
    closeQuietly(this.#listener);
  }

  async #handOver(far: Deno.TcpConn): Promise<void> {
    const name = nameOf(far.remoteAddr);
    // It can be accepted before its near end knows its own address.
    if (!this.#awaited.has(name)) await Promise.allSettled(this.#connecting);
    const take = this.#awaited.get(name);
    this.#awaited.delete(name);
    if (take === undefined) closeQuietly(far);
    else take(far);
  }
}

function listen(): Deno.TcpListener {
  try {
    return Deno.listen({ hostname: RELAY_HOST, port: 0 });
  } catch (error) {
    const fix = error instanceof Deno.errors.NotCapable
      ? `add ${RELAY_HOST}, without a port, to --allow-net`
      : "give this machine that address, or leave out http_port";
    throw new ListenError(`http_port needs a second port on ${RELAY_HOST}, which cannot be opened: ${fix}`);
  }
}

function nameOf({ hostname, port }: Deno.NetAddr): string {
  return `${hostname}:${port}`;
}
