/**
 * Limits the TLS handshakes that the port for HTTPS has begun and not ended.
 *
 * Each has a time limit, and where they are too many the oldest is closed, as at the other ports with TLS. A client needs
 * a few round trips, so a flood of silent connections only replaces itself.
 *
 * The same holds at the other end of a connection: a client need not take the last bytes. So the goodbye of TLS counts
 * as a handshake too.
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import { closeQuietly } from "../../platform/deno/net/socket_stream.ts";

/** How many handshakes there may be for each connection that the port may have: each takes descriptors. */
const PER_CONNECTION = 4;

type Socket = Pick<Deno.Conn, "closeWrite" | "close">;

export class Handshakes {
  readonly #maxCount: number;
  readonly #limitMs: number;
  /** Each with the timer that closes it, the oldest first. */
  readonly #open = new Map<Socket, ReturnType<typeof setTimeout>>();

  constructor(limits: Pick<Limits, "httpConnections" | "newConnections" | "frameTimeoutMs">) {
    this.#maxCount = Math.min(limits.newConnections, PER_CONNECTION * limits.httpConnections);
    this.#limitMs = limits.frameTimeoutMs;
  }

  begin(socket: Socket & { handshake(): Promise<unknown> }, ended: (isSound: boolean) => void): void {
    this.#add(socket);
    void socket.handshake().then(() => true, () => false).then((isSound) => {
      const isWanted = this.#forget(socket);
      ended(isSound && isWanted);
    });
  }

  /** Closes a socket whose handshake is done, when its last bytes have left. */
  end(socket: Socket): void {
    this.#add(socket);
    void socket.closeWrite().catch(() => {}).then(() => this.#drop(socket));
  }

  /** Closes the older half, because the system has no descriptor left. */
  makeRoom(): void {
    for (const socket of [...this.#open.keys()].slice(0, this.#open.size >>> 1)) this.#drop(socket);
  }

  #add(socket: Socket): void {
    this.#open.set(socket, setTimeout(() => this.#drop(socket), this.#limitMs));
    const [oldest = socket] = this.#open.keys();
    if (this.#open.size > this.#maxCount) this.#drop(oldest);
  }

  #drop(socket: Socket): void {
    closeQuietly(socket);
    this.#forget(socket);
  }

  #forget(socket: Socket): boolean {
    clearTimeout(this.#open.get(socket));
    return this.#open.delete(socket);
  }

  /** Stops waiting for all, so that they do not keep the process alive. */
  close(): void {
    for (const socket of this.#open.keys()) this.#drop(socket);
  }
}
