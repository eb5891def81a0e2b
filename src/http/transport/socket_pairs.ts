/**
 * Creates connected socket pairs for the relay, because Deno's server needs a real socket.
 *
 * Deno has no `socketpair`, so the process connects to its own loopback listener. Connections from other
 * local processes are closed without being read.
 *
 * @module
 */
import type { AcceptFailure } from "../../node/mod.ts";
import { acceptAll, closeQuietly, ListenError } from "../../platform/deno/mod.ts";

/** Both ends use ephemeral ports, so `--allow-net` must allow every port on this host. */
export const RELAY_HOST = "127.0.0.1";

/** The end of a pair that `open()` returns. */
export interface NearEnd {
  readonly socket: Deno.TcpConn;
  /** Also cancels delivery of the far end if that is still pending. */
  close(): void;
}

export class SocketPairs {
  readonly #listener = listen();
  readonly #connecting = new Set<Promise<unknown>>();
  /** Callbacks waiting for a far end, keyed by the near end's address. */
  readonly #awaited = new Map<string, (far: Deno.TcpConn) => void>();

  /** @throws {ListenError} if the port cannot be opened */
  constructor(onError: (failure: AcceptFailure) => void) {
    void acceptAll(this.#listener, (far) => void this.#deliver(far), onError);
  }

  get port(): number {
    return this.#listener.addr.port;
  }

  /**
   * Creates a pair and passes the far end to `onAccept` asynchronously. Rejects if no socket is available.
   */
  async open(onAccept: (far: Deno.TcpConn) => void): Promise<NearEnd> {
    const connected = Deno.connect({ hostname: RELAY_HOST, port: this.port }).then((socket) => {
      const name = addressKey(socket.localAddr);
      this.#awaited.set(name, onAccept);
      const close = () => {
        // The OS may have reused the address for a later pair.
        if (this.#awaited.get(name) === onAccept) this.#awaited.delete(name);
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

  /** Existing pairs stay open. */
  close(): void {
    closeQuietly(this.#listener);
  }

  async #deliver(far: Deno.TcpConn): Promise<void> {
    const name = addressKey(far.remoteAddr);
    // The accept can complete before the connect that registers its address.
    if (!this.#awaited.has(name)) await Promise.allSettled(this.#connecting);
    const onAccept = this.#awaited.get(name);
    this.#awaited.delete(name);
    if (onAccept === undefined) closeQuietly(far);
    else onAccept(far);
  }
}

function listen(): Deno.TcpListener {
  try {
    return Deno.listen({ hostname: RELAY_HOST, port: 0 });
  } catch (error) {
    const fix = error instanceof Deno.errors.NotCapable
      ? `add ${RELAY_HOST}, without a port, to --allow-net`
      : "configure that loopback address on this host, or remove http_port";
    throw new ListenError(`cannot open the internal port on ${RELAY_HOST} that http_port requires: ${fix}`);
  }
}

function addressKey({ hostname, port }: Deno.NetAddr): string {
  return `${hostname}:${port}`;
}
