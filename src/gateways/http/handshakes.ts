/**
 * Limits the TLS handshakes that the port for HTTPS has begun and not ended.
 *
 * Deno 2.9 cannot close a socket of `Deno.listenTls` during its handshake: it says so, and keeps the descriptor until the
 * other side goes on or hangs up. Silent strangers would take all descriptors, and the log could not open its next
 * file. So these sockets are counted until they really end. When they are too many, the port accepts nobody. That is
 * bad, but it spares the open connections, the other ports and the cluster (decision 0037).
 *
 * The same holds at the other end of a connection: Deno keeps a closed socket, and its buffers, until the client has
 * taken the last bytes. So the goodbye of TLS counts as a handshake too.
 *
 * @module
 */
import { closeQuietly } from "../../platform/deno/socket_stream.ts";

/** How many handshakes there may be for each connection that the port may have. Each takes about 18 KB, a goodbye more. */
const PER_CONNECTION = 4;

type Socket = Pick<Deno.Conn, "closeWrite" | "close">;

export class Handshakes {
  readonly #maxCount: number;
  readonly #tell: (what: string) => void;
  readonly #open = new Set<Socket>();
  #room: PromiseWithResolvers<void> | undefined;

  constructor(maxConnections: number, tell: (what: string) => void) {
    this.#maxCount = PER_CONNECTION * maxConnections;
    this.#tell = tell;
  }

  /** Resolves when another connection may be accepted. */
  async whenRoom(): Promise<void> {
    if (this.#open.size < this.#maxCount) return;
    this.#tell(
      `accepts nobody while ${this.#maxCount} connections do not end their TLS handshake or take their last bytes ` +
        `(${PER_CONNECTION} times limits.http_connections); keep out their addresses with a firewall`,
    );
    // Goodbyes come without asking for room, so one that ends may not be enough.
    while (this.#open.size >= this.#maxCount) await (this.#room ??= Promise.withResolvers()).promise;
  }

  begin(socket: Deno.TlsConn, ended: (isSound: boolean) => void): void {
    this.#open.add(socket);
    void socket.handshake().then(() => true, () => false).then((isSound) => {
      const isWanted = this.#forget(socket);
      ended(isSound && isWanted);
    });
  }

  /** Closes a socket whose handshake is done, as soon as that gives its descriptor back. */
  end(socket: Socket): void {
    this.#open.add(socket);
    void socket.closeWrite().catch(() => {}).then(() => {
      closeQuietly(socket);
      this.#forget(socket);
    });
  }

  #forget(socket: Socket): boolean {
    this.#room?.resolve();
    this.#room = undefined;
    return this.#open.delete(socket);
  }

  /** Stops waiting for all, so that they do not keep the process alive. */
  close(): void {
    for (const socket of this.#open) closeQuietly(socket);
    this.#open.clear();
  }
}
